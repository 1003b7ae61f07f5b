// Saves the records of a search as JSON Lines, in the format of `sluice get`, or as CSV.
import { ApiError, call } from "./api";
import { save } from "./dom";
import { toBase64 } from "./jobs/checksum";
import { dataBytes, dataText, fromHex, hasNullKey, keyText } from "./record_text";
import type { Row } from "./types";

/** Reads a record again, without truncating it. Throws if the stream no longer has it. */
export async function readWhole(stream: string, r: Row): Promise<Row> {
  const found = await call<{ records: Row[] }>("records", {
    stream,
    shards: [{ shard: r.shard, offset: r.offset }],
    limit: 1,
    whole: true,
  });
  const whole = found.records.find((x) => x.offset === r.offset && x.sub === r.sub);
  if (whole === undefined)
    throw new ApiError("EXPIRED", `Record ${r.sequence} is no longer available.`, "", 0);
  return whole;
}

const isTruncated = (r: Row): boolean =>
  dataBytes(r).length < r.size || r.decoded_truncated === true || r.extras_omitted !== undefined;

const hexToBase64 = (hex?: string) => (hex === undefined ? undefined : toBase64(fromHex(hex)));

function jsonLine(r: Row): string {
  const line = JSON.stringify({
    shard: r.shard,
    sequence: r.sequence,
    offset: r.offset,
    time_ms: r.time_ms,
    partition: r.partition,
    kafka_offset: r.kafka_offset,
    sub_sequence: r.subs ? (r.sub ?? 0) : undefined,
    key: r.key,
    key_base64: hexToBase64(r.key_hex),
    data: r.data,
    data_base64: hexToBase64(r.data_hex),
    extras: r.extras,
    decode_error: r.decode_error,
  });
  // Decoded values are JSON already. Parsing them would round their numbers.
  const decoded = Object.entries({ key: r.decoded_key, data: r.decoded_data })
    .filter(([, json]) => json !== undefined)
    .map(([name, json]) => `"${name}":${json!.replace(/[\r\n]/g, " ")}`);
  return decoded.length > 0 ? `${line.slice(0, -1)},"decoded":{${decoded.join()}}}\n` : `${line}\n`;
}

/** Quotes a field, with an apostrophe before text that a spreadsheet would evaluate. */
function csvText(text: string): string {
  const isFormula = /^[=+\-@\t\r]/.test(text) && !/^-\d+(\.\d+)?$/.test(text);
  return `"${isFormula ? "'" : ""}${text.replaceAll('"', '""')}"`;
}

// The byte order mark makes spreadsheets read UTF-8. They would round a sequence number.
const CSV_HEADING = "\ufefftime,shard,offset,partition,kafka_offset,key,headers,data\r\n";

const csvLine = (r: Row, integerKeys: boolean): string =>
  `${[
    new Date(r.time_ms).toISOString(),
    r.shard,
    r.offset,
    r.partition,
    r.kafka_offset,
    hasNullKey(r) ? "" : csvText(keyText(r, integerKeys)),
    r.extras?.headers && csvText(JSON.stringify(r.extras.headers)),
    r.extras?.null_value ? "" : csvText(dataText({ ...r, decode_error: undefined })),
  ].join()}\r\n`;

const MATCHES_MAX = 5000;

/** Loads pages until a search has no more. Throws if it has too many matches for the page. */
export async function readRest(
  count: () => number,
  hasMore: () => boolean,
  loadPage: () => Promise<void>,
): Promise<void> {
  while (hasMore()) {
    if (count() > MATCHES_MAX) {
      const message = `Nothing was saved, because more than ${MATCHES_MAX} records match.`;
      throw new ApiError("TOO_LARGE", message, "Export them with 'sluice get' or SQL.", 0);
    }
    await loadPage();
  }
}

/** Saves the complete records, or throws and saves nothing. */
export async function downloadRecords(
  stream: string,
  rows: Row[],
  options: { format: "jsonl" | "csv"; integerKeys: boolean },
): Promise<void> {
  const lines = options.format === "csv" ? [CSV_HEADING] : [];
  for (const shown of rows) {
    const r = isTruncated(shown) ? await readWhole(stream, shown) : shown;
    if (isTruncated(r)) {
      const message = `Record ${r.sequence} is too large to download.`;
      throw new ApiError("TOO_LARGE", message, "Read it with 'sluice get --format json'.", 0);
    }
    lines.push(options.format === "csv" ? csvLine(r, options.integerKeys) : jsonLine(r));
  }
  save(`${stream}.${options.format}`, lines);
}
