// The SQL page: an editor and a result table that can refresh itself. Workers run the statements.
import { type ApiError, call, type Session, session } from "../api";
import { fill, h, update } from "../dom";
import { duration, plural } from "../format";
import { nameInput, textInput } from "../jobs/fields";
import { allJobs, jobChange, kinds, runStatement } from "../jobs/model";
import { type Page, poll } from "../live";
import { may, mayCreate } from "../may";
import type { Where } from "../pages";
import { form, table, intro } from "../parts";
import { allStreams } from "../lists";
import { runViewStatement } from "./sql_views";

const ABOUT =
  "Query the records that are stored now. Each stream is a table, and the fields of its JSON " +
  "records are the columns. CREATE MATERIALIZED VIEW keeps a result up to date.";

interface StatementResult {
  columns: { name: string; type: string }[];
  rows: number;
  cut: string;
  took_ms: number;
  read_records: number;
  misfit: string;
  payload?: string;
}
type Row = Record<string, unknown>;

const RERUN_MS = 2000;
const cell = (v: unknown): string =>
  v === null || v === undefined ? "" : typeof v === "object" ? JSON.stringify(v) : String(v);
/** A reviver that keeps the digits of numbers that are too long for a double, if the browser can. */
const keepDigits = (_key: string, value: unknown, context?: { source?: string }): unknown => {
  const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
  const source = context?.source ?? "";
  return typeof value === "number" && source.length > 15 && rawJSON ? rawJSON(source) : value;
};
const numeric = /INT|DOUBLE|DECIMAL|FLOAT/;
const quoted = (name: string): string =>
  /^[a-z_][a-z0-9_]*$/.test(name) ? name : `"${name.replaceAll('"', '""')}"`;

/** Renders the form that opens the statement as a new continuous query. */
function continuousQuery(statement: () => string): HTMLElement {
  const name = nameInput("query");
  const into = textInput("into", { required: true, pattern: "[a-zA-Z0-9_.\\-]+" });
  const openForm = (): void => {
    // Always quoted, since a stream may be named like a keyword.
    const text = `INSERT INTO "${into.value}"\n${statement().trim().replace(/;$/, "")}`;
    location.hash = `#/queries?${new URLSearchParams({ create: "", name: name.value, text })}`;
  };
  return h(
    "details.card.spaced",
    {},
    h("summary", {}, "Create a continuous query from this statement"),
    h(
      "p",
      {},
      "A continuous query writes each new result to a stream. For one result per minute, use ",
      h("code", {}, "FROM tumble(orders, INTERVAL 1 MINUTE)"),
      " instead of ",
      h("code", {}, "FROM orders"),
      ".",
    ),
    form(
      "Continue",
      openForm,
      h("label", {}, "Query name", name),
      h("label", {}, "Output stream", into),
    ),
  );
}

/** Adds the form to `parent` if the user may create queries. */
async function offerContinuousQuery(who: Session, parent: Element, statement: () => string) {
  const k = kinds.find((kind) => kind.noun === "query")!;
  if (!who.may[k.action] || !(await may(who, runStatement))[0]) return;
  const names = (await allJobs(k)).map((j) => j.name);
  if (await mayCreate(who, names, (name) => jobChange(k, name, "CREATE")))
    parent.append(continuousQuery(statement));
}

