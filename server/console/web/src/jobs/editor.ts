// The frame of the forms that create and edit jobs and connections.
import type { Session } from "../api";
import { type Child, fill, h } from "../dom";
import type { Page } from "../live";
import { may, type PermissionCheck } from "../may";
import { errorMessage, fieldOf } from "./errors";
import { type Field, labeled, nameInput, plainField } from "./fields";

const NAME_CHECK_DELAY_MS = 250;

export interface Editor {
  session: Session;
  body: Child;
  action: string;
  cancelHref: string;
  /** Returns the fields that an error may refer to. */
  fields(): Field[];
  /** Only for a new object: its name, and the request that creates an object of that name. */
  creation?: { name: Field; request(name: string): PermissionCheck };
  /** Saves the form. Returns the page to open, or null if the user has canceled. */
  save(progress: (text: string) => void): Promise<string | null>;
}

export function nameField(value: string): Field {
  const input = nameInput("name");
  input.value = value;
  const help = "Up to 64 letters, digits, dots, hyphens and underscores";
  return plainField(labeled("Name", input, help), input);
}

export const fieldGrid = (...children: Child[]): HTMLElement => h("div.fields", {}, children);
export const elementsOf = (fields: Field[]): HTMLElement[] => fields.map((f) => f.element);

/** Returns the error for an object that was changed while its form was open. */
export const conflictError = (what: string, changed: string[]): Error =>
  new Error(
    `${what} was changed after you opened this form` +
      `${changed.length > 0 ? ` (${changed.join(", ")})` : ""}. Nothing was saved. ` +
      "The form now shows the current settings with your edits. Review them and save again.",
  );

function markInvalid(field: Field, message: HTMLElement): void {
  field.element.closest("details")?.setAttribute("open", "");
  field.control.setAttribute("aria-invalid", "true");
  field.element.append(h("div.field-error", { role: "alert" }, message));
  field.control.focus();
}

function clearFieldErrors(within: Element | null): void {
  within?.querySelectorAll(".field-error").forEach((x) => x.remove());
  within?.querySelectorAll("[aria-invalid]").forEach((x) => x.removeAttribute("aria-invalid"));
}

export function editorForm(e: Editor): HTMLElement {
  const error = h("div", { role: "alert" });
  const status = h("span.quiet", { role: "status" });
  const submit = h("button.main", { type: "submit" }, e.action);
  let saving = false;

  /** Policies may allow only some names, so the button follows the name that is entered. */
  const checkName = async (): Promise<void> => {
    const name = e.creation!.name.control.value;
    const request = e.creation!.request(name || "*");
    const [allowed] = await may(e.session, request).catch(() => [true]);
    if (saving || name !== e.creation!.name.control.value) return;
    submit.disabled = !allowed;
    fill(status, !allowed && name !== "" && "Your policies do not allow you to use this name.");
  };
  let timer = 0;
  e.creation?.name.control.addEventListener("input", () => {
    window.clearTimeout(timer);
    timer = window.setTimeout(() => void checkName(), NAME_CHECK_DELAY_MS);
  });
  if (e.creation) void checkName();

  const save = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    submit.disabled = saving = true;
    fill(error);
    clearFieldErrors(form);
    try {
      fill(status, "Saving…");
      const href = await e.save((text) => fill(status, text));
      if (href !== null && form.isConnected) location.hash = href;
    } catch (failure) {
      const field = e.fields().find((f) => f.name === fieldOf(failure) && !f.element.hidden);
      if (field) markInvalid(field, errorMessage(failure));
      else fill(error, errorMessage(failure));
    }
    fill(status);
    submit.disabled = saving = false;
  };
  const form = h(
    "form.editor",
    { onsubmit: save },
    e.body,
    error,
    h("div.buttons", {}, submit, h("a.button", { href: e.cancelHref }, "Cancel"), status),
  );
  // The browser cannot point at an invalid control in a collapsed section.
  const reveal = (event: Event): void =>
    (event.target as Element).closest("details")?.setAttribute("open", "");
  form.addEventListener("invalid", reveal, true);
  form.oninput = (event) => clearFieldErrors((event.target as Element).closest(".field"));
  return form;
}

/** Returns a page whose content needs requests before it can be rendered. */
export function loadingPage(title: string, render: (signal: AbortSignal) => Promise<Child>): Page {
  const abort = new AbortController();
  const body = h("div", {}, h("p.quiet", {}, "Loading…"));
  render(abort.signal).then(
    (content) => fill(body, content),
    (e: unknown) => abort.signal.aborted || fill(body, errorMessage(e)),
  );
  return {
    element: h("div", {}, h("div.head", {}, h("h1", {}, title)), body),
    close: () => abort.abort(),
  };
}

/** Throws an error that explains why the user cannot use a form. */
export function refuseForm(session: Session, what: string): never {
  throw new Error(
    session.read_only
      ? "The console on this node is read-only."
      : `Your policies do not allow you to ${what}.`,
  );
}
