// The object store's card, for the whole cluster or for one stream. It is empty without a store.
import { call, type Session } from "./api";
import { type Child, h, update } from "./dom";
import { bytes, duration, number } from "./format";
import { type Page, poll } from "./live";
import { figure, tag } from "./parts";

const POLL_MS = 15000; // each request queries all nodes
const HOUR_MS = 3600000;

interface StoredBytes {
  local_bytes: number;
  stored_bytes: number;
}

interface StoreReply extends StoredBytes {
  state: "NONE" | "ACTIVE" | "PAUSED" | "FENCED";
  url: string;
  local_hours: number;
  fenced: string;
  error: string;
  tombstones: number;
  backup?: { recovery_ms: number; error: string; restoring_shards: number } | null;
  nodes: { id: number; short_of_space: boolean; error: string }[];
  streams: (StoredBytes & { name: string; excluded: boolean })[];
}

const stateKinds = { NONE: "", ACTIVE: "good", PAUSED: "warn", FENCED: "bad" } as const;

function listProblems(store: StoreReply): string[] {
  return [
    store.fenced && `Nothing is uploaded or deleted, because ${store.fenced}.`,
    store.error && `Error: ${store.error}`,
    store.backup?.error ? `The last backup was incomplete: ${store.backup.error}` : "",
    store.backup?.restoring_shards
      ? `${number(store.backup.restoring_shards)} shards are being restored.`
      : "",
    ...store.nodes.flatMap((n) => [
      n.short_of_space ? `Node ${n.id} is short of disk space, so records are released early.` : "",
      n.error && `Node ${n.id}: ${n.error}`,
    ]),
  ].filter((text) => text !== "");
}

function describeBackup(store: StoreReply): string {
  if (!store.backup) return "no backup";
  const point = store.backup.recovery_ms;
  return point ? `${duration(Math.max(Date.now() - point, 0))} ago` : "not reached yet";
}

function renderStore(store: StoreReply, name: string | undefined): Child {
  const stream = store.streams.find((s) => s.name === name);
  const counts = name === undefined ? store : stream;
  if (store.state === "NONE" || !counts) return null;
  return h(
    "section.card.spaced",
    {},
    h("h2", {}, "Object store"),
    h(
      "p",
      {},
      tag(store.state.toLowerCase(), stateKinds[store.state]),
      stream?.excluded && [" ", tag("stream excluded", "warn")],
      " ",
      h("code", {}, store.url),
    ),
    listProblems(store).map((text) => h("p", {}, text)),
    h(
      "div.figures",
      {},
      figure(bytes(counts.local_bytes), "local, per replica"),
      figure(bytes(counts.stored_bytes), "in the object store"),
      figure(duration(store.local_hours * HOUR_MS), "local retention"),
      !stream?.excluded && figure(describeBackup(store), "recovery point"),
      name === undefined && figure(number(store.tombstones), "streams and shards to delete"),
    ),
  );
}

/** Returns the card for the stream `name`, or for the cluster if it is omitted. */
export function storeCard(who: Session, name?: string): Page | null {
  if (!who.may["sluice:GetClusterStatus"]) return null;
  const element = h("div");
  const close = poll(
    POLL_MS,
    async (signal) => {
      const store = await call<StoreReply>("store_describe", { stream: name ?? "" }, signal);
      update(element, renderStore(store, name));
    },
    (e) => {
      if (e) console.warn(e.message);
    },
  );
  return { element, close };
}
