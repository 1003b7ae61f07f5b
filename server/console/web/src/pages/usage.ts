// The Usage page: each stream's usage over a chosen number of days.
import { call } from "../api";
import { h, update } from "../dom";
import { bytes, number } from "../format";
import { isInternal, streamTitle } from "../internal_stream";
import { type Page, poll } from "../live";
import type { Where } from "../pages";
import { table, errorBanner, intro } from "../parts";

const ABOUT =
  "This is what was written to and read from each stream, updated once a minute. A provisioned " +
  "stream counts an hour for each open shard, and an on-demand stream for the whole stream.";

interface UsageRow {
  from_ms: number;
  records_in: number;
  bytes_in: number;
  records_out: number;
  bytes_out: number;
  shard_ms: number;
  on_demand_ms: number;
}
interface Subject {
  stream: string;
  consumer: string;
  rows: UsageRow[];
}

export function usage(_: Where): Page {
  const errorView = errorBanner();
  const body = h("section.card");
  const days = h(
    "select",
    { name: "days", onchange: () => restart() },
    [
      [1, "24 hours"],
      [7, "7 days"],
      [30, "30 days"],
    ].map(([n, t]) => h("option", { value: n }, t)),
  );
  let close = (): void => undefined;
  const restart = (): void => {
    close();
    close = poll(
      30000,
      async (signal) => {
        const subjects: Subject[] = [];
        for (let after = ""; ;) {
          const page: { subjects: Subject[]; next: string } = await call(
            "usage",
            { from_ms: Date.now() - Number(days.value) * 86400000, by: "TOTAL", after },
            signal,
          );
          subjects.push(...page.subjects);
          if (page.next === "") break;
          after = page.next;
        }
        const sum = (s: Subject, f: keyof UsageRow): number => s.rows.reduce((n, r) => n + r[f], 0);
        subjects.sort(
          (a, b) =>
            sum(b, "bytes_in") + sum(b, "bytes_out") - sum(a, "bytes_in") - sum(a, "bytes_out"),
        );
        update(
          body,
          table(
            [
              {
                name: "Stream",
                cell: (s: Subject) => [
                  streamTitle(s.stream),
                  isInternal(s.stream) && h("div.quiet", {}, "internal stream"),
                  s.consumer && h("div.quiet", {}, `consumer ${s.consumer}`),
                ],
              },
              {
                name: "Records in",
                cell: (s: Subject) => number(sum(s, "records_in")),
                number: true,
              },
              { name: "Bytes in", cell: (s: Subject) => bytes(sum(s, "bytes_in")), number: true },
              {
                name: "Records out",
                cell: (s: Subject) => number(sum(s, "records_out")),
                number: true,
              },
              { name: "Bytes out", cell: (s: Subject) => bytes(sum(s, "bytes_out")), number: true },
              {
                name: "Shard hours",
                cell: (s: Subject) => number(sum(s, "shard_ms") / 3600000),
                number: true,
              },
              {
                name: "On-demand hours",
                cell: (s: Subject) => number(sum(s, "on_demand_ms") / 3600000),
                number: true,
              },
            ],
            subjects,
            "No usage in this period.",
          ),
        );
      },
      errorView.show,
    );
  };
  restart();
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, "Usage"), h("label.line", {}, "Period", days), intro(ABOUT)),
      errorView.element,
      body,
    ),
    close: () => close(),
  };
}
