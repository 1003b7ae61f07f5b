// A record's headers, producer timestamp, null value and Kafka key in the record browser.
import { type Child, h } from "./dom";
import { bytes, instant } from "./format";
import { fromBase64 } from "./jobs/checksum";
import { table } from "./parts";
import type { Extras, Header, Row } from "./types";

const DATE_MS_MAX = 8.64e15;

function renderBytes(text: string | null | undefined, base64: string | undefined): Child {
  if (base64 !== undefined) {
    const digits = Array.from(fromBase64(base64), (x) => x.toString(16).padStart(2, "0"));
    return h("span.mono.wrap", {}, `0x${digits.join("")}`);
  }
  return text ? h("bdi.mono.wrap", {}, text) : h("span.quiet", {}, text === "" ? "empty" : "null");
}

const formatTimestamp = (ms: number): string =>
  ms >= 0 && ms <= DATE_MS_MAX ? `${instant(ms)} UTC` : String(ms);

/** Renders the extras below an expanded record. */
export function renderExtras(r: Row): Child {
  const x = r.extras ?? {};
  return [
    x.headers &&
      table<Header>(
        [
          { name: "Header", cell: (v) => renderBytes(v.name, v.name_base64) },
          { name: "Value", cell: (v) => renderBytes(v.value, v.value_base64) },
        ],
        x.headers,
        "",
      ),
    (x.key ?? x.key_base64) !== undefined &&
      h("p", {}, "Kafka key: ", renderBytes(x.key, x.key_base64)),
    x.timestamp_ms !== undefined &&
      h("p.quiet", {}, `Producer timestamp ${formatTimestamp(x.timestamp_ms)}.`),
    r.extras_omitted !== undefined &&
      h(
        "p.quiet",
        {},
        `${bytes(r.extras_omitted)} of headers and key are not shown. `,
        "Read them with 'sluice get --format json'.",
      ),
  ];
}

/** Parses the put form's lines of NAME=VALUE, and its time in UTC. Both may be empty. */
export function parseExtras(lines: string, time: string): Extras {
  const parseHeader = (line: string): Header => {
    const [name = "", ...rest] = line.split("=");
    return { name, value: rest.length > 0 ? rest.join("=") : null };
  };
  return {
    headers: lines.split("\n").filter(Boolean).map(parseHeader),
    ...(time !== "" && { timestamp_ms: Date.parse(`${time}Z`) }),
  };
}
