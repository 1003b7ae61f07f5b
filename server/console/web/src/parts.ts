// UI components that several pages share.
import type { ApiError } from "./api";
import { type Child, fill, h } from "./dom";

/** Renders a key metric with its caption. `part`, from 0 to 1, adds a utilization bar. */
export const figure = (value: Child, what: string, part?: number): HTMLElement =>
  h(
    "div.figure",
    {},
    h("b", {}, value),
    h("span", {}, what),
    part !== undefined &&
      h("i.meter", {
        style: `--part: ${Math.min(1, part) * 100}%; --fill: ${part >= 0.8 ? "var(--hot)" : part >= 0.5 ? "var(--warm)" : "var(--accent)"}`,
      }),
  );
export const tag = (text: string, kind: "" | "good" | "warn" | "bad" = ""): HTMLElement =>
  h(kind ? `span.tag.${kind}` : "span.tag", {}, text);
export const card = (title: string, ...children: Child[]): HTMLElement =>
  h("section.card", {}, h("h2", {}, title), children);

/** Renders the purpose of a page, as the last child of its head. */
export const intro = (text: string): HTMLElement => h("p.quiet.intro", {}, text);
/** Renders the explanation below a table or diagram. */
export const caption = (text: string): HTMLElement => h("p.quiet.caption", {}, text);

/** Renders a one-row form of `fields` with a submit button. */
export const form = (label: string, onSubmit: () => void, ...fields: Child[]): HTMLElement =>
  h(
    "form.row",
    {
      onsubmit: (e: SubmitEvent) => {
        e.preventDefault();
        onSubmit();
      },
    },
    fields,
    h("button", { type: "submit" }, label),
  );

export interface Column<T> {
  name: string;
  cell(row: T): Child;
  number?: boolean;
}
const times = /^\d{4}-\d\d-\d\d[ T]/;
function cellOf<T>(c: Column<T>, row: T): HTMLElement {
  const value = c.cell(row);
  return h(
    c.number ? "td.n" : typeof value === "string" && times.test(value) ? "td.time" : "td",
    { "data-label": c.name || null },
    value,
  );
}

const PHONE_COLUMNS_MAX = 3; // on a phone, each row of a wider table becomes a labeled block

/** Renders a table, or the message `empty` if there are no rows. */
export function table<T>(columns: Column<T>[], rows: T[], empty: string): HTMLElement {
  if (rows.length === 0) return h("p.empty", {}, empty);
  return h(
    "div.scroll",
    { tabindex: 0, role: "region", "aria-label": "table" },
    h(
      columns.length > PHONE_COLUMNS_MAX ? "table.stacked" : "table.narrow",
      {},
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          columns.map((c) => h(c.number ? "th.n" : "th", { scope: "col" }, c.name)),
        ),
      ),
      h(
        "tbody",
        {},
        rows.map((r) =>
          h(
            "tr",
            {},
            columns.map((c) => cellOf(c, r)),
          ),
        ),
      ),
    ),
  );
}

/** Creates an error banner. show(null) clears it, and a 401 error signs the user out. */
export function errorBanner(): { element: HTMLElement; show(e: ApiError | null): void } {
  const element = h("div", { role: "alert" });
  return {
    element,
    show(e): void {
      if (e?.status === 401) window.dispatchEvent(new Event("signed-out"));
      if (e)
        fill(
          element,
          h("div.verdict.bad", {}, h("b", {}, e.message), e.hint && h("span", {}, e.hint)),
        );
      else fill(element);
    },
  };
}
