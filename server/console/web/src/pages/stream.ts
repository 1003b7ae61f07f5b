// One stream: its shards, their load and lineage, its traffic, records and settings.
import { type ApiError, call } from "../api";
import { type Child, h, update } from "../dom";
import { events, timeline, key } from "../events";
import { callOrForce } from "../forced_call";
import { bytes, number, percent, plural, time } from "../format";
import { type Page, poll } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, figure, table, tag, errorBanner, caption } from "../parts";
import { streamFlows } from "../pipeline/stream_flows";
import { records } from "../records";
import { color, heat, legend, lineage, rangeBar } from "../shards";
import { storeCard } from "../store";
import { sampleRate } from "../stream_stats";
import { formatRetention, isCompacted } from "../topic";
import { traffic } from "../traffic";
import type { ShardInfo, StreamInfo, StreamLoad } from "../types";
import { kafkaGroupsCard } from "./kafka_groups";
import { settings } from "./stream_settings";

const LINEAGE_HELP =
  "Time runs from top to bottom. A split or merge closes shards (gray) and opens new ones below " +
  "them. A closed shard stays readable until its records expire.";

const SHARDS_LISTED = 50;
const KEYS_LISTED = 6;
const LINEAGE_LISTED = 200;
const PEAK_DAYS = 30;

const FOREVER_MS = 2 ** 32 * 1000;

const describePause = (p: NonNullable<StreamLoad["pause"]>): string =>
  `Automatic scaling is paused ${p.until_ms < FOREVER_MS ? `until ${time(p.until_ms)} UTC` : "indefinitely"} ` +
  `because of ${p.cause}.` +
  (p.overloaded_shards > 0 ? ` For more shards, ${p.remedy}.` : "");

function describeScaling(s: StreamInfo, load: StreamLoad): string {
  const peaks = load.peaks.filter((p) => p.day + PEAK_DAYS > load.today);
  const kib = Math.max(...peaks.map((p) => p.kib_per_s));
  const rate = Math.max(...peaks.map((p) => p.records_per_s));
  const max = s.max_shards > 0 ? `, up to ${plural(s.max_shards, "open shard")}` : "";
  const peak =
    peaks.length > 0
      ? `Its highest sustained load in the last ${PEAK_DAYS} days was ${bytes(kib * 1024)}/s and ` +
        `${number(rate)} records/s.`
      : "No peak load is recorded yet.";
  const pause = load.pause ? ` ${describePause(load.pause)}` : "";
  return `This stream splits and merges shards as its load changes${max}. ${peak}${pause}`;
}

/** Renders the fraction `part` as a bar with a percentage, colored by `shardLoad`. */
const level = (part: number, shardLoad = part): HTMLElement =>
  h(
    "span.load",
    { style: `--part: ${Math.min(100, part * 100)}%; --fill: ${color(shardLoad)}` },
    percent(part),
  );

interface ReshardActions {
  split: boolean;
  merge: boolean;
  act(message: object, question: string): void;
}

const recordsOf = (stream: string, shard: number): HTMLElement =>
  h(
    "a",
    {
      href: `#/streams/${encodeURIComponent(stream)}?tab=records&shard=${shard}`,
      title: `Browse the records in shard ${shard}`,
    },
    shard,
  );

/** Renders the lineage as a table, for users who cannot see or point at the diagram. */
function lineageTable(s: StreamInfo): HTMLElement {
  const newest = [...s.shards].sort((a, b) => b.shard - a.shard).slice(0, LINEAGE_LISTED);
  return h(
    "details",
    {},
    h("summary", {}, "Show as a table"),
    table<ShardInfo>(
      [
        { name: "Shard", cell: (x) => recordsOf(s.name, x.shard) },
        { name: "Created (UTC)", cell: (x) => time(x.created_s * 1000) },
        { name: "Parents", cell: (x) => x.parents.join(" and ") || "–" },
        { name: "Closed (UTC)", cell: (x) => (x.open ? "open" : time(x.ended_ms)) },
        { name: "Children", cell: (x) => x.children.join(" and ") || "–" },
      ],
      newest,
      "",
    ),
  );
}

