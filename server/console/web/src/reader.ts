// Merges the records of all shards by arrival time, paging backward or forward.
//
// Shards are read at different speeds, so a shard's records are held back until every other shard
// has been read to the same time. A cursor's `before` is the earliest time read, and `after` the
// latest. Shards that ended earlier or began later are read once the merge reaches their time.
import { ApiError, call, nodeTime } from "./api";
import { retry } from "./live";
import type { ShardPosition, Row, ShardInfo, StreamInfo } from "./types";

const PAGE_RECORDS = 100; // records per page
const ROUNDS_MAX = 200; // request rounds per search; then the user must click to continue
const STRIDE = 5000; // records that a search scans per shard and round
const WIDE_REQUESTS_MAX = 8; // for one wide range of a compacted shard
const WIDE_RECORDS_MAX = 1000;
const REQUEST_SHARDS_MAX = 64; // shards per request
const FOLLOWED_MAX = 2 * REQUEST_SHARDS_MAX; // browsers allow few connections per host

export type From = "newest" | "oldest" | "time" | "sequence" | "offset";
export interface ReadOptions {
  from: From;
  time_ms: number;
  sequence: string;
  shard: number | null;
  /** A Kafka partition, and for the position "offset" an offset in it. */
  partition: number | null;
  offset: number;
  key: string;
  integer_keys: boolean;
  text: string;
}
interface Found {
  records: Row[];
  shards: ShardPosition[];
}

interface Cursor {
  shard: number;
  /** The offset range [from, offset) that has been read; null before the first read. */
  read: { from: number; offset: number } | null;
  first: number;
  end: number;
  before: number;
  after: number;
  /** How many offsets to read backward at once where compaction has emptied most; otherwise 0. */
  wide: number;
}

export interface Reader {
  begin(signal: AbortSignal): Promise<void>;
  /**
   * newer() and older() pass the next page of records in their direction to `onRows`, and the
   * arrival time reached so far to `onProgress`.
   */
  newer(
    signal: AbortSignal,
    onRows: (rows: Row[]) => void,
    onProgress: (ms: number) => void,
  ): Promise<void>;
  older(
    signal: AbortSignal,
    onRows: (rows: Row[]) => void,
    onProgress: (ms: number) => void,
  ): Promise<void>;
  /**
   * Passes new records to `onRows` until `signal` aborts. Calls `onError` with each retryable
   * error, and with null once reading works; unfollowed() is valid from then on.
   */
  follow(
    signal: AbortSignal,
    onRows: (rows: Row[]) => void,
    onError: (e: ApiError | null) => void,
  ): Promise<void>;
  hasNewer(): boolean;
  hasOlder(): boolean;
  /** Returns the number of shards that follow() omits because of its limit. */
  unfollowed(): number;
}

const inOrder = (a: Row, b: Row): number =>
  a.time_ms - b.time_ms || a.shard - b.shard || a.offset - b.offset || (a.sub ?? 0) - (b.sub ?? 0);
const pause = (ms: number): Promise<void> =>
  new Promise((resolve) => window.setTimeout(resolve, ms));
const unread = (shard: number): Cursor => ({
  shard,
  read: null,
  first: 0,
  end: 0,
  before: Infinity,
  after: 0,
  wide: 0,
});
const invalid = (message: string): ApiError => new ApiError("INVALID", message, "", 400);
const chunks = <T>(all: T[], n: number): T[][] =>
  Array.from({ length: Math.ceil(all.length / n) }, (_, i) => all.slice(i * n, (i + 1) * n));