export function sql(where: Where): Page {
  let abort = new AbortController();
  let timer = 0;
  let before = new Set<string>();
  const text = h("textarea", { "aria-label": "Statement", spellcheck: false, rows: 6 });
  text.value = where.query.get("q") ?? "";
  const again = h("input", {
    type: "checkbox",
    name: "again",
    onchange: () => {
      if (again.checked) void run();
      else window.clearTimeout(timer);
    },
  });
  const note = h("p.quiet", { role: "status" });
  const errorView = h("pre.trouble", { role: "alert" });
  const rows = h("section.card", { hidden: true });
  const names = h("p.quiet");
  const continuous = h("div");
  offerContinuousQuery(where.session, continuous, () => text.value).catch(() => undefined);

  const show = (a: StatementResult, fresh: boolean): void => {
    const lines = (a.payload ?? "").split("\n").filter(Boolean);
    const found = lines.map((l) => JSON.parse(l, keepDigits) as Row);
    const element = table(
      a.columns.map((c) => ({
        name: c.name,
        cell: (r: Row) => cell(r[c.name]),
        number: numeric.test(c.type),
      })),
      found,
      "No rows.",
    );
    if (fresh)
      element
        .querySelectorAll("tbody tr")
        .forEach((tr, i) => tr.classList.toggle("fresh", !before.has(lines[i] ?? "")));
    before = new Set(lines);
    fill(rows, element);
    rows.hidden = false;
  };

  const run = async (): Promise<void> => {
    abort.abort();
    abort = new AbortController();
    const signal = abort.signal;
    window.clearTimeout(timer);
    if (!again.checked) fill(note, "Running…");
    try {
      const outcome = await runViewStatement(text.value);
      if (outcome !== null) {
        fill(errorView);
        fill(note, outcome);
        rows.hidden = true;
        again.checked = false;
        return;
      }
      const a = await call<StatementResult>(
        "statement",
        { text: text.value, format: "JSON", rows: 1000, bytes: 6 << 20 },
        signal,
      );
      fill(errorView);
      show(a, again.checked);
      fill(
        note,
        `${plural(a.rows, "row")}${a.cut === "WHOLE" ? "" : " (truncated)"}; ${plural(a.read_records, "record")} read in ${duration(a.took_ms)}.${a.misfit ? ` ${a.misfit}` : ""}`,
      );
    } catch (e) {
      if (signal.aborted) return;
      const error = e as ApiError;
      if (error.status === 401) window.dispatchEvent(new Event("signed-out"));
      fill(note);
      fill(rows); // the rows belong to an earlier statement
      rows.hidden = true;
      before = new Set();
      fill(errorView, error.message, error.hint && `\n${error.hint}`);
      again.checked = false;
    }
    if (again.checked && !signal.aborted) timer = window.setTimeout(() => void run(), RERUN_MS);
  };

  const noWorkerWarning = h("div", { role: "status" });
  const close = poll(
    5000,
    async () => {
      const { sql: served } = await session();
      update(
        noWorkerWarning,
        !served &&
          h(
            "div.verdict.warn",
            {},
            h("b", {}, "No worker is available to run SQL"),
            h(
              "span",
              {},
              "Start ",
              h("code", {}, "sluice-worker"),
              " on a machine where sluice-query is installed.",
            ),
          ),
      );
    },
    () => undefined,
  );

  const newest = (stream: string): string =>
    `SELECT *\nFROM ${quoted(stream)}\nORDER BY approximate_arrival_time DESC\nLIMIT 20`;
  allStreams(abort.signal).then(
    (all) => {
      if (text.value === "" && all[0]) text.value = newest(all[0].name);
      fill(
        names,
        all.length > 0 ? "Tables: " : "No streams to query yet.",
        all.slice(0, 30).map((s) => [
          h(
            "button.small",
            {
              onclick: () => {
                text.value = newest(s.name);
                void run();
              },
            },
            s.name,
          ),
          " ",
        ]),
        all.length > 30 && `and ${all.length - 30} more`,
      );
    },
    () => undefined,
  );
  text.addEventListener("keydown", (e) => {
    if (e.key === "Enter" && (e.ctrlKey || e.metaKey)) void run();
  });
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, "SQL"), intro(ABOUT)),
      noWorkerWarning,
      h(
        "form.card.spaced",
        {
          onsubmit: (e: SubmitEvent) => {
            e.preventDefault();
            void run();
          },
        },
        text,
        h(
          "div.row",
          {},
          h("button.main", { type: "submit" }, "Run"),
          h("label.line", {}, again, "Refresh automatically"),
          h("span.quiet", {}, "Press Ctrl+Enter to run."),
        ),
      ),
      names,
      errorView,
      note,
      rows,
      h("br"),
      continuous,
    ),
    close: () => {
      close();
      abort.abort();
      window.clearTimeout(timer);
    },
  };
}
