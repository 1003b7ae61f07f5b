// Throughput and lag charts for the page of a job or an application, drawn from history.ts.
import type { Session } from "./api";
import { chart, type Line } from "./chart";
import { h } from "./dom";
import { duration, number } from "./format";
import {
  type ApplicationProgress,
  type Counter,
  HISTORY_MS,
  type JobProgress,
  pointsOf,
  rateAt,
  recordApplication,
  recordJob,
  type Sample,
} from "./history";
import type { Page } from "./live";

/** The charts send no requests. The page passes each status that it polls to add(). */
export interface Activity<T> extends Page {
  add(status: T): void;
}

type Rate = [counter: Counter, name: string, color: string];
const failed: Rate = ["failed", "failed", "--bad"];
const ratesByKind: Record<string, Rate[]> = {
  application: [["read", "read", "--accent"]],
  function: [["read", "calls", "--accent"], failed],
};
const jobRates: Rate[] = [["read", "read", "--accent"], ["written", "written", "--second"], failed];

function activity<T>(kind: string, record: (status: T) => Sample[]): Activity<T> {
  const options = { empty: "No activity so far." };
  const unit = kind === "function" ? "Calls per second" : "Records per second";
  const throughput = chart(unit, number, options);
  const lag =
    kind === "function"
      ? []
      : [
          chart("Lag in records", number, { ...options, empty: "No lag so far." }),
          chart("Lag in time", duration, { ...options, empty: "No lag so far." }),
        ];
  const charts = [throughput, ...lag];
  const add = (status: T): void => {
    element.hidden = false;
    const samples = record(status);
    const points = pointsOf(samples);
    const times = points.map((p) => p.ms / 1000);
    const line = (name: string, color: string, value: (i: number) => number | null): Line => ({
      name,
      color,
      values: points.map((p) => (p.i < 0 ? null : value(p.i))),
    });
    const rates = (ratesByKind[kind] ?? jobRates).map(([counter, name, color]) =>
      line(name, color, (i) => rateAt(samples, counter, i)),
    );
    throughput.show(times, rates);
    lag[0]?.show(times, [line("lag", "--warn", (i) => samples[i]!.lagRecords)]);
    lag[1]?.show(times, [line("lag", "--warn", (i) => samples[i]!.lagMs)]);
  };
  const note = `Sampled by this browser tab while it is open, for up to ${duration(HISTORY_MS)}.`;
  const lagNote = lag.length > 0 && "Lag is the input that is not processed yet. ";
  const title = lag.length > 0 ? "Throughput and lag" : "Throughput";
  const element = h(
    "div.activity",
    { hidden: true }, // until there is a status
    h("div.head.small", {}, h("h2", {}, title), h("span.quiet", {}, lagNote, note)),
    h(
      "div.cards.three",
      {},
      charts.map((c) => c.element),
    ),
  );
  return { element, add, close: () => charts.forEach((c) => c.close()) };
}

/** `kind` is "delivery", "function", "mapping" or "query". */
export const jobActivity = (session: Session, kind: string, name: string): Activity<JobProgress> =>
  activity(kind, (status) => recordJob(session, `${kind}:${name}`, status));

export const applicationActivity = (
  session: Session,
  name: string,
): Activity<ApplicationProgress> =>
  activity("application", (a) => recordApplication(session, name, a));
