// The overview's summary of stuck jobs and of late, failed and expired records.
import { type Child, h } from "../dom";
import { number, plural } from "../format";
import { figure, table } from "../parts";
import { linkTo, titleOf, type Vertex } from "./graph";
import type { JobState, Monitor } from "./monitor";

const ROWS_MAX = 10;
const fields = ["late", "failed", "expired"] as const;

interface Row {
  vertex: Vertex;
  job: JobState | undefined;
}
export interface StuckJob {
  name: string;
  href: string;
  reason: string;
}

const jobsOf = (source: Monitor): Row[] =>
  [...(source.graph()?.values() ?? [])]
    .filter((v) => v.listed && v.kind !== "stream" && v.kind !== "application")
    .map((vertex) => ({ vertex, job: source.observe(vertex).job }));

export const stuckJobs = (source: Monitor): StuckJob[] =>
  jobsOf(source)
    .filter((r) => r.job?.state === "STUCK")
    .map((r) => ({ name: titleOf(r.vertex), href: linkTo(r.vertex), reason: r.job!.reason }));

/** Returns the applications' notes about records that expired before they were read. */
const expiryNotes = (source: Monitor): Child[] =>
  [...(source.graph()?.values() ?? [])].flatMap((v) => {
    const note = source.observe(v).application?.notes.findLast((n) => n.includes("expired"));
    return note ? [h("li", {}, h("a", { href: linkTo(v) }, titleOf(v)), `: ${note}`)] : [];
  });

/** Renders the totals and the jobs that contribute most; nothing if there is nothing to count. */
export function recordErrors(source: Monitor): Child {
  // A function counts calls, and its caller counts the records of a failed call.
  const jobs = jobsOf(source).filter((r) => r.vertex.kind !== "function");
  const notes = expiryNotes(source);
  if (jobs.length === 0 && notes.length === 0) return null;
  const count = (r: Row, field: (typeof fields)[number]): number =>
    r.job?.counts?.[`records_${field}`] ?? 0;
  const total = (r: Row): number => fields.reduce((n, field) => n + count(r, field), 0);
  const affected = jobs.filter((r) => total(r) > 0).sort((a, b) => total(b) - total(a));
  const unknown = jobs.filter((r) => r.job?.counts === undefined).length;
  const sum = (field: (typeof fields)[number]): Child => {
    const n = jobs.reduce((all, r) => all + count(r, field), 0);
    if (jobs.length > 0 && unknown === jobs.length) return "–";
    return n > 0 ? h("em.nonzero", {}, number(n)) : "0";
  };
  const columns = [
    { name: "Job", cell: (r: Row) => h("a.name", { href: linkTo(r.vertex) }, titleOf(r.vertex)) },
    ...fields.map((field) => ({
      name: field[0]!.toUpperCase() + field.slice(1),
      cell: (r: Row) => number(count(r, field)),
      number: true,
    })),
  ];
  return h(
    "section.card.spaced.record-errors",
    {},
    h(
      "div.between.title",
      {},
      h("h2", {}, "Record errors"),
      h("a", { href: "#/pipeline?problems" }, "Show in the pipeline"),
    ),
    h(
      "div.figures",
      {},
      fields.map((field) => figure(sum(field), `${field} records`)),
    ),
    affected.length > 0 && table(columns, affected.slice(0, ROWS_MAX), ""),
    notes.length > 0 && h("ul", {}, notes.slice(0, ROWS_MAX)),
    h(
      "p.quiet.note",
      {},
      "Late records reached a query after their time window had closed. Failed records could not ",
      "be processed or delivered. Expired records were deleted before a job read them. ",
      "These are totals since each job was created.",
      affected.length > ROWS_MAX && ` Showing ${ROWS_MAX} of ${number(affected.length)} jobs.`,
      unknown > 0 && ` The counts of ${plural(unknown, "job")} are unknown.`,
    ),
  );
}
