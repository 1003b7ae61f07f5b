// Describes the records that a change deletes, and whether the backup can undo it.
import { call, nodeTime } from "./api";
import { bytes, number, plural } from "./format";
import { formatPeriod, isCompacted, isCompactionDeferred, retentionMs } from "./topic";
import type { StreamInfo } from "./types";

// A round that meets a new shard or leader is incomplete, and is repeated within seconds.
const BACKUP_BEHIND_MS = 120000;
const SHARDS_PER_REQUEST = 64;
export const ACCEPTS_SPARSE = 1; // BATCH_ACCEPTS_SPARSE of proto/batch.h

interface Backup {
  state: "NONE" | "ACTIVE" | "PAUSED" | "FENCED";
  error: string;
  keep_deleted_hours: number;
  backup?: {
    error: string;
    recovery_ms: number;
    oldest_point_ms: number;
    recovery_window_hours: number;
  } | null;
  streams: { excluded: boolean }[];
}

const describeStream = async (name: string): Promise<StreamInfo> =>
  (await call<{ stream: StreamInfo }>("stream_describe", { name })).stream;

/** Counts the shards without a leader. The backup lacks their latest records. */
export async function countStoppedShards(name: string): Promise<number> {
  const request = { name, leaders: true, fresh: true };
  const reply = await call<{ stream: StreamInfo }>("stream_describe", request).catch(() => null);
  if (!reply || reply.stream.status === "CREATING") return 0;
  return reply.stream.shards.filter((shard) => !shard.leader).length;
}

/** Counts the records from a position on, without the offsets that compaction has emptied. */
async function countLive(s: StreamInfo, position: object): Promise<number> {
  type Reply = { offset: number; end_offset: number; absent: number };
  let total = 0;
  for (const { shard } of s.shards) {
    const query = { stream: s.name, shard, accepts: ACCEPTS_SPARSE, ...position };
    const p = await call<Reply>("position", { ...query, uncommitted: true });
    total += p.end_offset - p.offset - p.absent;
  }
  return total;
}

/** Like countRecords, with requests for each shard, which also count hidden records. */
async function countByShard(s: StreamInfo, beforeMs?: number): Promise<[number, number]> {
  const all = await countLive(s, { kind: "TRIM_HORIZON" });
  const kept = beforeMs ? await countLive(s, { kind: "AT_TIME", time_ms: beforeMs }) : all;
  return [all, Math.max(all - kept, 0)];
}

/** Counts all records, and those that arrived before `beforeMs`. */
async function countRecords(s: StreamInfo, beforeMs?: number): Promise<[number, number]> {
  type Reply = { shards: { first: number; from: number; end: number; unstable?: number }[] };
  if (s.topic?.cleanup.includes("COMPACT")) return countByShard(s, beforeMs);
  const position = beforeMs === undefined ? { from: "next" } : { from: "time", time_ms: beforeMs };
  let [total, older] = [0, 0];
  for (let i = 0; i < s.shards.length; i += SHARDS_PER_REQUEST) {
    const shards = s.shards.slice(i, i + SHARDS_PER_REQUEST).map((x) => x.shard);
    const reply = await call<Reply>("records", { stream: s.name, shards, limit: 1, ...position });
    if (reply.shards.some((x) => x.unstable)) return countByShard(s, beforeMs);
    for (const x of reply.shards) {
      total += x.end - x.first;
      older += Math.max(x.from - x.first, 0);
    }
  }
  return [total, older];
}

async function describeUndo(name: string, deletion: boolean): Promise<string> {
  const store = await call<Backup>("store_describe", { stream: name }).catch(() => null);
  if (!store) return "It is unknown whether a backup can undo this.";
  const backup = store.state === "FENCED" || store.streams[0]?.excluded ? null : store.backup;
  const window = backup?.oldest_point_ms ? backup.recovery_window_hours : 0;
  const hours = deletion ? Math.max(store.keep_deleted_hours, window) : window;
  if (!backup || hours === 0) return "No backup can undo this.";
  const behind = backup.error && nodeTime() - backup.recovery_ms > BACKUP_BEHIND_MS;
  if (store.state === "PAUSED" || store.error || behind)
    return "The backup is paused or failing, so it may lack the latest records.";
  if ((await countStoppedShards(name)) > 0)
    return "A shard has no leader, so the backup may lack the latest records.";
  return `The backup can undo this for ${plural(hours, "hour")}.`;
}

export async function describeDeletion(name: string): Promise<string> {
  const records = await describeStream(name)
    .then(async (s) => plural((await countRecords(s))[0], "record"))
    .catch(() => "an unknown number of records");
  return `This deletes stream ${name} with ${records}. ${await describeUndo(name, true)}`;
}

/** Resolves to "" if the new retention is not shorter, or the stream has no records. */
export async function describeRetention(name: string, ms: number): Promise<string> {
  const loss = await describeStream(name)
    .then(async (s) => {
      if (isCompacted(s) || ms >= retentionMs(s)) return "";
      const [total, older] = await countRecords(s, Math.round(nodeTime() - ms));
      return total > 0 ? `${plural(older, "record")} now, out of ${number(total)}` : "";
    })
    .catch(() => "an unknown number of records");
  const kept = `Keeping records for ${formatPeriod(ms)}`;
  return loss && `${kept} deletes ${loss}. ${await describeUndo(name, false)}`;
}

/** The fields of TopicSettings that can remove records. Very large numbers arrive as strings. */
export interface TopicChange {
  retention_ms: number | string;
  retention_bytes: number | string;
  cleanup: string;
}

/** Resolves to "" if the change of one topic setting cannot remove any records. */
export async function describeTopicChange(name: string, change: TopicChange): Promise<string> {
  const [ms, size] = [Number(change.retention_ms), Number(change.retention_bytes)];
  if (ms > 0) return describeRetention(name, ms);
  if (size <= 0 && change.cleanup === "SAME") return "";
  const s = await describeStream(name);
  const oldSize = Number(s.topic?.retention_bytes ?? -1);
  const before = isCompactionDeferred(s) ? "DELETE" : (s.topic?.cleanup ?? "DELETE");
  const after = change.cleanup;
  const begins = (policy: string): boolean => after.includes(policy) && !before.includes(policy);
  const effects = [
    size > 0 &&
      (oldSize < 0 || size < oldSize) &&
      `The oldest records of each partition above ${bytes(size)} are deleted.`,
    begins("COMPACT") && "Compaction deletes all but the newest record of each key.",
    begins("DELETE") && "Records that exceed the stream's retention are deleted.",
  ].filter(Boolean);
  return effects.length > 0 ? `${effects.join(" ")} ${await describeUndo(name, false)}` : "";
}
