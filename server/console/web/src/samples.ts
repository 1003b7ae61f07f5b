// Previews of the newest records in the streams that a job reads or writes.
import { ApiError, call } from "./api";
import { type Child, h, update } from "./dom";
import { ago } from "./format";
import { type Page, poll } from "./live";
import { table } from "./parts";
import { dataText, keyText } from "./record_text";
import type { Row } from "./types";

const SHOWN = 5;
const STREAMS_MAX = 6;

export interface Sampled {
  stream: string;
  what: string;
}

/** Shows the newest records of the streams that `which` returns; it is called on every poll. */
export function samples(which: () => Sampled[]): Page {
  const element = h("div");
  const one = async ({ stream, what }: Sampled, signal: AbortSignal): Promise<Child> => {
    try {
      const rows = (
        await call<{ records: Row[] }>("records", { stream, limit: 20 }, signal)
      ).records
        .slice(-SHOWN)
        .reverse();
      return h(
        "section.card.spaced",
        {},
        h(
          "h2",
          {},
          `${what} `,
          h("a", { href: `#/streams/${encodeURIComponent(stream)}?tab=records` }, stream),
        ),
        table(
          [
            { name: "Arrived", cell: (r: Row) => h("span.quiet", {}, ago(r.time_ms)) },
            { name: "Key", cell: (r: Row) => h("code", {}, keyText(r)) },
            { name: "Data", cell: (r: Row) => h("code", {}, dataText(r).slice(0, 300)) },
          ],
          rows,
          "No recent records.",
        ),
      );
    } catch (e) {
      // Access is denied, or the stream does not exist.
      if (e instanceof ApiError && e.status >= 400 && e.status < 500) return null;
      throw e;
    }
  };
  const close = poll(
    5000,
    async (signal) => {
      const seen = await Promise.all(
        which()
          .slice(0, STREAMS_MAX)
          .map((s) => one(s, signal)),
      );
      update(element, seen);
    },
    () => undefined,
  );
  return { element, close };
}
