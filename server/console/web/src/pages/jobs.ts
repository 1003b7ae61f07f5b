// Pages for jobs: deliveries, functions, mappings and queries. Every kind has a state, a log and
// the same life cycle.
import { jobActivity } from "../activity";
import { type ApiError, call, type Session } from "../api";
import { type Child, fill, h, update } from "../dom";
import { ago, bytes, number, time } from "../format";
import { type Page, poll } from "../live";
import { type PermissionCheck, may } from "../may";
import type { PageKind, Where } from "../pages";
import {
  type JobStatus, lagFigure, lagText, reason, type ShardStatus, shardTag, stateTag, statuses,
} from "../job_status";
import { figure, table, errorBanner } from "../parts";
import { type Sampled, samples } from "../samples";
import { connections } from "./connections";

interface Job {
  kind: string; name: string; version: number; created_ms: number; updated_ms: number; paused: boolean; deleting: boolean; ready: boolean;
  stream: string; owner?: { user: string };
  query?: { text: string; inputs: { stream: string }[]; outputs: { stream: string }[]; errors: string };
  /** From the reply's `descriptions`, which the node derives from the job's descriptor. */
  summary: string;
  settings: Setting[];
}
interface Setting { option: string; value: string; default: boolean; help: string }
interface Line { time_ms: number; worker: string; text: string }

interface Kind {
  noun: string;
  many: string;
  kind: string;
  path: string;
  action: string;
  about: string;
  create: string;
}

const kinds: Kind[] = [
  {
    noun: "delivery", many: "Deliveries", kind: "DELIVERY", path: "deliveries", action: "firehose:ListDeliveryStreams",
    about: "Records into stores and endpoints.", create: "sluice delivery create",
  },
  {
    noun: "function", many: "Functions", kind: "FUNCTION", path: "functions", action: "lambda:ListFunctions",
    about: "Code that workers run, or that is called over HTTP.", create: "sluice function create",
  },
  {
    noun: "mapping", many: "Mappings", kind: "MAPPING", path: "mappings", action: "lambda:ListEventSourceMappings",
    about: "Streams that call functions with batches of records.", create: "sluice mapping create",
  },
  {
    noun: "query", many: "Queries", kind: "QUERY", path: "queries", action: "kinesisanalytics:ListApplications",
    about: "SQL that goes on while records arrive.", create: "sluice query create",
  },
];

const itself = (k: Kind, name: string): PermissionCheck => ({ request: "job_list", message: { kind: k.kind, name } });

/** Returns the last lines of a job's log; none if the user may not read it, or it is too new. */
async function logOf(who: Session, k: Kind, name: string, signal: AbortSignal): Promise<Line[]> {
  if (!(await may(who, { request: "application", stream: `@${k.noun}:${name}` }))[0]) return [];
  try {
    return (await call<{ lines: Line[] }>("job", { kind: k.noun, name }, signal)).lines;
  } catch (e) {
    if ((e as ApiError).status !== 404) throw e;
    return [];
  }
}

async function listJobs(request: object, signal: AbortSignal) {
  type Reply = { jobs: Job[]; descriptions: Partial<Job>[]; next: string };
  const { jobs, descriptions, next } = await call<Reply>("job_list", request, signal);
  return { jobs: jobs.map((j, i): Job => ({ ...j, ...descriptions[i] })), next };
}

function settingsCard(j: Job): HTMLElement {
  const value = (s: Setting) => (s.default ? h("span.quiet", {}, s.value) : h("code", {}, s.value));
  const columns = [
    { name: "Option", cell: (s: Setting) => h("span", { title: s.help }, s.option) },
    { name: "Value", cell: value },
  ];
  return h("section.card.wide", {}, h("h2", {}, "Settings"), table(columns, j.settings, "None."));
}

type Row = [Job, JobStatus];
/** Returns all jobs of a kind with their statuses, with two requests for each page. */
async function all(k: Kind, signal: AbortSignal): Promise<Row[]> {
  const found: Row[] = [];
  for (let after = ""; ; ) {
    const page = await listJobs({ kind: k.kind, after }, signal);
    const names = page.jobs.map((j) => j.name);
    const status = names.length > 0 ? await statuses({ kind: k.kind, names }, signal) : [];
    found.push(...page.jobs.map((j, i): Row => [j, status[i]!]));
    if (page.next === "") return found;
    after = page.next;
  }
}

