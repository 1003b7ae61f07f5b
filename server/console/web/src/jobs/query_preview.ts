// Shows what an update does to a query's state. A worker's planner makes the preview
// (client/query/shell/edit_preview.h). The check of the streams is that of edit_sources.c there.
import { call } from "../api";
import { h } from "../dom";
import { instant } from "../format";
import { ACCEPTS_SPARSE } from "../record_loss";
import type { StreamInfo } from "../types";
import { confirmAction } from "./dialog";

interface Source {
  stream: string;
  /** 0 means the oldest record. */
  from_ms: number;
  changelog: boolean;
  added: boolean;
}
export interface Preview {
  discarded: unknown[];
  sources: Source[];
  loses_state: boolean;
  summary: { label: string; text: string }[];
}

async function shardIsComplete(source: Source, shard: number): Promise<boolean> {
  type Reply = { offset: number; first_offset: number; previous_ms: number; absent: number };
  const p = await call<Reply>("position", {
    stream: source.stream,
    shard,
    accepts: ACCEPTS_SPARSE,
    kind: source.from_ms ? "AT_TIME" : "TRIM_HORIZON",
    time_ms: source.from_ms,
  });
  const hasStart =
    p.offset === 0 ||
    (source.from_ms !== 0 && p.offset > p.first_offset) ||
    (p.previous_ms !== 0 && p.previous_ms < source.from_ms);
  return hasStart && (p.absent === 0 || source.changelog);
}

async function isComplete(source: Source): Promise<boolean> {
  const { stream } = await call<{ stream: StreamInfo }>("stream_describe", { name: source.stream });
  if (source.changelog && stream.topic?.cleanup === "COMPACT") return true;
  const present = new Set(stream.shards.map((s) => s.shard));
  for (const s of stream.shards) {
    const needsParents = (s.created_s + 1) * 1000 > source.from_ms;
    if (needsParents && !s.parents.every((parent) => present.has(parent))) return false;
    if (!(await shardIsComplete(source, s.shard))) return false;
  }
  return true;
}

/** Adds whether the streams that are read again still have their records. */
async function checkSources(preview: Preview): Promise<void> {
  for (const source of preview.sources) {
    const complete = await isComplete(source).catch(() => null);
    const from = source.from_ms ? instant(source.from_ms) : "its oldest record";
    const expired = "some records have expired, so the results will omit them";
    const known = complete ? "all records still exist" : expired;
    const state = complete === null ? "cannot check whether records have expired" : known;
    preview.summary.push({ label: "reads", text: `${source.stream} from ${from}: ${state}` });
    preview.loses_state ||= !complete && !source.added && preview.discarded.length > 0;
  }
}

/** Shows the preview, if it has any lines. Returns false if the user declines. */
export async function confirmPreview(name: string, preview: Preview): Promise<boolean> {
  await checkSources(preview);
  if (preview.summary.length === 0) return true;
  const warning = "This update discards state that cannot be rebuilt completely.";
  return confirmAction({
    title: `Update query ${name}?`,
    body: [
      h(
        "dl.preview",
        {},
        preview.summary.map(({ label, text }) => [h("dt", {}, label), h("dd", {}, text)]),
      ),
      preview.loses_state && h("div.problem", {}, h("p", {}, warning)),
    ],
    action: preview.loses_state ? "Save and discard" : "Save",
    harmless: !preview.loses_state,
  });
}

/** Replaces the preview if no worker can make one. */
export const unknownPreview = (): Preview => ({
  discarded: [],
  sources: [],
  loses_state: false,
  summary: [{ label: "unknown", text: "cannot check whether this update keeps the query's state" }],
});
