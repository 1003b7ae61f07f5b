// Assertions and controls for the tests that fill in the console's forms.
import { execFileSync } from "node:child_process";
import { isDeepStrictEqual } from "node:util";
import { step as runStep, until } from "../lib/checks.mjs";
import { accessible, clean, env, must } from "./browser.mjs";

export const same = (actual, expected) =>
  must(
    isDeepStrictEqual(actual, expected),
    `got ${JSON.stringify(actual)}, expected ${JSON.stringify(expected)}`,
  );
export const run = (program, args, input) =>
  execFileSync(program, args, { input, encoding: "utf8", stdio: "pipe", maxBuffer: 1 << 26 });
/** Runs the command line. `words` are separated by spaces, and `more` are passed as they are. */
export const sluice = (words, ...more) => run(env.CONSOLE_SLUICE, [...words.split(" "), ...more]);

/** Repeats an assertion until it holds. */
export async function eventually(assertion) {
  let error;
  async function holds() {
    try {
      await assertion();
      return true;
    } catch (e) {
      error = e;
      return false;
    }
  }
  if (!(await until(12000, holds, 300))) throw error;
}

/** Returns functions that operate the page as a user does. */
export function formControls(page) {
  const control = (name, p = page) =>
    p.getByRole("button", { name, exact: true }).or(p.getByRole("link", { name, exact: true }));
  const click = (name) => control(name, page.locator("main")).click();
  const confirm = (name) => control(name, page.getByRole("dialog")).click();
  const field = (name) => page.locator(`[name="${name}"]`);
  const heading = (name) => page.getByRole("heading", { name, exact: true }).waitFor();
  const expand = (text) => page.locator("summary", { hasText: text }).click();
  const problem = (text) => page.locator(".problem", { hasText: text }).waitFor();
  async function enter(values) {
    for (const [name, value] of Object.entries(values)) {
      if (typeof value === "boolean") await field(name).setChecked(value);
      else if (await field(name).evaluate((e) => e.tagName === "SELECT"))
        await field(name).selectOption(value);
      else await field(name).fill(value);
    }
  }
  /** Checks the page in light and dark mode, and at the width of a phone. */
  async function usable() {
    await accessible(page);
    await page.emulateMedia({ colorScheme: "dark" });
    await accessible(page, true);
    await page.emulateMedia({ colorScheme: "light" });
    await page.setViewportSize({ width: 360, height: 740 });
    const excess = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    await page.setViewportSize({ width: 1280, height: 860 });
    must(excess <= 0, `the page is ${excess} pixels wider than a phone`);
  }
  /** A check that also fails if the page has thrown an error or has rendered a user's markup. */
  const step = (what, f) =>
    runStep(what, async () => {
      await f();
      same(await page.locator("main img").count(), 0);
      clean(page);
    });
  return { control, click, confirm, field, heading, expand, problem, enter, usable, step };
}
