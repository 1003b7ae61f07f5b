// A modal dialog that confirms an action, runs it, and stays open to show an error.
import { type Child, fill, h } from "../dom";
import { errorMessage } from "./errors";

export interface Confirmation {
  title: string;
  body: Child;
  /** The label of the button that confirms. */
  action: string;
  /** True if the action destroys nothing, so its button is not styled as a warning. */
  harmless?: boolean;
  /** `signal` is aborted when the dialog closes. */
  run?(signal: AbortSignal): Promise<unknown>;
}

/** Resolves to true once the action has succeeded, or to false if the user cancels. */
export function confirmAction(c: Confirmation): Promise<boolean> {
  const abort = new AbortController();
  const error = h("div", { role: "alert" });
  const confirm = h(c.harmless ? "button.main" : "button.danger", { type: "submit" }, c.action);
  const cancel = (): void => dialog.close();
  const submit = async (e: SubmitEvent): Promise<void> => {
    e.preventDefault();
    confirm.disabled = true;
    fill(error);
    try {
      await c.run?.(abort.signal);
      dialog.close("done");
    } catch (failure) {
      if (!abort.signal.aborted) fill(error, errorMessage(failure));
    }
    confirm.disabled = false;
  };
  const dialog = h(
    "dialog.card",
    { "aria-label": c.title },
    h(
      "form",
      { onsubmit: submit },
      h("h2", {}, c.title),
      c.body,
      error,
      h("div.buttons", {}, h("button", { type: "button", onclick: cancel }, "Cancel"), confirm),
    ),
  );
  for (const event of ["hashchange", "signed-out"])
    window.addEventListener(event, cancel, { signal: abort.signal });
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      abort.abort();
      dialog.remove();
      resolve(dialog.returnValue === "done");
    };
  });
}
