// Describes the records that a change deletes, and whether the backup can undo it.
import { call, nodeTime } from "./api";
import { number, plural } from "./format";
import { isCompacted } from "./topic";
import type { StreamInfo } from "./types";

const HOUR_MS = 3600000;
// A round that meets a new shard or leader is incomplete, and is repeated within seconds.
const BACKUP_BEHIND_MS = 120000;
const SHARDS_PER_REQUEST = 64;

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

/** Counts all records, and those that arrived before `beforeMs`. */
async function countRecords(s: StreamInfo, beforeMs?: number): Promise<[number, number]> {
  const position = beforeMs === undefined ? { from: "next" } : { from: "time", time_ms: beforeMs };
  let [total, older] = [0, 0];
  for (let i = 0; i < s.shards.length; i += SHARDS_PER_REQUEST) {
    const shards = s.shards.slice(i, i + SHARDS_PER_REQUEST).map((x) => x.shard);
    const reply = await call<{ shards: { first: number; from: number; end: number }[] }>(
      "records",
      { stream: s.name, shards, limit: 1, ...position },
    );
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
  return `The backup can undo this for ${plural(hours, "hour")}.`;
}

export async function describeDeletion(name: string): Promise<string> {
  const records = await describeStream(name)
    .then(async (s) => {
      const [total] = await countRecords(s);
      return `${plural(total, "record")}${isCompacted(s) ? " and its compacted records" : ""}`;
    })
    .catch(() => "an unknown number of records");
  return `This deletes stream ${name} with ${records}. ${await describeUndo(name, true)}`;
}

/** Resolves to "" if the new retention is not shorter, or the stream has no records. */
export async function describeRetention(name: string, hours: number): Promise<string> {
  const loss = await describeStream(name)
    .then(async (s) => {
      if (isCompacted(s) || hours >= s.retention_hours) return "";
      const [total, older] = await countRecords(s, Math.round(nodeTime() - hours * HOUR_MS));
      return total > 0 ? `${plural(older, "record")} now, out of ${number(total)}` : "";
    })
    .catch(() => "an unknown number of records");
  const kept = `Keeping records for ${plural(hours, "hour")}`;
  return loss && `${kept} deletes ${loss}. ${await describeUndo(name, false)}`;
}
