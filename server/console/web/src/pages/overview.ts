// The Overview page: cluster health, nodes, and recovery in progress.
import { ApiError, call } from "../api";
import { allStreams } from "../lists";
import { cluster, clusterWrites, consoleOf, subscribe } from "../cluster";
import { type ClusterCheck, checkCard, checkVerdict, type Verdict } from "../cluster_check";
import { type Child, h, update } from "../dom";
import { events, timeline, type TimelineEvent } from "../events";
import { bytes, duration, number, plural } from "../format";
import { type Page, poll } from "../live";
import { may as allowed } from "../may";
import type { Where } from "../pages";
import { type Column, figure, table, tag, errorBanner, caption } from "../parts";
import { monitor } from "../pipeline/monitor";
import { recordErrors, type StuckJob, stuckJobs } from "../pipeline/record_errors";
import { storeCard } from "../store";
import { traffic } from "../traffic";
import type { ClusterStatus, NodeInfo, ShardInfo, StreamInfo, StreamLoad } from "../types";

const NODES_HELP =
  "Streams are divided into shards. Each copy of a shard is a replica, and one replica leads the " +
  "shard by accepting its writes. The controller leader manages streams, users and jobs.";
const DRAIN_HELP = " Draining a node moves its replicas to other nodes, so that you can remove it.";

const STREAMS_MAX = 100; // in the charts
// Streams checked for events and degraded shards; those with the most shards first.
const INSPECTED_MAX = 20;
const SHARDS_MAX = 500; // larger streams are skipped, as they are slow to describe
const CHECK_TIMEOUT_MS = 3000;
const DISK_LOW = 5 * 2 ** 30; // the threshold of the alert SluiceDiskFillsUp

const capital = (text: string): string => text.slice(0, 1).toUpperCase() + text.slice(1);
const names = (nodes: NodeInfo[]): string => nodes.map((n) => `node ${n.id}`).join(" and ");

/** Returns the summary for a cluster without a controller leader, from this node's own view. */
function describeLocalView(s: ClusterStatus): Verdict {
  const dead = s.nodes.filter((n) => n.state === "DEAD");
  const without = s.shards_without_leader;
  const all = without > 1 && without === s.shards ? "All " : "";
  const waits =
    `${all}${plural(without, "shard has", "shards have")} no leader. ` +
    `Writes to ${without === 1 ? "it" : "them"} wait until one is elected.`;
  return {
    kind: "bad",
    text:
      dead.length > 0
        ? capital(`${names(dead)} ${dead.length === 1 ? "is" : "are"} down`)
        : "The controller has no leader",
    more:
      `${without > 0 ? waits : "The health of the shards is unknown."} ` +
      "Streams, users and jobs cannot be changed until a majority of the nodes is up.",
  };
}

/** Returns the cluster's health summary, which names the most severe problem. */
function evaluateHealth(s: ClusterStatus, check: ClusterCheck | null, stuck: number): Verdict {
  if (s.controller_leader === 0) return describeLocalView(s);
  const failed = checkVerdict(check);
  if (failed) return failed;
  const low = s.nodes.filter(
    (n) => n.disk_free > 0 && n.disk_free + (n.disk_reclaimable ?? 0) < DISK_LOW,
  );
  if (low.length > 0)
    return {
      kind: "warn",
      text: `The disk of ${names(low)} is almost full`,
      more: "Free up disk space or add a node.",
    };
  const healthy = "All streams are available, and no replica is missing.";
  return stuck > 0
    ? {
        kind: "warn",
        text: `The cluster is healthy, but ${plural(stuck, "job is", "jobs are")} stuck`,
        more: healthy,
      }
    : { kind: "good", text: "The cluster is healthy", more: healthy };
}

const states: Record<string, "good" | "warn" | "bad" | ""> = {
  ALIVE: "good",
  DEAD: "bad",
  DRAINING: "warn",
  JOINING: "warn",
};
const rate = (n: NodeInfo): string => (n.state === "DEAD" ? "–" : `${bytes(n.bytes_per_s ?? 0)}/s`);

function catchUp(n: NodeInfo): string {
  const time = n.catch_up_seconds > 0 ? `, about ${duration(n.catch_up_seconds * 1000)}` : "";
  return `node ${n.id} is catching up: ${bytes(n.catch_up_bytes)} left${time}`;
}

