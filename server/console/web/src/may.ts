// Permission checks. Pages use them to hide buttons that would fail, and to avoid polling with
// denied requests, each of which would be written to the audit log.
import { call, type Session } from "./api";

export interface PermissionCheck {
  request: string;
  message?: object;
  /** The stream of a request about shards; used instead of `message`. */
  stream?: string;
}

const CHECKS_MAX = 100; // per request
const ALLOWED_TTL_MS = 60000; // cache lifetime of a positive result
const DENIED_TTL_MS = 3000; // short, since a resource that does not exist yet is also denied
const cache = new WeakMap<Session, Map<string, { yes: boolean; until: number }>>();

/** Like may(), without the cache. A request to a stream that does not exist is never permitted. */
export async function checkPermissions(asks: PermissionCheck[]): Promise<boolean[]> {
  const allowed: boolean[] = [];
  for (let at = 0; at < asks.length; at += CHECKS_MAX) {
    const part = asks.slice(at, at + CHECKS_MAX);
    allowed.push(...(await call<{ may: boolean[] }>("may", { asks: part })).may);
  }
  return allowed;
}

/** Returns, for each request, whether the user is permitted to send it. Results are cached. */
export async function may(who: Session, ...asks: PermissionCheck[]): Promise<boolean[]> {
  if (!who.auth && !who.read_only) return asks.map(() => true);
  const results = cache.get(who) ?? new Map<string, { yes: boolean; until: number }>();
  cache.set(who, results);
  const now = Date.now();
  const uncached = asks.filter((a) => (results.get(JSON.stringify(a))?.until ?? 0) <= now);
  const allowed = await checkPermissions(uncached);
  uncached.forEach((a, i) =>
    results.set(JSON.stringify(a), {
      yes: allowed[i]!,
      until: now + (allowed[i] ? ALLOWED_TTL_MS : DENIED_TTL_MS),
    }),
  );
  return asks.map((a) => results.get(JSON.stringify(a))!.yes);
}

/**
 * Returns true if the user may create an object under some name. A policy may allow only names such
 * as "team-*", so this also tries the names of `existing` objects.
 */
export async function mayCreate(
  who: Session,
  existing: string[],
  request: (name: string) => PermissionCheck,
): Promise<boolean> {
  const names = ["*", ...existing].slice(0, CHECKS_MAX);
  return (await may(who, ...names.map(request))).includes(true);
}
