// Descriptions of a stream's scaling and balancing events.
import { type Child, h } from "./dom";
import { time } from "./format";
import type { HotKey, StreamLoad } from "./types";

export interface TimelineEvent {
  ms: number;
  text: Child;
}

const reasons: Record<string, string> = {
  HOT_SHARD: "a shard was above its limit",
  CAPACITY: "the stream needed more capacity",
  COLD: "the load was low",
  MAXIMUM: "the stream was above its maximum",
};
export const key = (k: HotKey): HTMLElement =>
  h("code", {}, k.name || `hash ${k.hash.slice(0, 12)}…`);

/** Returns the stream's latest scaling and balancing events, newest first. */
export function events(load: StreamLoad): TimelineEvent[] {
  const scaled = load.decisions.map((d) => ({
    ms: d.ms,
    text:
      `shard ${d.shards[0]} was ${d.merge ? "merged with its neighbor" : "split"} ` +
      `because ${reasons[d.reason] ?? d.reason}`,
  }));
  const other = load.events.map((e) => ({
    ms: e.ms,
    text:
      e.kind === "CAPACITY"
        ? `capacity changed from ${e.from} to ${e.to} MiB/s`
        : e.kind === "HOT_KEY"
          ? [
              "shard ",
              e.shard,
              " was not split because one key causes most of its load",
              e.key && [": ", key(e.key)],
            ]
          : e.kind === "REPLICA"
            ? `a replica of shard ${e.shard} is moving from node ${e.from} to node ${e.to}`
            : `leadership of shard ${e.shard} moved from node ${e.from} to node ${e.to}`,
  }));
  return [...scaled, ...other].sort((a, b) => b.ms - a.ms).slice(0, 12);
}

export const timeline = (all: TimelineEvent[]): HTMLElement =>
  h(
    "ul",
    {},
    all.map((e) => h("li", {}, h("span.quiet", {}, time(e.ms)), " ", e.text)),
  );