/** Drains or undrains a node; null if the user lacks the permission. */
type NodeAction = ((n: NodeInfo, kind: "DRAIN" | "UNDRAIN") => void) | null;

const columns = (s: ClusterStatus, own: number, nodeAction: NodeAction): Column<NodeInfo>[] => [
  {
    name: "Node",
    cell: (n) => {
      const at = n.id === own || n.state === "DEAD" ? null : consoleOf(n);
      return at ? h("a", { href: at, title: `Open the console on node ${n.id}` }, n.id) : n.id;
    },
  },
  {
    name: "State",
    cell: (n) => [
      n.lost || n.stalled
        ? tag(n.lost ? "lost" : "stalled", "bad")
        : tag(n.state.toLowerCase(), states[n.state] ?? ""),
      n.id === s.controller_leader && [" ", tag("controller leader")],
      n.id !== s.controller_leader && n.voter && [" ", tag("voter")],
      n.excluded && !n.stalled && h("div.quiet", {}, `Excluded from leadership: ${n.excluded}`),
      n.drain && h("div.quiet", {}, n.drain),
    ],
  },
  { name: "Address", cell: (n) => h("code", {}, n.address) },
  ...(s.nodes.some((n) => n.zone) ? [{ name: "Zone", cell: (n: NodeInfo) => n.zone || "–" }] : []),
  { name: "Written", cell: rate, number: true },
  { name: "Shards led", cell: (n) => number(n.leaders), number: true },
  { name: "Replicas", cell: (n) => number(n.replicas), number: true },
  {
    name: "Disk free",
    cell: (n) => (n.disk_full ? tag("full", "bad") : n.disk_free ? bytes(n.disk_free) : "–"),
    number: true,
  },
  {
    name: "Reclaimable",
    cell: (n) => (n.disk_reclaimable ? bytes(n.disk_reclaimable) : "–"),
    number: true,
  },
  { name: "Version", cell: (n) => n.version },
  ...(nodeAction && s.nodes.length > 1
    ? [
        {
          name: "",
          cell: (n: NodeInfo) =>
            n.state === "DRAINING"
              ? h(
                  "button.small",
                  {
                    "aria-label": `Stop draining node ${n.id}`,
                    onclick: () => nodeAction(n, "UNDRAIN"),
                  },
                  "Stop draining",
                )
              : n.state !== "JOINING" &&
                h(
                  "button.small",
                  { "aria-label": `Drain node ${n.id}`, onclick: () => nodeAction(n, "DRAIN") },
                  "Drain",
                ),
        },
      ]
    : []),
];

interface DegradedShards {
  stream: string;
  leaderless: number[];
  underReplicated: number[];
}

const few = (shards: number[]): string =>
  `${shards.slice(0, 12).join(", ")}${shards.length > 12 ? ` and ${shards.length - 12} more` : ""}`;

/** Returns, by stream, the shards that lack a leader or a replica. */
async function degraded(
  s: ClusterStatus,
  streams: StreamInfo[],
  signal: AbortSignal,
): Promise<DegradedShards[]> {
  if (s.shards_without_leader + s.under_replicated === 0) return [];
  const up = new Set(s.nodes.filter((n) => n.state !== "DEAD").map((n) => n.id));
  const found = await Promise.all(
    streams.map(async ({ name }): Promise<DegradedShards> => {
      const { stream } = await call<{ stream: StreamInfo }>(
        "stream_describe",
        { name, leaders: true },
        signal,
      );
      const required = Math.max(stream.replicas, s.nodes.length > 1 ? stream.wanted_replicas : 0);
      const shardsWhere = (f: (x: ShardInfo) => boolean): number[] =>
        stream.shards.filter(f).map((x) => x.shard);
      return {
        stream: name,
        leaderless: shardsWhere((x) => !up.has(x.leader)),
        underReplicated: shardsWhere((x) => x.replicas.filter((n) => up.has(n)).length < required),
      };
    }),
  );
  return found.filter((u) => u.leaderless.length + u.underReplicated.length > 0);
}

interface Known {
  /** Null if the latest request failed, and undefined before the first. */
  check: ClusterCheck | null | undefined;
  stuck: StuckJob[];
  degraded: DegradedShards[];
}

