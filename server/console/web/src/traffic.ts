// Charts of stream writes and reads, from the cluster's metric history (request `metrics`).
import { call, nodeTime } from "./api";
import { chart, type Line } from "./chart";
import { h } from "./dom";
import { bytes, number } from "./format";
import { type Page, poll } from "./live";
import { errorBanner } from "./parts";

interface Rows {
  rows: { from_ms: number; sum: number }[];
}

const spans: [number, string][] = [
  [0.25, "15 minutes"],
  [1, "1 hour"],
  [3, "3 hours"],
  [24, "24 hours"],
  [168, "7 days"],
  [720, "30 days"],
];
const metrics = [
  "IncomingBytes",
  "OutgoingBytes",
  "IncomingRecords",
  "OutgoingRecords",
  "WriteProvisionedThroughputExceeded",
];

/** Returns, for each metric, the per-second rate in each period, summed over `streams`. */
async function history(
  streams: string[],
  hours: number,
  signal: AbortSignal,
): Promise<{ times: number[]; rates: (number | null)[][] }> {
  // The finest resolution that is retained for this span.
  const period = hours <= 3 ? 60 : hours <= 48 ? 300 : 3600;
  const to = Math.floor(nodeTime() / 1000 / period) * period; // whole periods
  const n = (hours * 3600) / period;
  const from = to - n * period;
  const times = Array.from({ length: n }, (_, i) => from + i * period);
  const queries = metrics.flatMap((metric) =>
    streams.map((value) => ({
      name: { name_space: "AWS/Kinesis", metric, dimensions: [{ name: "StreamName", value }] },
      from_ms: from * 1000,
      to_ms: to * 1000,
      period_s: period,
    })),
  );
  const results =
    queries.length > 0
      ? (await call<{ results: Rows[] }>("metrics", { queries }, signal)).results
      : [];
  const rates = metrics.map(() => new Array<number>(n).fill(0));
  results.forEach((r, i) => {
    const rate = rates[Math.floor(i / streams.length)]!;
    for (const row of r.rows) {
      const at = Math.round((row.from_ms / 1000 - from) / period);
      if (at >= 0 && at < n) rate[at]! += row.sum / period;
    }
  });
  // Nodes report once a minute, so the last minute is incomplete and is omitted.
  return {
    times,
    rates: rates.map((r) => r.map((v, i) => (period === 60 && i === n - 1 ? null : v))),
  };
}

export function traffic(streams: (signal: AbortSignal) => Promise<string[]>, about = ""): Page {
  const errorView = errorBanner();
  const empty = "No activity in this period. Metrics are updated once a minute.";
  const volume = chart("Bytes per second", bytes, { binary: true, empty });
  const records = chart("Records per second", number, { empty });
  const span = h(
    "select",
    { name: "span", onchange: () => restart() },
    spans.map(([n, t]) => h("option", { value: n, selected: n === 1 }, t)),
  );
  let close = (): void => undefined;
  const restart = (): void => {
    close();
    close = poll(
      15000,
      async (signal) => {
        const { times, rates } = await history(await streams(signal), Number(span.value), signal);
        const line = (name: string, color: string, i: number): Line => ({
          name,
          color,
          values: rates[i]!,
        });
        volume.show(times, [line("written", "--accent", 0), line("read", "--second", 1)]);
        records.show(times, [
          line("written", "--accent", 2),
          line("read", "--second", 3),
          line("throttled", "--bad", 4),
        ]);
      },
      errorView.show,
    );
  };
  restart();
  return {
    element: h(
      "div",
      {},
      h(
        "div.head.small",
        {},
        h("h2", {}, "Traffic"),
        h("label.line", {}, "Period", span),
        about && h("span.quiet", {}, about),
      ),
      errorView.element,
      h("div.cards.two", {}, volume.element, records.element),
    ),
    close(): void {
      close();
      volume.close();
      records.close();
    },
  };
}