/** Returns the streams that a job reads and writes. */
function streamsOf(j: Job): Sampled[] {
  const out = j.query?.outputs.map((o) => o.stream) ?? [];
  for (const m of (j.query?.text ?? "").matchAll(/\bINSERT\s+INTO\s+(?:"([^"]+)"|([\w.-]+))/gi)) out.push(m[1] ?? m[2]!);
  const all = [
    ...[j.stream, ...(j.query?.inputs.map((i) => i.stream) ?? [])].map((stream) => ({ stream, what: "Newest in" })),
    ...out.map((stream) => ({ stream, what: "Newest out:" })),
    { stream: j.query?.errors ?? "", what: "Newest errors:" },
  ];
  return all.filter((s, i) => s.stream !== "" && all.findIndex((x) => x.stream === s.stream) === i);
}

const unhex = (text: string): string => new TextDecoder().decode(Uint8Array.from(text.match(/../g) ?? [], (x) => parseInt(x, 16)));

/** Renders a form that invokes a function with an event that the user enters. */
function invokeForm(name: string): HTMLElement {
  const event = h("textarea", { name: "event", rows: 3, spellcheck: false });
  event.value = '{"hello": "world"}';
  const result = h("div", { role: "status" });
  const button = h("button.main", { type: "submit" }, "Call");
  return h(
    "details.card.spaced",
    {},
    h("summary", {}, "Call it"),
    h(
      "form",
      {
        onsubmit: (e: SubmitEvent) => {
          e.preventDefault();
          button.disabled = true;
          fill(result, h("p.quiet", {}, "It runs …"));
          call<{ error: string; tail: string; payload?: string }>("invoke", { function: name, tail: true, payload: event.value })
            .then(
              (r) => fill(result, h(r.error ? "p.trouble" : "p.quiet", {}, r.error ? `It failed: ${r.error}` : "It answered:"), h("pre", {}, r.payload ?? ""), r.tail && [h("p.quiet", {}, "It printed:"), h("pre", {}, unhex(r.tail))]),
              (error: ApiError) => fill(result, h("p.trouble", {}, error.message)),
            )
            .finally(() => { button.disabled = false; });
        },
      },
      h("label.full", {}, "Event", event),
      button,
    ),
    result,
  );
}

function figures(k: Kind, status: JobStatus): Child {
  const c = status.counts;
  const reads = k.kind !== "FUNCTION";
  return c && h(
    "div.figures",
    {},
    figure(number(c.records_in), reads ? "records in" : "calls"),
    reads && figure(number(c.records_out), `out, ${bytes(c.bytes_out)}`),
    reads && lagFigure(status),
    figure(number(c.records_failed), "failed"),
    k.kind === "QUERY" && figure(number(c.records_processed), "processed"),
    k.kind === "QUERY" && figure(number(c.records_late), "late"),
    k.kind === "QUERY" && figure(bytes(status.state_bytes ?? 0), "state"),
    reads && k.kind !== "QUERY" && figure(number(c.records_dropped), "filtered"),
    k.kind === "DELIVERY" && figure(number(c.records_duplicate), "duplicate"),
    k.kind === "DELIVERY" && figure(number(c.records_skipped), "skipped"),
    figure(number(c.records_expired), "expired unread"),
    figure(number(c.retries), "retries"),
  );
}

const shardColumns = (job: JobStatus) => [
  {
    name: "Stream",
    cell: (s: ShardStatus) => (s.stream.startsWith(">") ? h("span.quiet", {}, "its own") : s.stream),
  },
  { name: "Shard", cell: (s: ShardStatus) => s.shard, number: true },
  { name: "State", cell: (s: ShardStatus) => (job.state === "PAUSED" ? stateTag(job) : shardTag(s)) },
  { name: "Worker", cell: (s: ShardStatus) => s.report?.worker ?? "" },
  { name: "Records", cell: (s: ShardStatus) => number(s.report?.records_in ?? 0), number: true },
  { name: "Reported", cell: (s: ShardStatus) => (s.report ? ago(s.report.told_ms) : "") },
];

function detail(k: Kind, name: string, where: Where): Page {
  const errorView = errorBanner();
  const title = h("span");
  const buttons = h("span");
  const summary = h("div");
  const charts = jobActivity(where.session, k.noun, name);
  const body = h("div");
  const change = (what: string): void => {
    void call("job_change", { change: what, job: { kind: k.kind, name } }).then(
      () => { if (what === "DELETE") location.hash = `#/${k.path}`; },
      (e: ApiError) => errorView.show(e),
    );
  };
  let allowed = [false, false];
  let touched: Sampled[] = [];
  const newest = h("div");
  let sampled: Page | null = null; // created once the job's streams are known
  const calls = h("div");
  if (k.kind === "FUNCTION") void may(where.session, { request: "invoke", message: { function: name } }).then(([yes]) => yes && fill(calls, invokeForm(name)), errorView.show);
  void may(where.session, ...["PAUSE", "DELETE"].map((c) => ({ request: "job_change", message: { change: c, job: { kind: k.kind, name } } }))).then((a) => { allowed = a; }, errorView.show);
  const close = poll(
    2000,
    async (signal) => {
      const [listed, lines] = await Promise.all([
        listJobs({ kind: k.kind, name }, signal),
        logOf(where.session, k, name, signal),
      ]);
      const j = listed.jobs[0];
      if (!j) {
        update(body, h("p.empty", {}, `There is no ${k.noun} ${name}.`));
        return;
      }
      touched = streamsOf(j);
      if (sampled === null) {
        sampled = samples(() => touched);
        newest.append(sampled.element);
      }
      const status = (await statuses({ kind: k.kind, name, shards: true }, signal))[0]!;
      update(title, stateTag(status), " ", h("span.quiet", {}, j.summary));
      update(
        buttons,
        allowed[0] && !j.deleting && h("button", { onclick: () => change(j.paused ? "RESUME" : "PAUSE") }, j.paused ? "Resume" : "Pause"), " ",
        allowed[1] && !j.deleting && h("button", { onclick: () => { if (window.confirm(`Delete ${k.noun} ${name}?`)) change("DELETE"); } }, "Delete"),
      );
      charts.add(status);
      update(
        summary,
        reason(status),
        Boolean(status.waits_for) && h("p", {}, h("b", {}, "Waiting: "), status.waits_for ?? ""),
        figures(k, status),
      );
      update(
        body,
        h(
          "div.cards",
          {},
          j.query && h("section.card.wide", {}, h("h2", {}, "Statements"), h("pre", {}, j.query.text)),
          k.kind !== "FUNCTION" && h(
            "section.card.wide",
            {},
            h("h2", {}, "Shards"),
            table(
              shardColumns(status),
              status.by_shard
                .filter((s) => s.state !== "NO_SHARD")
                .sort((a, b) => a.stream.localeCompare(b.stream) || a.shard - b.shard),
              status.counts ? "No worker has started it yet." : "Unknown.",
            ),
          ),
          settingsCard(j),
          h(
            "section.card.wide",
            {},
            h("h2", {}, "Log"),
            lines.length > 0
              ? h("pre.log", { tabindex: 0 }, lines.slice(-100).map((l) => `${time(l.time_ms)}  ${l.worker}  ${l.text}\n`).join(""))
              : h("p.empty", {}, "Nothing was logged."),
          ),
        ),
        h("p.quiet", {}, `Made ${time(j.created_ms)}, version ${j.version}, with the rights of ${j.owner?.user || "its maker"}.`),
      );
    },
    errorView.show,
  );
  return {
    element: h("div", {}, h("div.head", {}, h("h1", {}, name), title, h("span.grow"), buttons), errorView.element, calls, summary, charts.element, body, newest),
    close(): void {
      close();
      charts.close();
      sampled?.close();
    },
  };
}

function list(k: Kind, where: Where): Page {
  const errorView = errorBanner();
  const body = h("section.card.spaced");
  let mine = new Set<string>(); // jobs whose pages the user may open
  const addresses = k.kind === "DELIVERY" && where.session.may["sluice:ListConnections"] ? connections() : null;
  const columns = [
    { name: k.noun[0]!.toUpperCase() + k.noun.slice(1), cell: ([j]: Row) => (mine.has(j.name) ? h("a", { href: `#/${k.path}/${encodeURIComponent(j.name)}` }, j.name) : j.name) },
    {
      name: "State",
      cell: ([, s]: Row) => [stateTag(s), s.reason !== "" && h("div.quiet", {}, s.reason)],
    },
    ...(k.kind === "FUNCTION" ? [] : [{ name: "Behind", cell: ([, s]: Row) => lagText(s) }]),
    { name: "What it does", cell: ([j]: Row) => j.summary },
    { name: "Changed", cell: ([j]: Row) => time(j.updated_ms) },
  ];
  const close = poll(
    3000,
    async (signal) => {
      const jobs = await all(k, signal);
      const seen = await may(where.session, ...jobs.map(([j]) => itself(k, j.name)));
      mine = new Set(jobs.filter((_, i) => seen[i]).map(([j]) => j.name));
      update(body, table(columns, jobs, `There is none yet: '${k.create}' makes one.`));
    },
    errorView.show,
  );
  return { element: h("div", {}, h("div.head", {}, h("h1", {}, k.many), h("span.quiet", {}, k.about)), errorView.element, body, addresses?.element), close: () => { close(); addresses?.close(); } };
}

export const jobPages: PageKind[] = kinds.map((k) => ({
  path: k.path,
  name: k.many,
  action: k.action,
  open: (where) => (where.path[0] === undefined ? list(k, where) : detail(k, where.path[0], where)),
}));
