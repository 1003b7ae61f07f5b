// Runs CREATE and DROP MATERIALIZED VIEW on the SQL page, where workers can only read.
import type { ApiError } from "../api";
import { callOrForce } from "../forced_call";
import { fetchJob, type Job, jobHref } from "../jobs/model";
import { hasTable, queryKind } from "../jobs/query_views";
import { findViewName, tokenize } from "../pipeline/sql_targets";
import { confirmDeletion } from "./stream_delete";

/** Returns null if there is no such query. */
const fetchQuery = (name: string): Promise<Job | null> =>
  fetchJob(queryKind(), name).catch((e: ApiError) => (e.status === 404 ? null : Promise.reject(e)));

async function dropView(name: string, isOptional: boolean): Promise<string> {
  const job = await fetchQuery(name);
  const hasQuery = findViewName(job?.query?.text ?? "") === name;
  const hasStream = await hasTable(name);
  if (!hasQuery && !hasStream) {
    if (isOptional) return `There is no materialized view ${name}.`;
    throw new Error(`There is no materialized view ${name}.`);
  }
  const consent = hasStream ? await confirmDeletion(name) : {};
  if (!consent) return "Nothing was deleted.";
  // With a table, the controller checks the permissions for both parts.
  const target = { kind: queryKind().kind, name, table: hasStream ? {} : undefined };
  if (hasQuery) await callOrForce("job_change", { change: "DELETE", job: target, ...consent });
  if (hasStream && !job?.table) await callOrForce("stream_delete", { name, ...consent });
  return `Deleted materialized view ${name}.`;
}

/** Returns a line about the outcome, or null if the text is another kind of statement. */
export async function runViewStatement(text: string): Promise<string | null> {
  const words = tokenize(text).slice(0, 8).join(" ").toLowerCase();
  const name = findViewName(text);
  if (name === null) return null;
  if (words.startsWith("drop materialized view "))
    return dropView(name, words.includes("view if exists "));
  if (!/^create (or replace )?materialized view /.test(words)) return null;
  const exists = (await fetchQuery(name)) !== null;
  if (exists && words.includes("view if not exists ")) return `${name} already exists.`;
  location.hash =
    exists && words.startsWith("create or ")
      ? `${jobHref(queryKind(), name)}?${new URLSearchParams({ edit: "", text })}`
      : `#/queries?${new URLSearchParams({ create: "", name, text })}`;
  return "";
}
