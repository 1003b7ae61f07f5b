// The record browser: paging, searching and following a stream. reader.ts fetches the records.
import { ApiError, call, nodeTime } from "./api";
import { fill, h } from "./dom";
import { bytes, instant, plural } from "./format";
import { retry, type Page } from "./live";
import { may } from "./may";
import type { Where } from "./pages";
import { errorBanner } from "./parts";
import { type From, type Reader, reader } from "./reader";
import { downloadRecords, readRest, readWhole } from "./record_download";
import { parseExtras, renderExtras } from "./record_extras";
import { dataBytes, dataText, hasNullKey, keyText } from "./record_text";
import type { Row, Stored } from "./types";

const FOLLOWED_ROWS_MAX = 500;
const HEX_LINES = 1024;
const JSON_DEPTH_MAX = 100;

/**
 * Indents JSON by changing only whitespace; parsing and printing it would lose digits and duplicate
 * keys. Returns null if `text` is not an object or array, or is nested too deeply.
 */
function pretty(text: string): string | null {
  try {
    if (typeof JSON.parse(text) !== "object") return null;
  } catch {
    return null;
  }
  let out = "",
    depth = 0,
    quoted = false,
    opened = false;
  const line = (): string => `\n${"  ".repeat(depth)}`;
  for (let i = 0; i < text.length; i++) {
    const c = text[i]!;
    if (quoted) {
      out += c === "\\" ? c + text[++i]! : c;
      quoted = c !== '"';
    } else if (!" \t\r\n".includes(c)) {
      const closes = c === "}" || c === "]";
      if (closes) depth--;
      if (closes !== opened) out += line(); // an empty {} or [] stays on one line
      opened = c === "{" || c === "[";
      if (opened && ++depth > JSON_DEPTH_MAX) return null;
      out += c === "," ? c + line() : c === ":" ? ": " : c;
      quoted = c === '"';
    }
  }
  return out;
}

/** Returns a hex dump with 16 bytes per line: offset, hex digits and ASCII. */
function hex(b: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < b.length && lines.length < HEX_LINES; at += 16) {
    const part = [...b.subarray(at, at + 16)];
    lines.push(
      `${at.toString(16).padStart(6, "0")}  ${part
        .map((x) => x.toString(16).padStart(2, "0"))
        .join(" ")
        .padEnd(
          47,
        )}  ${part.map((x) => (x >= 32 && x < 127 ? String.fromCharCode(x) : ".")).join("")}`,
    );
  }
  return lines.join("\n");
}

const formatKafkaPosition = (r: Stored): string =>
  r.partition === undefined ? "" : ` Kafka partition ${r.partition}, offset ${r.kafka_offset}.`;

/** Renders the details that appear below an expanded record. */
function recordDetails(stream: string, first: Row): HTMLElement {
  let r = first;
  const text = h("pre", { tabindex: 0 });
  const buttons = h("span");
  const extras = h("div.extras");
  const facts = h("p.quiet");
  const errorView = errorBanner();
  const show = (format: string): void => {
    const source = (format === "decoded" ? r.decoded_data : r.data) ?? "";
    text.textContent =
      format === "hex" ? hex(dataBytes(r)) : format === "text" ? source : (pretty(source) ?? source);
    for (const b of buttons.children)
      b.setAttribute("aria-pressed", String(b.getAttribute("data-how") === format));
  };
  const draw = (): void => {
    const json = r.data !== undefined && pretty(r.data) !== null;
    const formats = [
      ...(r.decoded_data !== undefined ? [["decoded", "Decoded"]] : []),
      ...(json ? [["json", "JSON"]] : []),
      ...(r.data !== undefined ? [["text", "Text"]] : []),
      ["hex", "Hex"],
    ] as [string, string][];
    const shown = dataBytes(r).length;
    fill(
      buttons,
      formats.map(([format, name]) =>
        h("button.small", { "data-how": format, onclick: () => show(format) }, name),
      ),
    );
    fill(
      facts,
      `Sequence number ${r.sequence} in shard ${r.shard}, ${bytes(r.size)}, arrived ${instant(r.time_ms)} UTC.`,
      formatKafkaPosition(r),
      r.subs ? ` Record ${(r.sub ?? 0) + 1} of ${r.subs} in an aggregated record.` : "",
      r.decode_error !== undefined && ` Not decoded: ${r.decode_error}.`,
      (shown < r.size || r.decoded_truncated === true) && [
        shown < r.size ? ` The first ${bytes(shown)} are shown. ` : " The decoded record is cut. ",
        h(
          "button.small",
          { onclick: () => void whole().then(() => errorView.show(null), errorView.show) },
          "Show all",
        ),
      ],
    );
    fill(extras, renderExtras(r));
    show(formats[0]![0]);
  };
  const whole = async (): Promise<void> => {
    r = await readWhole(stream, r);
    draw();
  };
  draw();
  return h("div", {}, buttons, text, extras, facts, errorView.element);
}