/** Returns the summary and the details, between which the page shows the traffic. */
function body(
  s: ClusterStatus,
  own: number,
  nodeAction: NodeAction,
  { check: latest, stuck, degraded }: Known,
  errors: Child,
): [Child, Child] {
  const check = cluster.lost || cluster.error ? null : (latest ?? null);
  const v = evaluateHealth(s, check, stuck.length);
  const notes = [...s.nodes.filter((n) => n.catch_up_bytes > 0).map(catchUp), ...s.notes];
  const writes = clusterWrites(s);
  const summary = [
    h(`div.verdict.${v.kind}`, { role: "status" }, h("b", {}, v.text), h("span", {}, v.more)),
    check && checkCard(check, s.nodes.length),
    notes.length > 0 &&
      h(
        "section.card.spaced",
        {},
        h("h2", {}, "Cluster activity"),
        h(
          "ul",
          {},
          notes.map((n) => h("li", {}, n)),
        ),
      ),
    stuck.length > 0 &&
      h(
        "section.card.spaced",
        {},
        h("h2", {}, "Needs attention"),
        h(
          "ul",
          {},
          stuck.map((j) => h("li", {}, h("a", { href: j.href }, j.name), `: ${j.reason}`)),
        ),
      ),
    h(
      "div.figures",
      {},
      figure(`${bytes(writes.bytes)}/s`, `written, in ${plural(writes.records, "record")}/s`),
      figure(
        `${s.nodes.filter((n) => n.state !== "DEAD").length} of ${s.nodes.length}`,
        "nodes up",
      ),
      figure(number(s.streams), s.streams === 1 ? "stream" : "streams"),
      figure(number(s.shards), `${s.shards === 1 ? "shard" : "shards"}, including internal ones`),
      figure(number(s.shards_without_leader), "shards without a leader"),
      figure(number(s.under_replicated), "shards that lack a replica"),
    ),
    s.streams === 0 &&
      h(
        "section.card.spaced",
        {},
        h("h2", {}, "Get started"),
        h(
          "p",
          {},
          h("a", { href: "#/streams" }, "Create a stream"),
          ", then write to it from its page, the command line or any Kinesis or Kafka client.",
        ),
        h("pre", {}, 'sluice stream create orders --shards 4\necho "hello" | sluice put orders'),
      ),
  ];
  const details = [
    h(
      "section.card.spaced",
      {},
      h("h2", {}, "Nodes"),
      table(columns(s, own, nodeAction), s.nodes, "No nodes yet."),
      caption(NODES_HELP + (nodeAction && s.nodes.length > 1 ? DRAIN_HELP : "")),
    ),
    errors,
    s.shards_without_leader + s.under_replicated > 0 &&
      degraded.length > 0 &&
      h(
        "section.card.spaced",
        {},
        h("h2", {}, "Degraded shards"),
        table(
          [
            {
              name: "Stream",
              cell: (u: DegradedShards) =>
                h("a", { href: `#/streams/${encodeURIComponent(u.stream)}` }, u.stream),
            },
            { name: "Without a leader", cell: (u) => few(u.leaderless) || "–" },
            { name: "Lacking a replica", cell: (u) => few(u.underReplicated) || "–" },
          ],
          degraded,
          "",
        ),
      ),
  ];
  return [summary, details];
}

/**
 * Returns a warning if too few nodes would remain for a drain of `n` to finish, or else "". A node
 * holds at most one replica of a shard. `streams` may be incomplete, so the cluster's average
 * number of replicas is considered as well.
 */
function drainWarning(s: ClusterStatus, n: NodeInfo, streams: StreamInfo[]): string {
  const others = s.nodes.filter((x) => x.id !== n.id && x.state === "ALIVE").length;
  const replicas = Math.max(
    Math.ceil(s.nodes.reduce((sum, x) => sum + x.replicas, 0) / Math.max(1, s.shards)),
    ...streams.map((x) => x.replicas),
  );
  return replicas <= others
    ? ""
    : "\n\nWith the current replica counts, the drain cannot finish: some streams have " +
        `${plural(replicas, "replica")}, and only ${plural(others, "other node")} can hold them. ` +
        "If that is enough, it removes the replicas that streams gained as the cluster grew. " +
        "Otherwise add a node, or lower the counts.";
}