function list(s: StreamInfo, load: StreamLoad, actions: ReshardActions): HTMLElement {
  const by = new Map(load.shards.map((l) => [l.shard, l]));
  const ordered = s.shards
    .filter((x) => x.open)
    .sort((a, b) => a.hash_first.localeCompare(b.hash_first));
  const next = new Map(ordered.map((x, i) => [x.shard, ordered[i + 1]?.shard]));
  const shown =
    ordered.length <= SHARDS_LISTED
      ? ordered
      : [...ordered]
          .sort((a, b) => heat(by.get(b.shard)) - heat(by.get(a.shard)))
          .slice(0, SHARDS_LISTED);
  const rate = (x: ShardInfo, f: "records_per_s" | "refused_records_per_s"): string =>
    number(by.get(x.shard)?.heat?.[f] ?? 0);
  return h(
    "section.card.spaced",
    {},
    h(
      "h2",
      {},
      shown.length < ordered.length ? `The ${SHARDS_LISTED} busiest shards` : "Open shards",
    ),
    table<ShardInfo>(
      [
        { name: "Shard", cell: (x) => recordsOf(s.name, x.shard) },
        { name: "Load", cell: (x) => level(heat(by.get(x.shard))) },
        {
          name: "Written",
          cell: (x) => `${bytes(by.get(x.shard)?.heat?.bytes_per_s ?? 0)}/s`,
          number: true,
        },
        { name: "Records/s", cell: (x) => rate(x, "records_per_s"), number: true },
        { name: "Throttled/s", cell: (x) => rate(x, "refused_records_per_s"), number: true },
        ...(s.partitions > 0
          ? [{ name: "Kafka partition", cell: (x: ShardInfo) => x.partition, number: true }]
          : []),
        { name: "Leader", cell: (x) => (x.leader ? `node ${x.leader}` : tag("none", "bad")) },
        ...(actions.split || actions.merge
          ? [
              {
                name: "",
                cell: (x: ShardInfo) => [
                  actions.split &&
                    h(
                      "button.small",
                      {
                        "aria-label": `Split shard ${x.shard}`,
                        onclick: () =>
                          actions.act(
                            { kind: "SPLIT", shard: x.shard },
                            `Split shard ${x.shard} into two?` +
                              (s.by_partition
                                ? " This adds a Kafka partition, so keys move between partitions."
                                : ""),
                          ),
                      },
                      "Split",
                    ),
                  " ",
                  actions.merge &&
                    next.get(x.shard) !== undefined &&
                    h(
                      "button.small",
                      {
                        "aria-label": `Merge with ${next.get(x.shard)}: shard ${x.shard}`,
                        onclick: () =>
                          actions.act(
                            { kind: "MERGE", shard: x.shard, adjacent: next.get(x.shard) },
                            `Merge shards ${x.shard} and ${next.get(x.shard)} into one?`,
                          ),
                      },
                      `Merge with ${next.get(x.shard)}`,
                    ),
                ],
              },
            ]
          : []),
      ],
      shown,
      "No open shards.",
    ),
  );
}

/** Returns the key figures and the details, between which the page lists writers and readers. */
function shape(
  s: StreamInfo,
  load: StreamLoad,
  width: number,
  actions: ReshardActions,
): [Child, Child] {
  const open = s.shards.filter((x) => x.open).length;
  const sum = (f: "bytes_per_s" | "records_per_s" | "refused_records_per_s"): number =>
    load.shards.reduce((n, x) => n + (x.heat?.[f] ?? 0), 0);
  const hot = load.shards
    // shardLoad: the key's share of the shard's write limit.
    .flatMap((x) =>
      (x.heat?.keys ?? []).map((k) => ({
        ...k,
        shard: x.shard,
        shardLoad: (k.permille / 1000) * heat(x),
      })),
    )
    .sort((a, b) => b.shardLoad - a.shardLoad)
    .slice(0, KEYS_LISTED);
  const refused = sum("refused_records_per_s");
  const done = events(load);
  const summary = [
    refused === 0 &&
      load.pause !== undefined &&
      load.pause.overloaded_shards > 0 &&
      h(
        "div.verdict.warn",
        {},
        h("b", {}, "The load stays above the usual limits, and the stream does not grow"),
        h("span", {}, describePause(load.pause)),
      ),
    refused > 0 &&
      h(
        "div.verdict.warn",
        {},
        h("b", {}, `${number(refused)} records/s are being throttled`),
        h(
          "span",
          {},
          hot[0] && hot[0].permille > 500
            ? ["One key causes most of the load: ", key(hot[0]), ". More shards will not help."]
            : s.on_demand
              ? load.pause
                ? describePause(load.pause)
                : s.max_shards > 0 && open >= s.max_shards
                  ? "The stream has reached its maximum number of shards."
                  : "The stream will add shards automatically."
              : "Split the busiest shards, or switch the stream to on-demand mode.",
        ),
      ),
    h(
      "div.figures",
      {},
      figure(
        `${bytes(sum("bytes_per_s") - load.shards.reduce((n, x) => n + (x.heat?.refused_bytes_per_s ?? 0), 0))}/s`,
        load.shard_bytes_per_s > 0
          ? `written, limit ${bytes(open * load.shard_bytes_per_s)}/s`
          : "written, no limit",
        load.shard_bytes_per_s > 0
          ? sum("bytes_per_s") / Math.max(1, open * load.shard_bytes_per_s)
          : undefined,
      ),
      figure(
        `${number(sum("records_per_s") - refused)}/s`,
        load.shard_records_per_s > 0
          ? `records, limit ${number(open * load.shard_records_per_s)}/s`
          : "records",
        load.shard_records_per_s > 0
          ? sum("records_per_s") / Math.max(1, open * load.shard_records_per_s)
          : undefined,
      ),
      figure(`${number(refused)}/s`, "records throttled at the limit"),
      figure(open, open === 1 ? "open shard" : "open shards"),
    ),
  ];
  const details = [
    h(
      "section.card.spaced",
      {},
      h("h2", {}, "Shards"),
      rangeBar(s.shards, load.shards, width),
      legend(),
      s.on_demand && h("p", {}, describeScaling(s, load)),
      h("h2", {}, "Shard lineage"),
      lineage(s.shards, load.shards, Date.now(), width),
      caption(LINEAGE_HELP),
      lineageTable(s),
    ),
    (hot.length > 0 || done.length > 0) &&
      h(
        "div.cards",
        {},
        hot.length > 0 &&
          card(
            "Busiest keys",
            table(
              [
                { name: "Key", cell: (k: (typeof hot)[0]) => key(k) },
                { name: "Shard", cell: (k) => k.shard, number: true },
                {
                  name: "Share of shard load",
                  cell: (k) => level(k.permille / 1000, k.shardLoad),
                  number: true,
                },
              ],
              hot,
              "",
            ),
          ),
        done.length > 0 && card("Scaling events", timeline(done)),
      ),
    list(s, load, actions),
  ];
  return [summary, details];
}