/** Formats an arrival time, without the date if it is today. */
const when = (ms: number): string =>
  instant(ms).slice(instant(ms).slice(0, 10) === instant(nodeTime()).slice(0, 10) ? 11 : 5);

const keyCell = (r: Row, asInteger: boolean): HTMLElement =>
  h("td.mono.key", {}, hasNullKey(r) ? h("span.quiet", {}, "no key") : keyText(r, asInteger));

/** Returns a record's row, and the hidden row for its details. */
function recordRows(stream: string, r: Row, integerKeys: boolean): [HTMLElement, HTMLElement] {
  const data = dataText(r).slice(0, 400);
  const below = h("tr.inside", { hidden: true }, h("td", { colspan: 5 }));
  const open = h(
    "button.plain",
    {
      "aria-expanded": "false",
      "aria-label": `${when(r.time_ms)}, record ${r.sequence}`,
      onclick: () => {
        below.hidden = !below.hidden;
        open.setAttribute("aria-expanded", String(!below.hidden));
        if (!below.hidden && below.firstElementChild!.childElementCount === 0)
          below.firstElementChild!.append(recordDetails(stream, r));
      },
    },
    when(r.time_ms),
  );
  return [
    h(
      "tr.fresh",
      { title: `${instant(r.time_ms)} UTC` },
      h("td.mono", {}, open),
      h("td.n.shard", {}, r.shard),
      h("td.mono.position", {}, r.partition !== undefined && `${r.partition}:${r.kafka_offset}`),
      keyCell(r, integerKeys),
      h("td.mono.data", {}, r.extras?.null_value ? h("span.quiet", {}, "tombstone") : data),
    ),
    below,
  ];
}

function putForm(stream: string, put: () => void): HTMLElement {
  const key = h("input", { name: "put_key", required: true, size: 14 });
  const data = h("textarea", { name: "put_data", required: true, rows: 3 });
  const tombstone = h("input", {
    name: "put_tombstone",
    type: "checkbox",
    onchange: () => {
      data.disabled = tombstone.checked;
    },
  });
  const headers = h("textarea", { name: "put_headers", rows: 2 });
  const timestamp = h("input", { name: "put_timestamp", type: "datetime-local", step: 1 });
  const status = h("p", { role: "status" });
  const errorView = errorBanner();
  const button = h("button.main", { type: "submit" }, "Put");
  return h(
    "details.card.spaced",
    {},
    h("summary", {}, "Put a record"),
    h(
      "form",
      {
        onsubmit: (e: SubmitEvent) => {
          e.preventDefault();
          button.disabled = true; // a second click would put a second record
          errorView.show(null);
          fill(status, "Sending…");
          call<Stored>("put", {
            stream,
            key: key.value,
            data: tombstone.checked ? "" : data.value,
            extras: {
              ...parseExtras(headers.value, timestamp.value),
              ...(tombstone.checked && { null_value: true }),
            },
          })
            .then(
              (r) => {
                const stored = `Stored in shard ${r.shard} with sequence number ${r.sequence}.`;
                fill(status, stored, formatKafkaPosition(r));
                put();
              },
              (error: ApiError) => {
                fill(
                  status,
                  error.unknown
                    ? "The record may have been stored. Search for it before you retry."
                    : "The record was not stored.",
                );
                errorView.show(error);
              },
            )
            .finally(() => {
              button.disabled = false;
            });
        },
      },
      h("label", {}, "Partition key", key),
      h("label.full", {}, "Data", data),
      h("label.line", {}, tombstone, "Tombstone (a null value, which deletes the key)"),
      h("label.full", {}, "Headers (optional, one NAME=VALUE per line)", headers),
      h("label", {}, "Producer timestamp (optional, UTC)", timestamp),
      button,
      status,
      errorView.element,
    ),
  );
}

const froms: [From, string][] = [
  ["newest", "Newest"],
  ["oldest", "Oldest"],
  ["time", "Timestamp"],
  ["sequence", "Sequence number"],
  ["offset", "Kafka offset"],
];

/** Creates a field for a whole number, with the value that the URL has for it. */
const numberInput = (where: Where, name: string, size: number, placeholder = "") =>
  h("input", {
    name,
    inputmode: "numeric",
    pattern: "[0-9]{0,15}",
    size,
    placeholder,
    value: where.query.get(name) ?? "",
  });
const numberIn = (input: HTMLInputElement): number | null =>
  input.value.trim() === "" ? null : Number(input.value);

