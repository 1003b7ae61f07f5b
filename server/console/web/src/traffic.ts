// Charts of stream writes and reads, from the cluster's metric history (request `metrics`) or,
// for the period "Live", from the samples in history.ts.
import { call, nodeTime, type Session } from "./api";
import { chart, type Line } from "./chart";
import { fill, h } from "./dom";
import { bytes, number } from "./format";
import { pointsOf, writesOf } from "./history";
import { type Page, poll } from "./live";
import { errorBanner } from "./parts";

interface Rows {
  rows: { from_ms: number; sum: number }[];
}

const LIVE = 0;
const LIVE_MINUTES = 3; // a shorter history is not worth a chart
const spans: [number, string][] = [
  [LIVE, "Live"],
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
): Promise<{ times: number[]; rates: number[][] }> {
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
  const end = period === 60 ? n - 1 : n;
  return { times: times.slice(0, end), rates: rates.map((r) => r.slice(0, end)) };
}

/** Returns the shortest span that suits the traffic of the last hour, given by the minute. */
function chooseSpan(rates: number[][]): number {
  const quietBefore = (minutes: number): boolean =>
    rates.every((r) => r.slice(0, -minutes).every((v) => v === 0));
  return quietBefore(LIVE_MINUTES) ? LIVE : quietBefore(14) ? 0.25 : 1;
}

/** Charts one stream or, if `stream` is "", the cluster, whose history is the sum of `streams`. */
export function traffic(
  session: Session,
  stream: string,
  streams = (_: AbortSignal): Promise<string[]> => Promise.resolve([stream]),
): Page {
  const errorView = errorBanner();
  const empty = "No traffic was reported in this period.";
  const volume = chart("Bytes per second", bytes, { binary: true, empty });
  const records = chart("Records per second", number, { empty });
  const about = h("span.quiet");
  const span = h(
    "select",
    { name: "span", onchange: () => restart() },
    spans.map(([n, t]) => h("option", { value: n, selected: n === 1 }, t)),
  );
  const showLive = async (): Promise<void> => {
    const samples = writesOf(session, stream);
    const points = pointsOf(samples);
    if (points.length === 0) return;
    const times = points.map((p) => p.ms / 1000);
    const line = (name: string, color: string, field: "bytes" | "records" | "throttled"): Line => ({
      name,
      color,
      values: points.map((p) => samples[p.i]?.[field] ?? null),
    });
    const throttled = stream ? [line("throttled", "--bad", "throttled")] : [];
    volume.show(times, [line("written", "--accent", "bytes")]);
    records.show(times, [line("written", "--accent", "records"), ...throttled]);
    const scope = stream ? "Rates below 1 record/s show as 0." : "Includes internal streams.";
    fill(about, `Writes seen by this tab, smoothed. ${scope}`);
  };
  let automatic = false; // the next history decides the span
  const showHistory = async (signal: AbortSignal): Promise<void> => {
    const { times, rates } = await history(await streams(signal), Number(span.value), signal);
    if (automatic) {
      automatic = false;
      span.value = String(chooseSpan(rates));
      if (span.value !== "1") return restart();
    }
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
    fill(about, "Choose Live for the last two minutes.", !stream && " Excludes internal streams.");
  };
  let close = (): void => undefined;
  const restart = (choose = false): void => {
    close();
    automatic = choose;
    const live = Number(span.value) === LIVE;
    close = poll(live ? 2000 : 15000, live ? showLive : showHistory, errorView.show);
  };
  restart(true);
  return {
    element: h(
      "div",
      {},
      h(
        "div.head.small",
        {},
        h("h2", {}, "Traffic"),
        h("label.line", {}, "Period", span),
        about,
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
