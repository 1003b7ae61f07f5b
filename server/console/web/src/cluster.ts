// Cluster state that all pages share: whether this node responds, and the status of all nodes.
import { call, type Session } from "./api";
import { recordWrites } from "./history";
import { poll } from "./live";
import type { TimelineEvent } from "./events";
import type { ClusterStatus, NodeInfo } from "./types";

const POLL_MS = 1000;
const HEALTH_TIMEOUT_MS = 1500;
const FAILED_MAX = 3; // consecutive failures before the error is shown

export const cluster = {
  status: null as ClusterStatus | null,
  /** True if the node that serves the console does not respond. */
  lost: false,
  /** The error that keeps `status` from being refreshed; "" if it is current. */
  error: "",
  /** Cluster changes observed since sign-in, newest first. */
  seen: [] as TimelineEvent[],
};
const SEEN_MAX = 50;

export const clusterWrites = (s: ClusterStatus): { bytes: number; records: number } => ({
  bytes: s.nodes.reduce((sum, n) => sum + (n.bytes_per_s ?? 0), 0),
  records: s.nodes.reduce((sum, n) => sum + (n.records_per_s ?? 0), 0),
});

function recordChanges(previous: ClusterStatus | null, current: ClusterStatus): void {
  if (previous === null) return;
  const note = (text: string): void => {
    cluster.seen = [{ ms: Date.now(), text }, ...cluster.seen].slice(0, SEEN_MAX);
  };
  const before = new Map(previous.nodes.map((n) => [n.id, n.state]));
  for (const n of current.nodes) {
    const old = before.get(n.id);
    if (old === n.state) continue;
    note(
      old === undefined
        ? `node ${n.id} joined the cluster`
        : n.state === "DEAD"
          ? `node ${n.id} went down`
          : old === "DEAD"
            ? `node ${n.id} is back up`
            : `node ${n.id} is ${n.state.toLowerCase()}`,
    );
  }
  for (const id of before.keys())
    if (!current.nodes.some((n) => n.id === id)) note(`node ${id} was removed`);
  if (current.controller_leader !== previous.controller_leader)
    note(
      current.controller_leader
        ? `node ${current.controller_leader} became the controller leader`
        : "the controller lost its leader",
    );
}
const subscribers = new Set<() => void>();

/** Calls `f` now and after every update of `cluster`. Returns a function that unsubscribes. */
export function subscribe(f: () => void): () => void {
  subscribers.add(f);
  f();
  return () => void subscribers.delete(f);
}
const notifySubscribers = (): void => subscribers.forEach((f) => f());

/** Polls this node's health and the cluster status. Returns a function that stops polling. */
export function watch(who: Session): () => void {
  const stops = [
    poll(
      POLL_MS,
      async (signal) => {
        await fetch("/health/live", {
          signal: AbortSignal.any([signal, AbortSignal.timeout(HEALTH_TIMEOUT_MS)]),
        });
        const back = cluster.lost;
        cluster.lost = false;
        if (back) notifySubscribers();
      },
      (e) => {
        if (e === null || cluster.lost) return;
        cluster.lost = true;
        notifySubscribers();
      },
    ),
  ];
  let failed = 0;
  if (who.may["sluice:GetClusterStatus"]) {
    stops.push(
      poll(
        POLL_MS,
        async (signal) => {
          const status = await call<ClusterStatus>("cluster_status", {}, signal);
          recordChanges(cluster.status, status);
          cluster.status = status;
          if (status.controller_leader !== 0) recordWrites(who, "", clusterWrites(status));
          notifySubscribers();
        },
        (e) => {
          if (e?.status === 401) window.dispatchEvent(new Event("signed-out"));
          failed = e === null ? 0 : failed + 1;
          const error = failed >= FAILED_MAX ? (e?.message ?? "") : "";
          if (error === cluster.error) return;
          cluster.error = error;
          notifySubscribers();
        },
      ),
    );
  }
  return () => stops.forEach((stop) => stop());
}

const loopback = (host: string): boolean => /^(127\.|localhost$|\[::1\]$)/.test(host);

/** Returns the URL of a node's console, or null if it has none that the browser can reach. */
export function consoleOf(n: NodeInfo): string | null {
  const at = n.admin.lastIndexOf(":");
  if (at < 0) return null;
  let host = n.admin.slice(0, at);
  if (host === "0.0.0.0" || host === "[::]") host = n.address.slice(0, n.address.lastIndexOf(":"));
  if (loopback(host) && !loopback(location.hostname)) return null;
  return `${location.protocol}//${host}:${n.admin.slice(at + 1)}/`;
}