export function reader(stream: string, w: ReadOptions): Reader {
  let cursors: Cursor[] = [];
  let above: Row[] = []; // held back until the other shards have been read as far
  let below: Row[] = [];
  let left = 0;
  const filtered = w.key !== "" || w.text !== "";
  const key = w.key === "" ? undefined : w.key;
  const filter = { key, integer_keys: w.integer_keys, text: w.text, partial: true };
  const fetchRecords = (signal: AbortSignal, more: object): Promise<Found> =>
    call("records", { stream, ...filter, limit: PAGE_RECORDS, ...more }, signal);
  const shards = async (signal: AbortSignal): Promise<ShardInfo[]> => {
    type Reply = { stream: StreamInfo };
    const info = (await call<Reply>("stream_describe", { name: stream }, signal)).stream;
    if (w.partition !== null && !(w.partition < info.partitions))
      throw invalid(`Stream ${stream} has no Kafka partition ${w.partition}.`);
    return info.shards
      .filter((s) => w.shard === null || s.shard === w.shard)
      .filter((s) => w.partition === null || (s.has_base && s.partition === w.partition))
      .sort((a, b) => a.shard - b.shard);
  };

  /**
   * Reads each offset range to its end and updates the cursors. Records already read stay in `rows`
   * if a later request fails.
   */
  const readRanges = async (signal: AbortSignal, rows: Row[], ranges: object[]): Promise<void> => {
    for (const part of chunks(ranges, REQUEST_SHARDS_MAX)) {
      for (let rest = part, again = {}; rest.length > 0; again = { limit: 1000 }) {
        const found = await fetchRecords(signal, { shards: rest, ...again });
        rows.push(...found.records);
        for (const p of found.shards) updateCursor(p);
        rest = found.shards
          .filter((p) => p.until !== undefined && p.offset < p.until)
          .map((p) => ({ shard: p.shard, offset: p.offset, until: p.until }));
      }
    }
  };
  const updateCursor = (p: ShardPosition): void => {
    let c = cursors.find((x) => x.shard === p.shard);
    if (!c) cursors.push((c = unread(p.shard)));
    const was = c.read;
    c.read = {
      from: Math.min(was?.from ?? p.from, p.from),
      offset: Math.max(was?.offset ?? p.offset, p.offset),
    };
    c.first = p.first;
    c.end = p.end;
    if (p.from_ms > 0 && p.from === c.read.from) c.before = p.from_ms;
    if (p.to_ms > 0 && p.offset === c.read.offset) c.after = p.to_ms;
  };
  /** Makes the first read of the given shards, at the position `from`. */
  const start = async (
    signal: AbortSignal,
    rows: Row[],
    shardIds: number[],
    from: From,
  ): Promise<void> => {
    for (const part of chunks(shardIds, REQUEST_SHARDS_MAX)) {
      const found = await fetchRecords(signal, { shards: part, from, time_ms: w.time_ms });
      rows.push(...found.records);
      for (const p of found.shards) updateCursor(p);
      // With large records, the response may stop before the newest one.
      if (from === "newest")
        await readRanges(
          signal,
          rows,
          found.shards
            .filter((p) => p.offset < p.end)
            .map((p) => ({ shard: p.shard, offset: p.offset, until: p.end })),
        );
    }
  };

  /** Reads the previous `stride` offsets of each shard, and notes the shards that were sparse. */
  const readOlder = async (signal: AbortSignal, all: Cursor[], stride: number): Promise<void> => {
    const ranges = all.map((c) => ({
      shard: c.shard,
      offset: Math.max(c.first, c.read!.from - stride),
      until: c.read!.from,
    }));
    const [start, times] = [below.length, all.map((c) => c.before)];
    await readRanges(signal, below, ranges);
    all.forEach((c, i) => {
      const found = below.slice(start).filter((r) => r.shard === c.shard).length;
      c.wide = (filtered ? c.before === times[i] : found < stride / 4) ? 4 * stride : 0;
    });
  };
  /** Reads the previous `c.wide` offsets. If they have too many records, it only narrows that. */
  const readWide = async (signal: AbortSignal, c: Cursor): Promise<void> => {
    const until = c.read!.from;
    const all: Found = { records: [], shards: [] };
    for (let offset = Math.max(c.first, until - c.wide); offset < until; ) {
      if (all.shards.length === WIDE_REQUESTS_MAX || all.records.length >= WIDE_RECORDS_MAX) {
        c.wide = Math.floor(c.wide / 8);
        return;
      }
      const range = { shard: c.shard, offset, until };
      const found = await fetchRecords(signal, { shards: [range], limit: WIDE_RECORDS_MAX });
      all.records.push(...found.records);
      all.shards.push(...found.shards);
      offset = found.shards[0]!.offset;
    }
    below.push(...all.records);
    for (const p of all.shards) updateCursor(p);
    if (all.records.length < PAGE_RECORDS / 2) c.wide *= 4;
  };

  /** Begins at a Kafka offset. `chain` has the partition's shards, whose bases rise. */
  const startAtOffset = async (signal: AbortSignal, chain: ShardInfo[]): Promise<void> => {
    const target = chain.findLast((s) => s.base_offset <= w.offset) ?? chain[0];
    if (w.partition === null) throw invalid("A Kafka offset needs its partition.");
    if (!target) throw invalid(`Partition ${w.partition} has no shard with that offset.`);
    const { shard, base_offset } = target;
    const { end } = (await fetchRecords(signal, { shards: [shard], from: "next" })).shards[0]!;
    if (target === chain.at(-1) && w.offset > base_offset + end)
      throw invalid(`Partition ${w.partition} ends at offset ${base_offset + end}.`);
    cursors = chain.map((s) => ({
      ...unread(s.shard),
      before: s.shard < shard ? s.ended_ms || nodeTime() : Infinity,
      after: s.shard > shard ? s.created_s * 1000 : 0,
    }));
    // After a restore, the offset can be in the gap that follows the shard.
    const offset = Math.min(Math.max(w.offset - base_offset, 0), end);
    const found = await fetchRecords(signal, { shards: [{ shard, offset }] });
    above = found.records;
    for (const p of found.shards) updateCursor(p);
  };

  const isOlder = (c: Cursor): boolean =>
    c.read === null ? c.before < Infinity : c.read.from > c.first;
  const isNewer = (c: Cursor): boolean => (c.read === null ? c.after > 0 : c.read.offset < c.end);

  return {
    async begin(signal) {
      if (w.from === "sequence") {
        const found = await fetchRecords(signal, { from: "sequence", sequence: w.sequence });
        above = found.records;
        for (const p of found.shards) updateCursor(p);
        return;
      }
      const all = await shards(signal);
      if (w.from === "offset") return startAtOffset(signal, all);
      const known = new Set(all.map((s) => s.shard));
      const first = (s: ShardInfo): boolean => !s.parents.some((p) => known.has(p));
      const ended = (s: ShardInfo): boolean =>
        !s.open &&
        (w.from === "newest" || (w.from === "time" && s.ended_ms > 0 && s.ended_ms < w.time_ms));
      const startsLater = (s: ShardInfo): boolean =>
        !first(s) && (w.from === "oldest" || (w.from === "time" && s.created_s * 1000 > w.time_ms));
      cursors = all.map((s) => ({
        ...unread(s.shard),
        before: ended(s) ? s.ended_ms || nodeTime() : Infinity,
        after: !ended(s) && startsLater(s) ? s.created_s * 1000 : 0,
      }));
      await start(
        signal,
        w.from === "newest" ? below : above,
        all.filter((s) => !ended(s) && !startsLater(s)).map((s) => s.shard),
        w.from,
      );
    },

    async older(signal, onRows, onProgress) {
      for (let delivered = 0, round = 0; ; round++) {
        const left = cursors.filter(isOlder);
        const reached = Math.max(0, ...left.map((c) => c.before));
        const rows = below.filter((r) => r.time_ms >= reached);
        below = below.filter((r) => r.time_ms < reached);
        onRows(rows.sort(inOrder));
        onProgress(reached);
        delivered += rows.length;
        if (left.length === 0 || delivered >= PAGE_RECORDS || round >= ROUNDS_MAX) return;
        const drained = left.filter(
          (c) =>
            c.before === reached || (c.read !== null && !below.some((r) => r.shard === c.shard)),
        );
        const stride = filtered ? STRIDE : Math.max(10, Math.ceil(PAGE_RECORDS / drained.length));
        await start(
          signal,
          below,
          drained.filter((c) => c.read === null).map((c) => c.shard),
          "newest",
        );
        const begun = drained.filter((c) => c.read !== null && isOlder(c));
        const dense = begun.filter((c) => c.wide <= stride);
        for (const c of begun.filter((x) => x.wide > stride)) await readWide(signal, c);
        await readOlder(signal, dense, stride);
      }
    },

    async newer(signal, onRows, onProgress) {
      for (let delivered = 0, round = 0; ; round++) {
        const left = cursors.filter(isNewer);
        const reached = Math.min(Infinity, ...left.map((c) => c.after));
        const rows = above.filter((r) => r.time_ms <= reached);
        above = above.filter((r) => r.time_ms > reached);
        onRows(rows.sort(inOrder));
        onProgress(reached);
        delivered += rows.length;
        if (left.length === 0 || delivered >= PAGE_RECORDS || round >= ROUNDS_MAX) return;
        const drained = left.filter(
          (c) =>
            c.after === reached || (c.read !== null && !above.some((r) => r.shard === c.shard)),
        );
        await start(
          signal,
          above,
          drained.filter((c) => c.read === null).map((c) => c.shard),
          "oldest",
        );
        for (const part of chunks(
          drained.filter((c) => c.read !== null && isNewer(c)),
          REQUEST_SHARDS_MAX,
        )) {
          const found = await fetchRecords(signal, {
            shards: part.map((c) => ({ shard: c.shard, offset: c.read!.offset })),
          });
          above.push(...found.records);
          for (const p of found.shards) updateCursor(p);
        }
      }
    },

    async follow(signal, onRows, onError) {
      const open = new Set(
        (await retry(signal, () => shards(signal), onError))
          .filter((s) => s.open)
          .map((s) => s.shard),
      );
      const from = cursors
        .filter((c) => c.read !== null && open.has(c.shard))
        .map((c) => ({ shard: c.shard, offset: c.read!.offset }));
      const followed = new Set(from.map((p) => p.shard));
      left = Math.max(0, from.length - FOLLOWED_MAX);
      onError(null);
      const one = async (positions: { shard: number; offset: number }[]): Promise<void> => {
        let ended: number[] = []; // finished shards whose children must be followed next
        while (!signal.aborted && positions.length + ended.length > 0) {
          if (positions.length > 0) {
            // After a failure, do not long-poll, so that the error is cleared promptly.
            const found = await retry(
              signal,
              (failed) =>
                fetchRecords(signal, {
                  shards: positions,
                  wait_ms: failed ? 0 : ended.length > 0 ? 500 : 10000,
                }),
              onError,
            );
            onRows(found.records);
            for (const p of found.shards) updateCursor(p);
            const finished = (p: ShardPosition): boolean => p.closed && p.offset >= p.end;
            positions = found.shards
              .filter((p) => !finished(p))
              .map((p) => ({ shard: p.shard, offset: p.offset }));
            ended.push(...found.shards.filter(finished).map((p) => p.shard));
          } else {
            await pause(500);
          }
          if (w.shard !== null) ended = [];
          if (ended.length === 0) continue;
          const all = await retry(signal, () => shards(signal), onError);
          // A partition's next shard need not be a child of its last one.
          const continues = (s: ShardInfo, n: number): boolean =>
            w.partition === null ? s.parents.includes(n) : s.shard > n;
          const children = all.filter((s) => ended.some((n) => continues(s, n)));
          ended = ended.filter((n) => !children.some((s) => continues(s, n)));
          for (const s of children.filter((x) => !followed.has(x.shard))) {
            followed.add(s.shard);
            positions.push({ shard: s.shard, offset: 0 });
          }
          left += positions.splice(REQUEST_SHARDS_MAX).length;
        }
      };
      await Promise.all(chunks(from.slice(0, FOLLOWED_MAX), REQUEST_SHARDS_MAX).map(one));
    },

    hasNewer: () => above.length > 0 || cursors.some(isNewer),
    hasOlder: () => below.length > 0 || cursors.some(isOlder),
    unfollowed: () => left,
  };
}