export function records(stream: string, where: Where): Page {
  let abort = new AbortController();
  let source: Reader | null = null;
  let [filtered, fromNewest] = [false, true]; // of the search in `source`
  let interrupted = false; // true while the followed shards cannot be read
  const errorView = errorBanner();
  const from = h(
    "select",
    { name: "from", onchange: () => choose() },
    froms.map(([v, t]) => h("option", { value: v }, t)),
  );
  const time = h("input", {
    name: "time",
    type: "datetime-local",
    step: 1,
    value: new Date(nodeTime() - 3600000).toISOString().slice(0, 19),
  });
  const sequence = h("input", { name: "sequence", inputmode: "numeric", size: 30 });
  const shard = numberInput(where, "shard", 5, "all");
  const partition = numberInput(where, "partition", 5, "all");
  const offset = numberInput(where, "offset", 12);
  if (offset.value !== "") from.value = "offset";
  const key = h("input", { name: "key", size: 12 });
  const text = h("input", { name: "text", size: 16, type: "search" });
  const follow = h("input", {
    type: "checkbox",
    name: "follow",
    checked: where.query.has("follow"),
    onchange: () => {
      choose();
      void search();
    },
  });
  const recordOf = new WeakMap<Element, Row>();
  const integerKeys = h("input", {
    type: "checkbox",
    name: "integer_keys",
    onchange: () => {
      for (const row of shown())
        row.querySelector("td.key")!.replaceWith(keyCell(recordOf.get(row)!, integerKeys.checked));
    },
  });
  const line = (r: Row): HTMLElement[] => {
    const both = recordRows(stream, r, integerKeys.checked);
    recordOf.set(both[0], r);
    return both;
  };
  /** A search is saved with all of its matches, so the remaining ones are listed first. */
  const download = (format: "jsonl" | "csv"): void => {
    const saveShown = (): Promise<void> => {
      const oldestFirst = shown()
        .map((row) => recordOf.get(row)!)
        .reverse();
      return downloadRecords(stream, oldestFirst, { format, integerKeys: integerKeys.checked });
    };
    const loadRest = (signal: AbortSignal): Promise<void> =>
      readRest(
        () => shown().length,
        () => (fromNewest ? source!.hasOlder() : source!.hasNewer()),
        () => (fromNewest ? loadOlder : loadNewer)(signal),
      );
    errorView.show(null);
    if (savesSearch()) void runSteps(loadRest, saveShown);
    else saveShown().catch(errorView.show);
  };
  const savesSearch = (): boolean => filtered && !follow.checked;
  const downloadScope = h("span.quiet");
  const downloads = h(
    "span",
    { hidden: true },
    downloadScope,
    h("button.small", { onclick: () => download("jsonl") }, "Download JSON"),
    h("button.small", { onclick: () => download("csv") }, "Download CSV"),
  );
  const rows = h(
    "table.records",
    {},
    h(
      "thead",
      {},
      h(
        "tr",
        {},
        h("th.when", { scope: "col" }, "Arrived (UTC)"),
        h("th.n.shard", { scope: "col" }, "Shard"),
        h("th.position", { scope: "col" }, "Partition:offset"),
        h("th.key", { scope: "col" }, "Key"),
        h("th", { scope: "col" }, "Data"),
      ),
    ),
  );
  const note = h("p.quiet", { role: "status" });
  const newer = h(
    "button",
    { hidden: true, onclick: () => void runSteps(loadNewer) },
    "Newer records",
  );
  const older = h(
    "button",
    { hidden: true, onclick: () => void runSteps(loadOlder) },
    "Older records",
  );
  const timeLabel = h("label", {}, "Time (UTC)", time);
  const sequenceLabel = h("label", {}, "Sequence number", sequence);
  const offsetLabel = h("label", {}, "Offset", offset);
  const choose = (): void => {
    from.disabled = follow.checked;
    if (follow.checked) from.value = "newest";
    timeLabel.hidden = from.value !== "time";
    sequenceLabel.hidden = from.value !== "sequence";
    offsetLabel.hidden = from.value !== "offset";
    offset.required = partition.required = from.value === "offset";
  };
  choose();

  const shown = (): Element[] => [...rows.querySelectorAll("tr.fresh")];
  /** Adds a <tbody> for a range of records, at the top (newest) or the bottom. */
  const part = (top: boolean): HTMLElement => {
    const body = h("tbody");
    if (top) rows.tHead!.after(body);
    else rows.append(body);
    return body;
  };
  const updateStatus = (): void => {
    const n = shown().length;
    downloads.hidden = n === 0;
    fill(downloadScope, savesSearch() ? "All matches: " : "This list: ");
    newer.hidden = follow.checked || !source?.hasNewer();
    older.hidden = !source?.hasOlder();
    const left = source?.unfollowed() ?? 0;
    if (follow.checked && interrupted)
      fill(note, `${plural(n, "record")}. Following will resume when the stream is available.`);
    else if (follow.checked)
      fill(
        note,
        `${plural(n, "record")}. New records appear at the top.`,
        left > 0 &&
          ` ${plural(left, "shard is", "shards are")} not included. Enter a shard ID to follow it.`,
      );
    else if (n === 0)
      fill(note, newer.hidden && older.hidden ? "No matching records." : "No matches so far.");
    else fill(note, `${plural(n, "record")}, newest first.`);
  };
  const onFollowError = (e: ApiError | null): void => {
    interrupted = e !== null;
    errorView.show(e);
    updateStatus();
  };
  const reached = (ms: number): void => {
    if (ms > 0 && ms < Infinity) fill(note, `Searching at ${instant(ms).slice(0, 19)}…`);
  };

  const loadNewer = async (signal: AbortSignal): Promise<void> => {
    const body = part(true);
    await source?.newer(
      signal,
      (found) => found.forEach((r) => body.prepend(...line(r))),
      reached,
    );
  };
  const loadOlder = async (signal: AbortSignal): Promise<void> => {
    await source?.older(
      signal,
      (found) => {
        const body = part(false);
        found.forEach((r) => body.prepend(...line(r)));
      },
      reached,
    );
  };
  const live = async (signal: AbortSignal): Promise<void> => {
    const body = part(true);
    const onRows = (found: Row[]): void => {
      found.forEach((r) => body.prepend(...line(r)));
      while (body.childElementCount > 2 * FOLLOWED_ROWS_MAX) body.lastElementChild!.remove();
      updateStatus();
    };
    await source?.follow(signal, onRows, onFollowError);
  };

  const runSteps = async (...steps: ((signal: AbortSignal) => Promise<void>)[]): Promise<void> => {
    abort.abort();
    abort = new AbortController();
    const signal = abort.signal;
    interrupted = false;
    errorView.show(null);
    fill(note, "Searching…");
    try {
      for (const step of steps) await step(signal);
      updateStatus();
    } catch (e) {
      if (signal.aborted) return;
      fill(note);
      errorView.show(e instanceof ApiError ? e : new ApiError("INTERNAL", String(e), "", 0));
    }
  };
  const begin = async (signal: AbortSignal): Promise<void> => {
    const wanted = {
      from: from.value as From,
      time_ms: Date.parse(`${time.value}Z`) || 0,
      sequence: sequence.value.trim(),
      shard: numberIn(shard),
      partition: numberIn(partition),
      offset: numberIn(offset) ?? 0,
      key: key.value,
      integer_keys: integerKeys.checked,
      text: text.value,
    };
    const next = reader(stream, wanted);
    await next.begin(signal);
    source = next;
    [filtered, fromNewest] = [wanted.key + wanted.text !== "", wanted.from === "newest"];
    for (const body of [...rows.tBodies]) body.remove();
  };
  const first = async (signal: AbortSignal): Promise<void> => {
    await begin(signal);
    await (from.value === "newest" ? loadOlder : loadNewer)(signal);
  };
  const search = (): Promise<void> =>
    follow.checked
      ? runSteps((signal) => retry(signal, () => first(signal), onFollowError), live)
      : runSteps(first);

  const put = h("div");
  void may(where.session, { request: "put", stream }).then(
    ([yes]) =>
      yes &&
      fill(
        put,
        putForm(stream, () => {
          if (!follow.checked) void search();
        }),
      ),
    () => undefined,
  );
  const element = h(
    "div",
    {},
    put,
    h(
      "section.card",
      {},
      h(
        "form.row",
        {
          onsubmit: (e: SubmitEvent) => {
            e.preventDefault();
            void search();
          },
        },
        h("label", {}, "Start from", from),
        timeLabel,
        sequenceLabel,
        offsetLabel,
        h("label", {}, "Kafka partition", partition),
        h("label", {}, "Shard", shard),
        h("label", {}, "Partition key", key),
        h("label", {}, "Contains", text),
        h("button.main", { type: "submit" }, "Search"),
        h("label.line", {}, follow, "Follow"),
        h("label.line", {}, integerKeys, "Keys as integers"),
      ),
      errorView.element,
      h("div.between", {}, note, h("span", {}, downloads, newer)),
      h("div.scroll", { tabindex: 0, role: "region", "aria-label": "Records" }, rows),
      older,
    ),
  );
  void search();
  return { element, close: () => abort.abort() };
}
