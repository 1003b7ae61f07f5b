// Describes a stream's retention and the settings that it has as a Kafka topic.
import { bytes, duration, plural } from "./format";
import type { StreamInfo } from "./types";

const MINUTE_MS = 60000;
export const HOUR_MS = 3600000;
const FOREVER_HOURS = 1000000;

export const retentionMs = (s: StreamInfo): number => s.retention_ms || s.retention_hours * HOUR_MS;

export const formatRetention = (s: StreamInfo): string =>
  s.retention_hours >= FOREVER_HOURS ? "forever" : duration(retentionMs(s));

export const isCompacted = (s: StreamInfo): boolean => s.topic?.cleanup === "COMPACT";

/** Returns true for "compact,delete" without COMPACTION_MARKER of proto/compaction.h. */
export const isCompactionDeferred = (s: StreamInfo): boolean =>
  s.topic?.cleanup === "COMPACT_DELETE" &&
  !s.topic.configs.some((c) => c.key === "sluice.compaction");

const DEFERRED_NOTE =
  "Not started, because the policy was set before the cluster supported compaction. To start it, " +
  "upgrade the stream's readers and all nodes (to feature level 15 or later). Then edit and save " +
  "cleanup.policy below.";

/** Like formatRetention(), without rounding. */
export const formatExactRetention = (s: StreamInfo): string =>
  s.retention_hours >= FOREVER_HOURS ? "forever" : formatPeriod(retentionMs(s));

export function formatPeriod(ms: number): string {
  if (ms % HOUR_MS === 0) return plural(ms / HOUR_MS, "hour");
  return ms % MINUTE_MS === 0 ? plural(ms / MINUTE_MS, "minute") : `${ms} ms`;
}

export function formatDistribution(s: StreamInfo): string {
  if (s.by_partition) return "by Kafka partition (murmur2)";
  return s.spread ? "evenly across shards" : "by partition key";
}

function describeMigration(s: StreamInfo): string {
  const p = s.migration_progress;
  if (!p) return "Unknown.";
  const age = duration(p.contact_age_ms);
  return [
    p.stalled && "Stalled: check sluice migrate copy.",
    p.stalled_partitions > 0 && `No progress in ${plural(p.stalled_partitions, "partition")}.`,
    p.lag_known ? `Lag: ${plural(p.lag, "offset")}.` : "Lag: unknown.",
    p.reported ? `Last contact: ${age} ago.` : `No contact for ${age}.`,
  ]
    .filter(Boolean)
    .join(" ");
}

/** Returns rows for the table of settings; none before feature level 13. */
export function topicSettings(s: StreamInfo): [string, string][] {
  if (!s.partitions) return [];
  const idle = s.partitions - s.shards.filter((x) => x.open).length;
  const size = isCompacted(s) ? 0 : (s.topic?.retention_bytes ?? 0);
  const both = s.topic?.cleanup === "COMPACT_DELETE";
  const note: [string, string][] = isCompactionDeferred(s) ? [["Compaction", DEFERRED_NOTE]] : [];
  const source = s.topic?.configs.find((c) => c.key === "sluice:migration")?.value;
  if (source) note.push(["Migration", `From ${source}. Producers are refused until it finishes.`]);
  if (source) note.push(["Migration progress", describeMigration(s)]);
  return [
    ["Retention by size", size > 0 ? `${bytes(size)} per partition` : "no limit"],
    ["Cleanup policy", both ? "compact, delete" : isCompacted(s) ? "compact" : "delete"],
    ...note,
    ["Kafka partitions", `${s.partitions}${idle > 0 ? ` (${idle} idle)` : ""}`],
  ];
}
