// Lists the streams, jobs and applications of the account. The lists are only requested again after
// the cluster map has changed.
import { call, type Session } from "../api";
import type { StreamInfo } from "../types";
import { findTargets, type Target } from "./sql_targets";

/** The permission to list each kind of job. */
export const jobKinds = {
  delivery: "firehose:ListDeliveryStreams",
  function: "lambda:ListFunctions",
  mapping: "lambda:ListEventSourceMappings",
  query: "kinesisanalytics:ListApplications",
} as const;
export type JobKind = keyof typeof jobKinds;

/** A job's definition. The settings of its kind are absent if the user may not describe it. */
export interface Job {
  kind: JobKind;
  name: string;
  stream: string;
  summary: string;
  /** The streams and deliveries that a query's statements write to. */
  targets: Target[];
  delivery?: {
    to: string;
    connection: string;
    dead_letter: string;
    backup_to: string;
    backup_connection: string;
    backup_all: boolean;
    backup?: { bucket: string; prefix: string };
    transform?: { function: string; connection: string };
  };
  mapping?: {
    function: string;
    dead_letter: string;
    failures?: { stream: string; delivery: string; connection: string };
  };
  query?: {
    text: string;
    dialect: string;
    errors: string;
    dead_letter: string;
    inputs: { stream: string }[];
    outputs: { stream: string; delivery: string }[];
  };
}

export interface Catalog {
  streams: StreamInfo[];
  applications: string[];
  jobs: Job[];
  /** The kinds, such as "stream" or "query", whose lists are complete. */
  complete: Set<string>;
}

const LIST_MAX = 5000; // of each kind
const MAX_AGE_MS = 60000; // the lists may stem from different versions of the map
const PAUSE_PER_REQUEST_MS = 500; // so a large catalog is reloaded less often

export const listableKinds = (session: Session): JobKind[] =>
  (Object.keys(jobKinds) as JobKind[]).filter((kind) => session.may[jobKinds[kind]]);

type Send = <T>(name: string, message: object) => Promise<T>;

async function listStreams(send: Send, applications: boolean): Promise<StreamInfo[]> {
  const found: StreamInfo[] = [];
  for (let more = true; more && found.length < LIST_MAX;) {
    const after = found.at(-1)?.name ?? "";
    const page = await send<{ streams: StreamInfo[]; more: boolean }>("stream_list", {
      applications,
      after,
    });
    found.push(...page.streams);
    more = page.more && page.streams.length > 0;
  }
  return found;
}

async function listJobs(send: Send, kind: JobKind): Promise<Job[]> {
  type Reply = { jobs: Job[]; descriptions: { summary: string }[]; next: string };
  const found: Job[] = [];
  let after = "";
  do {
    const page = await send<Reply>("job_list", { kind: kind.toUpperCase(), after });
    page.jobs.forEach((job, i) => {
      const targets = job.query?.dialect === "SLUICE" ? findTargets(job.query.text) : [];
      found.push({ ...job, kind, targets, summary: page.descriptions[i]?.summary ?? "" });
    });
    after = page.next;
  } while (after !== "" && found.length < LIST_MAX);
  return found;
}

async function listAll(session: Session, send: Send): Promise<Catalog> {
  const catalog: Catalog = { streams: [], applications: [], jobs: [], complete: new Set() };
  const note = <T>(kind: string, list: T[]): T[] => {
    if (list.length < LIST_MAX) catalog.complete.add(kind);
    return list;
  };
  for (const kind of listableKinds(session))
    catalog.jobs.push(...note(kind, await listJobs(send, kind)));
  if (session.may["kinesis:ListStreams"]) {
    catalog.streams = note("stream", await listStreams(send, false));
    // Each job has an internal application, named "@KIND:NAME".
    catalog.applications = note("application", await listStreams(send, true))
      .map((s) => s.name.slice(1))
      .filter((name) => !name.includes(":"));
  }
  return catalog;
}

/** Returns a function that returns the current catalog, usually with one small request. */
export function catalogLoader(session: Session): (signal: AbortSignal) => Promise<Catalog> {
  let last: { catalog: Catalog; version: number; at: number; requests: number } | null = null;
  const kind = listableKinds(session)[0]?.toUpperCase();
  return async (signal) => {
    const age = last ? performance.now() - last.at : Infinity;
    if (last && age < last.requests * PAUSE_PER_REQUEST_MS) return last.catalog;
    const probe = { kind, limit: 1, known: last?.version ?? 0 };
    const version = kind
      ? (await call<{ map_version: number }>("job_list", probe, signal)).map_version
      : NaN;
    if (last && version === last.version && age < MAX_AGE_MS) return last.catalog;
    let requests = 0;
    const catalog = await listAll(session, (name, message) => {
      requests++;
      return call(name, message, signal);
    });
    last = { catalog, version, at: performance.now(), requests };
    return catalog;
  };
}
