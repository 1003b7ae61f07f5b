// The Streams page: the list of streams, or the stream that the path names.
import { type ApiError, call, type Session } from "../api";
import { fill, h, update } from "../dom";
import { bytes, number, time } from "../format";
import { allStreams } from "../lists";
import { type Page, poll } from "../live";
import type { Where } from "../pages";
import { type Column, form, table, tag, errorBanner, intro } from "../parts";
import { estimateSizes, type WriteRate, writeRates } from "../stream_stats";
import { formatRetention } from "../topic";
import type { StreamInfo } from "../types";
import { stream } from "./stream";

const ABOUT =
  "A stream stores records in shards, and Kafka clients see it as a topic. You choose the number " +
  "of shards of a provisioned stream, while an on-demand stream adapts it to the load.";

const POLL_MS = 5000;
const SIZES_MS = 30000;
const PAGE_ROWS = 50;

type RateOf = (name: string) => WriteRate | null | undefined;

function columns(rateOf: RateOf, sizes: Map<string, number>): Column<StreamInfo>[] {
  const rate = (s: StreamInfo, format: (r: WriteRate) => string): string => {
    const r = rateOf(s.name);
    return r ? format(r) : "–";
  };
  const size = (s: StreamInfo): string => (sizes.has(s.id) ? bytes(sizes.get(s.id)!) : "–");
  return [
    {
      name: "Stream",
      cell: (s) => h("a.name", { href: `#/streams/${encodeURIComponent(s.name)}` }, s.name),
    },
    {
      name: "State",
      cell: (s) => [
        tag(s.status.toLowerCase(), s.status === "ACTIVE" ? "good" : "warn"),
        (rateOf(s.name)?.throttled ?? 0) > 0 && [" ", tag("throttled", "warn")],
      ],
    },
    { name: "Written", cell: (s) => rate(s, (r) => `${bytes(r.bytes)}/s`), number: true },
    { name: "Records/s", cell: (s) => rate(s, (r) => number(r.records)), number: true },
    { name: "Size", cell: size, number: true },
    { name: "Shards", cell: (s) => number(s.shard_count), number: true },
    { name: "Capacity mode", cell: (s) => (s.on_demand ? "on demand" : "provisioned") },
    { name: "Retention", cell: formatRetention },
    { name: "Created", cell: (s) => time(s.created_ms) },
  ];
}

function createForm(): HTMLElement {
  const name = h("input", {
    name: "name",
    required: true,
    pattern: "[a-zA-Z0-9_.\\-]+",
    maxlength: 128,
    size: 20,
  });
  const mode = h(
    "select",
    {
      name: "mode",
      onchange: () => {
        shards.disabled = mode.value === "on";
      },
    },
    h("option", { value: "off" }, "Provisioned"),
    h("option", { value: "on" }, "On demand"),
  );
  const shards = h("input", {
    name: "shards",
    type: "number",
    min: 1,
    max: 10000,
    value: 1,
    required: true,
  });
  const errorView = h("p.trouble", { role: "alert" });
  return h(
    "details.card.spaced",
    {},
    h("summary", {}, "Create stream"),
    h(
      "form.row",
      {
        onsubmit: (e: SubmitEvent) => {
          e.preventDefault();
          call("stream_create", {
            name: name.value,
            ...(mode.value === "on" ? { on_demand: true } : { shards: Number(shards.value) }),
          }).then(
            () => {
              location.hash = `#/streams/${encodeURIComponent(name.value)}`;
            },
            (error: ApiError) => fill(errorView, error.message),
          );
        },
      },
      h("label", {}, "Name", name),
      h("label", {}, "Capacity mode", mode),
      h("label", {}, "Shards", shards),
      h("button.main", { type: "submit" }, "Create"),
    ),
    errorView,
  );
}

/** Renders a form that opens a stream by name, for users who may not list streams. */
function byName(): HTMLElement {
  const name = h("input", { name: "stream", required: true, size: 20 });
  return h(
    "section.card.spaced",
    {},
    h(
      "p",
      {},
      "Listing streams requires the permission ",
      h("code", {}, "kinesis:ListStreams"),
      ". To open a stream that you have access to, enter its name.",
    ),
    form(
      "Open",
      () => {
        location.hash = `#/streams/${encodeURIComponent(name.value.trim())}`;
      },
      h("label", {}, "Stream", name),
    ),
  );
}

/** Lists the streams page by page. Rates and sizes are requested only for the current page. */
function streamList(session: Session): Page & { filter: HTMLElement } {
  const errorView = errorBanner();
  const body = h("section.card", {}, h("p.empty", {}, "Loading…"));
  const rates = writeRates(session);
  let all: StreamInfo[] | null = null;
  let sizes = new Map<string, number>();
  let sized = { at: -Infinity, ids: "" };
  let first = 0; // index of the page's first row
  const filter = h("input", { name: "filter", type: "search", size: 20, oninput: () => turn(0) });
  const matching = (): StreamInfo[] =>
    (all ?? []).filter((s) => s.name.toLowerCase().includes(filter.value.trim().toLowerCase()));
  const shown = (): StreamInfo[] => matching().slice(first, first + PAGE_ROWS);
  const turn = (to: number): void => {
    first = to;
    draw();
  };
  const pager = (count: number): HTMLElement => {
    const button = (label: string, to: number): HTMLElement =>
      h("button.small", { disabled: to < 0 || to >= count, onclick: () => turn(to) }, label);
    const range = `${number(first + 1)} to ${number(first + shown().length)} of ${number(count)}`;
    const [previous, next] = [
      button("Previous", first - PAGE_ROWS),
      button("Next", first + PAGE_ROWS),
    ];
    return h("div.row", {}, previous, h("span", { role: "status" }, range), next);
  };
  const draw = (): void => {
    if (all === null) return;
    const count = matching().length;
    if (first >= count) first = 0;
    const empty = all.length === 0 ? "No streams yet." : "No stream matches the filter.";
    const note =
      "Size is the uncompressed data written within the retention period, before replication.";
    update(
      body,
      table(columns(rates.get, sizes), shown(), empty),
      count > PAGE_ROWS && pager(count),
      count > 0 && h("p.quiet.note", {}, `${note} It is updated once a minute.`),
    );
  };
  const close = poll(
    POLL_MS,
    async (signal) => {
      all = await allStreams(signal);
      draw();
      const page = shown();
      await rates.refresh(
        page.map((s) => s.name),
        signal,
      );
      draw();
      const ids = page.map((s) => s.id).join();
      const current = ids === sized.ids && performance.now() - sized.at < SIZES_MS;
      if (current || !session.may["sluice:GetUsage"]) return;
      sizes = await estimateSizes(page, signal);
      sized = { at: performance.now(), ids };
      draw();
    },
    errorView.show,
  );
  return {
    element: h("div", {}, errorView.element, body),
    filter: h("label.line", {}, "Filter", filter),
    close,
  };
}

export function streams(where: Where): Page {
  if (where.path[0] !== undefined) return stream(where, where.path[0]);
  const create =
    where.session.may["kinesis:CreateStream"] && !where.session.read_only && createForm();
  const head = h("div.head", {}, h("h1", {}, "Streams"));
  if (!where.session.may["kinesis:ListStreams"])
    return { element: h("div", {}, head, create, byName()), close: () => undefined };
  const list = streamList(where.session);
  head.append(h("span.grow"), list.filter, intro(ABOUT));
  return { element: h("div", {}, head, create, list.element), close: list.close };
}
