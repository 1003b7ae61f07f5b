// Dialogs that move an application or a job to another position in its streams.
import { ApiError, call, nodeTime, pause } from "../api";
import { h } from "../dom";
import { callOrForce } from "../forced_call";
import { applicationStream } from "../internal_stream";
import type { PermissionCheck } from "../may";
import { confirmAction } from "./dialog";
import { labeled } from "./fields";
import { fetchJob, type Kind } from "./model";
import { type Position, positionInput } from "./position";

const IDLE_TIMEOUT_MS = 30000;
const IDLE_POLL_MS = 200;

/** `application` is a name such as "billing", or "delivery:archive" for that of a job. */
export const resetPermission = (application: string): PermissionCheck => ({
  request: "application_reset",
  stream: applicationStream(application),
});

export function confirmPosition(
  title: string,
  action: string,
  explanation: string,
  run: (start: Position, signal: AbortSignal) => Promise<unknown>,
): Promise<boolean> {
  const { select, timeLabel, position } = positionInput("position");
  const help = "An earlier position processes records again. A later one skips records.";
  return confirmAction({
    title,
    body: [h("p", {}, explanation), labeled("New position", select, help, [select, timeLabel])],
    action,
    run: async (signal) => run(position(), signal),
  });
}

/** Resets an application, a delivery or a mapping. Resolves to false if the user cancels. */
export const resetApplication = (application: string): Promise<boolean> =>
  confirmPosition(
    `Reset the position of ${application.replace(":", " ")}?`,
    "Reset position",
    "This replaces the checkpoints of all shards. Running consumers continue from the new " +
      "position within seconds.",
    (start) => call("application_reset", { stream: applicationStream(application), start }),
  );

async function awaitNoWorkers(stream: string, signal: AbortSignal): Promise<void> {
  type Reply = { application: { workers: unknown[] } };
  for (const until = Date.now() + IDLE_TIMEOUT_MS; Date.now() < until; await pause(IDLE_POLL_MS)) {
    const idle = await call<Reply>("application", { stream }, signal).then(
      (reply) => reply.application.workers.length === 0,
      (e: unknown) => {
        if (e instanceof ApiError && (e.status === 404 || e.retryable)) return e.status === 404;
        throw e;
      },
    );
    if (idle) return;
  }
  throw new Error("Workers are still stopping the query. Try again shortly.");
}

/** Takes the steps of `sluice query resume --start` (client/cli/jobs/query_resume.c). */
async function resumeFrom(k: Kind, name: string, position: Position, signal: AbortSignal) {
  const { paused, query } = await fetchJob(k, name, signal);
  if (!paused) throw new Error("The query is running. Pause it first.");
  // With a time, even the oldest position differs from the previous start and yields a new plan.
  const start = { time_ms: nodeTime(), ...position };
  const stream = applicationStream(`query:${name}`);
  await awaitNoWorkers(stream, signal);
  // latest() reads its stream from the oldest record. Workers apply the start to other streams.
  const readsChangelog = query !== undefined && query.engine !== 0 && /latest/i.test(query.text);
  let force = false;
  try {
    const from = readsChangelog ? { kind: "TRIM_HORIZON" } : start;
    force = await callOrForce("application_reset", { stream, start: from });
  } catch (e) {
    const neverStarted = e instanceof ApiError && ["INVALID", "NOT_FOUND"].includes(e.code);
    if (!neverStarted) throw e;
  }
  const job = { kind: k.kind, name, query: { start } };
  await callOrForce("job_change", { change: "RESUME", job, kafka_output: true, force });
}

export const restartQuery = (k: Kind, name: string): Promise<boolean> =>
  confirmPosition(
    `Restart query ${name}?`,
    "Restart",
    "The query discards its state and resumes at the new position. It writes the results of " +
      "records that it reads again a second time.",
    (start, signal) => resumeFrom(k, name, start, signal),
  );
