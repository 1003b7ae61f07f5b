// A record's key and data as text for a table: decoded if possible, and otherwise as stored.
import type { Row } from "./types";

export const keyText = (r: Row): string => r.decoded_key ?? r.key ?? `0x${r.key_hex ?? ""}`;

export const dataText = (r: Row): string =>
  r.decode_error !== undefined
    ? `Not decoded: ${r.decode_error}`
    : (r.decoded_data ?? r.data ?? `0x${r.data_hex ?? ""}`);
