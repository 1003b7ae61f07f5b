// Errors and notices of forms and dialogs.
import { ApiError } from "../api";
import { type Child, h } from "../dom";
import { capitalize, withLabels } from "./fields";

/** An error in the input of one field. */
export class FieldError extends Error {
  constructor(
    readonly field: string,
    message: string,
  ) {
    super(message);
  }
}

export const messageOf = (e: unknown): string => (e instanceof Error ? e.message : String(e));

/** Returns the name of the field that an error is about, or "". Nodes name it as a flag. */
export const fieldOf = (e: unknown): string =>
  e instanceof FieldError ? e.field : (/^--([a-z-]+)/.exec(messageOf(e))?.[1] ?? "");

/** Renders an error. If the session has expired, it also signs the user out. */
export function errorMessage(e: unknown): HTMLElement {
  const api = e instanceof ApiError ? e : null;
  if (api?.status === 401) window.dispatchEvent(new Event("signed-out"));
  // The message of a FieldError may quote SQL, in which "--" starts a comment.
  const message = e instanceof FieldError ? e.message : withLabels(messageOf(e));
  return h(
    "div.problem",
    {},
    h("p", {}, capitalize(message)),
    api?.hint && h("p", {}, capitalize(api.hint)),
    api?.unknown && h("p", {}, "The request may have taken effect. Check before you retry."),
  );
}

let notices: string[] = [];

/** Keeps a message for the page that opens after a form is saved. */
export function leaveNotice(message: string): void {
  notices.push(message);
}

/** Renders the messages from leaveNotice(), once. */
export function takeNotices(): Child {
  const banners = notices.map((text) => h("div.verdict.warn", { role: "status" }, text));
  notices = [];
  return banners;
}
