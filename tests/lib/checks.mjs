// Checks and waits for all JavaScript tests. They behave like those of checks.py.
import { inspect } from "node:util";

const TIMEOUT_FACTOR = 5; // timeouts are given for an idle machine
export const totals = { checks: 0, failures: 0 };

// A program with a failed check fails however it ends.
process.on("exit", () => {
  if (totals.failures > 0) process.exitCode = 1;
});

/** Records a check and returns its result. A failure prints `seen`, and the test continues. */
export function check(what, condition, seen = "") {
  if (typeof what === "boolean" || typeof condition === "function" || condition instanceof Promise)
    throw new TypeError(`check() takes a description and a value: ${what}`);
  totals.checks++;
  if (condition) {
    if (process.env.CHECKS_VERBOSE) console.log("ok", what);
    return true;
  }
  totals.failures++;
  const detail = typeof seen === "string" ? seen : inspect(seen, { depth: 4 });
  console.log(`FAIL: ${what}: ${detail.slice(0, 10000)}`);
  return false;
}

/** Runs an asynchronous function as one check, which fails if the function throws. */
export async function step(what, action) {
  const start = Date.now();
  try {
    await action();
  } catch (error) {
    const lines = String(error?.message ?? error).split("\n");
    return check(what, false, lines.slice(0, 8).join(" | "));
  }
  console.log(`${what}: ${Date.now() - start} ms`);
  return check(what, true);
}

/** Prints the totals and exits. The status is 1 if a check has failed, or if there was none. */
export function finish(title) {
  console.log(`${title}: ${totals.checks} checks, ${totals.failures} failed`);
  process.exit(totals.failures > 0 || totals.checks === 0 ? 1 : 0);
}

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Polls for a true value and returns it. After the timeout, returns the last (false) value. */
export async function until(ms, condition, pauseMs = 50) {
  if (!Number.isFinite(ms)) throw new TypeError("until() takes the timeout first");
  const deadline = Date.now() + ms * TIMEOUT_FACTOR;
  for (;;) {
    const value = await condition();
    if (value || Date.now() > deadline) return value;
    await sleep(pauseMs);
  }
}
