// Polling and retries for the page that is shown.
import { ApiError } from "./api";

export interface Page {
  element: HTMLElement;
  /** Cancels the page's timers and requests. */
  close(): void;
}

/** Resolves once the browser tab is visible, so that a hidden tab sends no requests. */
const visible = (): Promise<void> =>
  new Promise((resolve) => {
    if (!document.hidden) return resolve();
    document.addEventListener("visibilitychange", () => resolve(), { once: true });
  });

// A poll waits this many times its response time, to limit the load on a large cluster.
const DELAY_FACTOR = 5;
const DELAY_MAX_MS = 3000; // limit on that delay, so one slow response does not leave stale data
const REFUSED_MS = 60000; // delay after a 403, since each one is written to the audit log
const RETRY_MS = 2000;

/**
 * Repeats `request` until it succeeds, and returns its result. Calls `onError` with each retryable
 * error, and with null on recovery. Throws other errors.
 */
export async function retry<T>(
  signal: AbortSignal,
  request: (failed: boolean) => Promise<T>,
  onError: (e: ApiError | null) => void,
): Promise<T> {
  for (let failed = false; ; failed = true) {
    try {
      const result = await request(failed);
      if (failed) onError(null);
      return result;
    } catch (e) {
      if (signal.aborted || !(e instanceof ApiError) || !e.retryable) throw e;
      onError(e);
    }
    await new Promise((resolve) => window.setTimeout(resolve, RETRY_MS));
    signal.throwIfAborted();
  }
}

/**
 * Calls `request` now, and again at least `ms` after each response. Calls `failed` with the error,
 * or with null after a success. Returns a function that stops polling.
 */
export function poll(
  ms: number,
  request: (signal: AbortSignal) => Promise<void>,
  failed: (e: ApiError | null) => void,
): () => void {
  const abort = new AbortController();
  let timer = 0;
  const pollOnce = async (): Promise<void> => {
    await visible();
    if (abort.signal.aborted) return;
    const from = performance.now();
    let minDelay = ms;
    try {
      await request(abort.signal);
      if (!abort.signal.aborted) failed(null);
    } catch (e) {
      if (abort.signal.aborted) return;
      if (e instanceof ApiError && e.status === 403) minDelay = REFUSED_MS;
      failed(e instanceof ApiError ? e : new ApiError("INTERNAL", String(e), "", 0));
    }
    if (!abort.signal.aborted)
      timer = window.setTimeout(
        () => void pollOnce(),
        Math.max(minDelay, Math.min(DELAY_MAX_MS, DELAY_FACTOR * (performance.now() - from))),
      );
  };
  void pollOnce();
  return () => {
    abort.abort();
    window.clearTimeout(timer);
  };
}