const largest = async (signal?: AbortSignal): Promise<StreamInfo[]> =>
  (await allStreams(signal)).sort((a, b) => b.shard_count - a.shard_count);

/** Returns the scaling and balancing events of the given streams. */
const eventsOf = async (streams: StreamInfo[], signal: AbortSignal): Promise<TimelineEvent[]> =>
  (
    await Promise.all(
      streams.map(async ({ name }) =>
        events(await call<StreamLoad>("stream_load", { name }, signal)).map((e) => ({
          ms: e.ms,
          text: [h("a", { href: `#/streams/${encodeURIComponent(name)}` }, name), ": ", e.text],
        })),
      ),
    )
  ).flat();

export function overview(where: Where): Page {
  const content = h("div", {}, h("p.quiet", {}, "Loading…"));
  const lower = h("div");
  const past = h("div");
  const known: Known = { check: undefined, stuck: [], degraded: [] };
  let scaled: TimelineEvent[] = [];
  const draw = (): void => {
    const newest = [...cluster.seen, ...scaled].sort((a, b) => b.ms - a.ms).slice(0, 12);
    update(
      past,
      newest.length > 0 && h("section.card", {}, h("h2", {}, "Recent events"), timeline(newest)),
    );
    if (!cluster.status || known.check === undefined) return;
    known.stuck = stuckJobs(jobs);
    const errors = recordErrors(jobs);
    const [summary, details] = body(cluster.status, where.session.node, nodeAction, known, errors);
    update(content, summary);
    update(lower, details);
  };
  const errorView = errorBanner();
  const change = async (n: NodeInfo, kind: "DRAIN" | "UNDRAIN"): Promise<void> => {
    const warning =
      kind === "DRAIN" && cluster.status
        ? drainWarning(cluster.status, n, may["kinesis:ListStreams"] ? await largest() : [])
        : "";
    if (
      kind === "DRAIN" &&
      !window.confirm(
        `Move all replicas of node ${n.id} to other nodes? ` +
          `You can then stop or remove it.${warning}`,
      )
    )
      return;
    await call("node_change", { kind, node: n.id });
  };
  let nodeAction: NodeAction = null;
  void allowed(where.session, { request: "node_change", message: { kind: "DRAIN", node: 1 } }).then(
    ([yes]) => {
      if (!yes) return;
      nodeAction = (n, kind) =>
        void change(n, kind).then(() => errorView.show(null), errorView.show);
    },
    errorView.show,
  );
  const may = where.session.may;
  const charts =
    may["kinesis:ListStreams"] && may["cloudwatch:GetMetricData"]
      ? traffic(where.session, "", async (signal) =>
          (await largest(signal)).slice(0, STREAMS_MAX).map((s) => s.name),
        )
      : null;
  const logError = (e: ApiError | null): void => {
    if (e) console.warn(e.message);
  };
  const streams = async (signal: AbortSignal): Promise<StreamInfo[]> =>
    may["kinesis:ListStreams"]
      ? (await largest(signal)).filter((s) => s.shard_count <= SHARDS_MAX).slice(0, INSPECTED_MAX)
      : [];
  const jobs = monitor(where.session, {
    intervalMs: 15000,
    shown: () => [],
    backgroundMs: 0,
    onChange: draw,
    onError: logError,
  });
  const store = storeCard(where.session);
  const stops = [
    jobs.close,
    subscribe(draw),
    poll(
      1000,
      async (signal) => {
        const timeout = AbortSignal.any([signal, AbortSignal.timeout(CHECK_TIMEOUT_MS)]);
        known.check = await call<ClusterCheck>("cluster_check", {}, timeout);
        draw();
      },
      (e) => {
        if (e === null) return;
        known.check = null;
        draw();
      },
    ),
    poll(
      5000,
      async (signal) => {
        if (cluster.status)
          known.degraded = await degraded(cluster.status, await streams(signal), signal);
        draw();
      },
      logError,
    ),
    poll(
      15000,
      async (signal) => {
        scaled = await eventsOf(await streams(signal), signal);
        draw();
      },
      logError,
    ),
  ];
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, "Cluster overview")),
      errorView.element,
      content,
      charts?.element,
      lower,
      store?.element,
      past,
    ),
    close(): void {
      stops.forEach((stop) => stop());
      store?.close();
      charts?.close();
    },
  };
}
