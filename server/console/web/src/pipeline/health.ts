// Turns the observation of a vertex into the state, rate, lag and errors that the pages display.
import { type Child, h } from "../dom";
import { bytes, duration, number, plural } from "../format";
import { rateAt, type Sample } from "../history";
import type { Group } from "../pages/kafka_groups";
import { type Column, tag } from "../parts";
import { linkTo, nounOf, type Vertex } from "./graph";
import type { ApplicationState, JobState, Monitor, Observation } from "./monitor";

export type Level = "" | "good" | "warn" | "bad";
/** The strings are empty where they do not apply. */
export interface Health {
  state: string;
  level: Level;
  reason: string;
  /** Records or calls per second; null if unknown. */
  rate: number | null;
  throughput: string;
  /** A second line about a stream or destination. */
  detail: string;
  lag: string;
  /** Such as "3 failed, 1 late". */
  errors: string;
}

const blank: Health = {
  state: "",
  level: "",
  reason: "",
  rate: null,
  throughput: "",
  detail: "",
  lag: "",
  errors: "",
};
const unknown: Health = { ...blank, state: "unknown" };
const jobStates: Record<string, [string, Level]> = {
  CREATING: ["creating", "warn"],
  DELETING: ["deleting", "warn"],
  PAUSED: ["paused", "warn"],
  WAITING: ["waiting", "warn"],
  RUNNING: ["running", "good"],
  STUCK: ["stuck", "bad"],
};

function perSecond(rate: number | null, unit: string): string {
  if (rate === null) return `– ${unit}/s`;
  return `${number(rate < 10 ? Math.round(rate * 10) / 10 : Math.round(rate))} ${unit}/s`;
}

function describeLag(sample: Pick<Sample, "lagRecords" | "lagMs"> | undefined): string {
  if (sample === undefined || sample.lagRecords === null) return "unknown";
  if (sample.lagRecords === 0) return "none";
  return `${duration(sample.lagMs ?? 0)}, ${plural(sample.lagRecords, "record")}`;
}

function jobHealth(v: Vertex, job: JobState, samples: Sample[]): Health {
  const [state, level] = jobStates[job.state] ?? ["unknown", ""];
  const counts = {
    failed: job.counts?.records_failed ?? 0,
    expired: job.counts?.records_expired ?? 0,
    late: job.counts?.records_late ?? 0,
  };
  const rate = rateAt(samples, "read");
  const lag = { lagRecords: job.lag_known ? job.records_behind : null, lagMs: job.millis_behind };
  return {
    ...blank,
    state,
    level: level === "good" && (job.reason !== "" || job.last_failed) ? "warn" : level,
    reason: job.reason || (job.last_failed ? "the most recent records failed" : ""),
    rate,
    throughput: perSecond(rate, v.kind === "function" ? "calls" : "records"),
    lag: v.kind === "function" ? "" : describeLag(lag),
    errors: Object.entries(counts)
      .filter(([, n]) => n > 0)
      .map(([name, n]) => `${number(n)} ${name}`)
      .join(", "),
  };
}

function applicationHealth(a: ApplicationState, samples: Sample[]): Health {
  const stalledMs = Math.max(0, ...a.leases.map((l) => l.still_ms));
  const [state, level, reason]: [string, Level, string] =
    a.workers.length === 0
      ? ["stopped", "warn", "no consumer instance is running"]
      : stalledMs > 0
        ? ["stalled", "bad", `a checkpoint has not advanced for ${duration(stalledMs)}`]
        : ["running", "good", ""];
  const rate = rateAt(samples, "read");
  const throughput = perSecond(rate, "records");
  const lag = describeLag(samples.at(-1));
  return {
    ...blank,
    state,
    level,
    reason: reason || (a.notes.at(-1) ?? ""),
    rate,
    throughput,
    lag,
  };
}

/** A group does not report its rate, so the line for that shows its members. */
function groupHealth(g: Group): Health {
  const lag = { lagRecords: g.lag_known ? g.records_behind : null, lagMs: g.millis_behind };
  const shown = { ...blank, throughput: plural(g.member_count, "member"), lag: describeLag(lag) };
  if (g.member_count > 0)
    return { ...shown, state: g.state === "Stable" ? "running" : "rebalancing", level: "good" };
  if (g.records_behind === 0) return { ...shown, state: "stopped" };
  return { ...shown, state: "stopped", level: "warn", reason: "no member reads its records" };
}

function streamHealth({ writes }: Observation): Health {
  if (!writes) return { ...blank, throughput: perSecond(null, "records") };
  const throttled = writes.throttled > 0;
  return {
    ...blank,
    state: throttled ? "throttled" : "",
    level: throttled ? "warn" : "",
    reason: throttled ? `${perSecond(writes.throttled, "records")} are being throttled` : "",
    rate: writes.records,
    throughput: perSecond(writes.records, "records"),
    detail: `${bytes(writes.bytes)}/s, ${plural(writes.shards, "shard")}`,
  };
}

function destinationHealth(v: Vertex, source: Monitor): Health {
  const detail = v.connection ? `via ${v.connection}` : "default connection";
  const writers = v.inputs.filter((e) => e.role === "records");
  if (writers.length === 0) return { ...blank, detail };
  const rates = writers.map((e) => rateAt(source.observe(e.from).samples, "written"));
  const rate = rates.includes(null) ? null : rates.reduce((a, b) => a! + b!);
  return { ...blank, detail, rate, throughput: perSecond(rate, "records") };
}

export function healthOf(v: Vertex, source: Monitor): Health {
  if (v.missing)
    return { ...blank, state: "missing", level: "bad", reason: `the ${v.kind} does not exist` };
  const seen = source.observe(v);
  if (v.kind === "stream") return streamHealth(seen);
  if (v.kind === "destination") return destinationHealth(v, source);
  if (seen.group) return groupHealth(seen.group);
  if (seen.application) return applicationHealth(seen.application, seen.samples);
  return seen.job ? jobHealth(v, seen.job, seen.samples) : unknown;
}

export const hasProblem = (health: Health): boolean =>
  health.level === "warn" || health.level === "bad" || health.errors !== "";

export const linkedName = (v: Vertex): Child => h("a.name", { href: linkTo(v) }, v.name);

/** Returns the table columns that describe a vertex and its health. */
export function healthColumns<T extends { vertex: Vertex; health: Health }>(): Column<T>[] {
  const state = ({ health }: T): Child => [
    health.state !== "" && tag(health.state, health.level),
    health.reason !== "" && h("div.quiet.reason", {}, health.reason),
  ];
  return [
    { name: "Name", cell: (r) => linkedName(r.vertex) },
    { name: "Type", cell: (r) => r.vertex.type ?? nounOf(r.vertex) },
    { name: "State", cell: state },
    { name: "Throughput", cell: (r) => r.health.throughput, number: true },
    { name: "Lag", cell: (r) => r.health.lag },
    { name: "Errors", cell: (r) => r.health.errors },
  ];
}
