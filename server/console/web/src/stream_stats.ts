// The throughput and size of many streams at once, for the stream list and the pipeline view.
import { call, nodeTime, type Session } from "./api";
import { recordWrites } from "./history";
import { may } from "./may";
import { type Rotation, rotation } from "./rotation";
import type { ShardHeat, StreamInfo, StreamLoad } from "./types";

/** Accepted and throttled writes per second, averaged over about a minute. */
export interface WriteRate {
  bytes: number;
  records: number;
  throttled: number;
  shards: number;
  /** The number of shards whose load is too low to be reported. */
  quiet: number;
}

const LOADS_PER_POLL = 12;
const SHARDS_PER_COST = 100; // a response grows with the number of shards
const RETENTIONS_MAX = 8;
const USAGE_PAGES_MAX = 10;
const HISTORY_POLL_MS = 15000;
// A shard reports no load below a thousandth of its limit.
const QUIET_RECORDS_PER_S = 1;
const QUIET_BYTES_PER_S = 1049;
const MINUTE_MS = 60000;
const HOUR_MS = 3600000;

/** Returns a stream's write rate and records it for the live charts. Returns null if unknown. */
export function sampleRate(session: Session, name: string, load: StreamLoad): WriteRate | null {
  const { shards } = load;
  if (!shards.some((s) => s.known)) return null;
  const sum = (field: Extract<keyof ShardHeat, `${string}_per_s`>): number =>
    shards.reduce((n, s) => n + (s.heat?.[field] ?? 0), 0);
  const throttled = sum("refused_records_per_s");
  const rate = {
    bytes: Math.max(0, sum("bytes_per_s") - sum("refused_bytes_per_s")),
    records: Math.max(0, sum("records_per_s") - throttled),
    throttled,
    shards: shards.length,
    quiet: shards.filter((s) => !s.heat).length,
  };
  recordWrites(session, name, rate);
  return rate;
}

type MinuteRates = Map<string, { bytes: number; records: number }>;

/** Returns the write rates of up to 250 streams in the last minute that all nodes have reported. */
async function requestLastMinute(names: string[], signal: AbortSignal): Promise<MinuteRates> {
  const to = (Math.floor(nodeTime() / MINUTE_MS) - 1) * MINUTE_MS;
  const queries = names.flatMap((value) =>
    ["IncomingBytes", "IncomingRecords"].map((metric) => ({
      name: { name_space: "AWS/Kinesis", metric, dimensions: [{ name: "StreamName", value }] },
      from_ms: to - MINUTE_MS,
      to_ms: to,
      period_s: 60,
    })),
  );
  type Reply = { results: { rows: { sum: number }[] }[] };
  const { results } = await call<Reply>("metrics", { queries }, signal);
  const rate = (i: number): number => (results[i]?.rows.at(-1)?.sum ?? 0) / 60;
  return new Map(names.map((name, i) => [name, { bytes: rate(2 * i), records: rate(2 * i + 1) }]));
}

/**
 * Tracks the write rates of the streams that the user may monitor. The metric history supplies what
 * quiet shards do not report.
 */
export function writeRates(session: Session): Rotation<WriteRate> {
  const requestRate = async (name: string, signal: AbortSignal): Promise<WriteRate> => {
    const rate = sampleRate(session, name, await call<StreamLoad>("stream_load", { name }, signal));
    if (rate === null) throw new Error("no shard has reported its load");
    return rate;
  };
  const rates = rotation(LOADS_PER_POLL, requestRate, (r) => 1 + r.shards / SHARDS_PER_COST);
  let lastMinute: MinuteRates = new Map();
  let historyAt = -Infinity;
  return {
    get(name): WriteRate | null | undefined {
      const [live, past] = [rates.get(name), lastMinute.get(name)];
      if (!live || !past) return live;
      const complete = (field: "bytes" | "records", limit: number): number =>
        Math.max(live[field], Math.min(past[field], live[field] + live.quiet * limit));
      const records = complete("records", QUIET_RECORDS_PER_S);
      return { ...live, records, bytes: complete("bytes", QUIET_BYTES_PER_S) };
    },
    async refresh(names, signal): Promise<void> {
      const checks = names.map((name) => ({ request: "stream_load", message: { name } }));
      const allowed = await may(session, ...checks);
      await rates.refresh(
        names.filter((_, i) => allowed[i]),
        signal,
      );
      const quiet = names.filter((name) => rates.get(name)?.quiet);
      const due = performance.now() - historyAt >= HISTORY_POLL_MS;
      if (quiet.length === 0 || !due || !session.may["cloudwatch:GetMetricData"]) return;
      lastMinute = await requestLastMinute(quiet, signal);
      historyAt = performance.now();
    },
  };
}

interface UsagePage {
  subjects: { stream_id: string; consumer: string; rows: { bytes_in: number }[] }[];
  next: string;
}

/** Returns the bytes written to each stream since `fromMs`, by id; null if there are too many. */
async function bytesSince(
  fromMs: number,
  signal: AbortSignal,
): Promise<Map<string, number> | null> {
  const written = new Map<string, number>();
  for (let pages = 0, after = ""; pages < USAGE_PAGES_MAX; pages++) {
    const page = await call<UsagePage>("usage", { from_ms: fromMs, by: "TOTAL", after }, signal);
    for (const s of page.subjects.filter((x) => x.consumer === ""))
      written.set(
        s.stream_id,
        s.rows.reduce((n, r) => n + r.bytes_in, 0),
      );
    if (page.next === "") return written;
    after = page.next;
  }
  return null;
}

/**
 * Estimates the size of streams as the bytes written within their retention period, according to
 * the usage ledger. Returns the sizes by stream id, with one request for each distinct retention.
 */
export async function estimateSizes(
  streams: StreamInfo[],
  signal: AbortSignal,
): Promise<Map<string, number>> {
  const now = nodeTime();
  // Streams that are younger than their retention share a request.
  const retentionOf = (s: StreamInfo): number =>
    now - s.created_ms < s.retention_hours * HOUR_MS ? Infinity : s.retention_hours;
  const sizes = new Map<string, number>();
  for (const hours of [...new Set(streams.map(retentionOf))].slice(0, RETENTIONS_MAX)) {
    const written = await bytesSince(Math.max(1, Math.round(now - hours * HOUR_MS)), signal);
    for (const s of streams)
      if (written && retentionOf(s) === hours) sizes.set(s.id, written.get(s.id) ?? 0);
  }
  return sizes;
}
