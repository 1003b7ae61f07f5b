// Descriptions of a stream's scaling and balancing events.
import { type Child, h } from "./dom";
import { time } from "./format";
import type { HotKey, StreamLoad } from "./types";

export interface TimelineEvent {
  ms: number;
  text: Child;
}

const reasons: Record<string, string> = {
  HOT_SHARD: "it was near its limit",
  CAPACITY: "the stream needed more shards for its capacity",
  COLD: "little was written to them",
};
export const key = (k: HotKey): HTMLElement =>
  h("code", {}, k.name || `hash ${k.hash.slice(0, 12)}…`);

/** Returns the stream's latest scaling and balancing events, newest first. */
export function events(load: StreamLoad): TimelineEvent[] {
  const scaled = load.decisions.map((d) => ({
    ms: d.ms,
    text: `shard ${d.shards.join(" and ")} was ${d.merge ? "merged with the next one" : "split"}: ${reasons[d.reason] ?? d.reason}`,
  }));
  const other = load.events.map((e) => ({
    ms: e.ms,
    text:
      e.kind === "CAPACITY"
        ? `the capacity went from ${e.from} to ${e.to} MiB/s`
        : e.kind === "HOT_KEY"
          ? [
              "shard ",
              e.shard,
              " is not split, since one key makes most of its load",
              e.key && [": ", key(e.key)],
            ]
          : e.kind === "REPLICA"
            ? `a replica of shard ${e.shard} moves from node ${e.from} to node ${e.to}`
            : `node ${e.to} leads shard ${e.shard} in place of node ${e.from}`,
  }));
  return [...scaled, ...other].sort((a, b) => b.ms - a.ms).slice(0, 12);
}

export const timeline = (all: TimelineEvent[]): HTMLElement =>
  h(
    "ul",
    {},
    all.map((e) => h("li", {}, h("span.quiet", {}, time(e.ms)), " ", e.text)),
  );
