// Keeps a value for each of many names up to date with a limited number of requests per poll.
import { ApiError } from "./api";

const PARALLEL = 2; // browsers open six connections to a host, and other polls need some
const REQUEST_TIMEOUT_MS = 5000;

export interface Rotation<T> {
  /** Returns the last value; null if its request failed, and undefined before the first request. */
  get(name: string): T | null | undefined;
  /**
   * Requests the names that have no value yet and, within the budget, those with the oldest values.
   * Forgets all other names.
   */
  refresh(names: string[], signal: AbortSignal): Promise<void>;
}

/**
 * `budget` limits the total cost of the values that one refresh() renews. A value costs 1 unless
 * `cost` is given. One that exceeds the budget is renewed once enough polls have been saved up.
 */
export function rotation<T>(
  budget: number,
  request: (name: string, signal: AbortSignal) => Promise<T>,
  cost: (value: T) => number = () => 1,
): Rotation<T> {
  const values = new Map<string, T | null>(); // oldest first
  let credit = 0;
  const renew = async (name: string, signal: AbortSignal): Promise<void> => {
    let value: T | null = null;
    try {
      const timeout = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
      value = await request(name, AbortSignal.any([signal, timeout]));
    } catch (e) {
      // Other errors affect only this value, for example because its shard has no leader.
      if (signal.aborted || (e instanceof ApiError && [0, 401].includes(e.status))) throw e;
    } finally {
      values.delete(name);
      values.set(name, value);
    }
  };
  return {
    get: (name) => values.get(name),
    async refresh(names, signal): Promise<void> {
      const wanted = new Set(names);
      for (const name of values.keys()) if (!wanted.has(name)) values.delete(name);
      const queue = names.filter((name) => !values.has(name));
      credit = Math.min(credit, 0) + budget;
      for (const [name, value] of values) {
        if (credit <= 0) break;
        credit -= value === null ? 1 : cost(value);
        queue.push(name);
      }
      const drain = async (): Promise<void> => {
        while (queue.length > 0) await renew(queue.shift()!, signal);
      };
      await Promise.all(Array.from({ length: PARALLEL }, drain));
    },
  };
}