const describe = (s: StreamInfo): string =>
  [
    s.on_demand ? "on demand" : "provisioned",
    plural(s.replicas, "replica"),
    ...(s.by_partition ? [plural(s.partitions, "partition")] : []),
    isCompacted(s) ? "compacted" : `retention ${formatRetention(s)}`,
    ...(s.target_shards > 0 ? [`resharding to ${plural(s.target_shards, "shard")}`] : []),
  ].join(", ");

function shards(
  where: Where,
  name: string,
  onDescribed: (s: StreamInfo) => void,
  errorView: (e: ApiError | null) => void,
): Page {
  const top = h("div");
  const body = h("div");
  const flows = streamFlows(where.session, name);
  flows.element.hidden = true; // until the stream is known to exist
  const actions: ReshardActions = {
    split: false,
    merge: false,
    act(message, question): void {
      if (window.confirm(question))
        void callOrForce("stream_reshard", { name, ...message }).then(
          () => errorView(null),
          errorView,
        );
    },
  };
  void may(
    where.session,
    { request: "stream_reshard", message: { name, kind: "SPLIT" } },
    { request: "stream_reshard", message: { name, kind: "MERGE" } },
  ).then(([split, merge]) => Object.assign(actions, { split, merge }), errorView);
  const charts = where.session.may["cloudwatch:GetMetricData"]
    ? traffic(where.session, name)
    : null;
  const store = storeCard(where.session, name);
  const groups = kafkaGroupsCard(where.session, name);
  const close = poll(
    2000,
    async (signal) => {
      const [described, load] = await Promise.all([
        call<{ stream: StreamInfo }>("stream_describe", { name, leaders: true }, signal),
        call<StreamLoad>("stream_load", { name }, signal),
      ]);
      const s = described.stream;
      onDescribed(s);
      sampleRate(where.session, name, load);
      const merge = actions.merge && !s.by_partition;
      const [summary, details] = shape(
        s,
        load,
        Math.max(220, body.clientWidth - 38),
        s.on_demand ? { ...actions, split: false, merge: false } : { ...actions, merge },
      );
      update(top, summary);
      update(body, details);
      flows.element.hidden = false;
    },
    errorView,
  );
  const readers = [flows.element, groups.element];
  return {
    element: h("div", {}, top, charts?.element, readers, body, store?.element),
    close(): void {
      close();
      flows.close();
      groups.close();
      store?.close();
      charts?.close();
    },
  };
}

const tabs = [
  ["shape", "Overview"],
  ["records", "Records"],
  ["settings", "Settings"],
] as const;

export function stream(where: Where, name: string): Page {
  const errorView = errorBanner();
  const tab = where.query.get("tab") ?? "shape";
  const title = h("span");
  const onDescribed = (s: StreamInfo): void =>
    update(
      title,
      tag(s.status.toLowerCase(), s.status === "ACTIVE" ? "good" : "warn"),
      " ",
      s.migration_progress?.stalled && [tag("migration stalled", "bad"), " "],
      h("span.quiet", {}, describe(s)),
    );
  const part =
    tab === "records"
      ? records(name, where)
      : tab === "settings"
        ? settings(where, name, onDescribed, errorView.show)
        : shards(where, name, onDescribed, errorView.show);
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, name), title),
      h(
        "nav.tabs",
        { "aria-label": "Stream sections" },
        tabs.map(([id, text]) =>
          h(
            "a",
            {
              href: `#/streams/${encodeURIComponent(name)}?tab=${id}`,
              "aria-current": tab === id ? "page" : null,
            },
            text,
          ),
        ),
      ),
      errorView.element,
      part.element,
    ),
    close: part.close,
  };
}
