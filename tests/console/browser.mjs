// Chromium and the assertions that the console's browser tests share.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

export const env = process.env;
export const nodes = env.ADMIN_ENDPOINTS.split(",");
const require = createRequire(`${env.CONSOLE_MODULES}/`);
const { chromium } = require("playwright-core");
const axe = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
const WAIT_MS = 30000;

export const browser = await chromium.launch({
  executablePath: env.CONSOLE_CHROMIUM,
  args: [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-sandbox",
  ],
});

export function must(condition, message) {
  if (!condition) throw new Error(message);
}

/** Opens a new page that records events which must never occur. clean() checks for them. */
export async function open(at, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 860 }, ...options });
  context.setDefaultTimeout(WAIT_MS);
  const page = await context.newPage();
  page.wrong = [];
  page.asked = [];
  page.on("pageerror", (e) => page.wrong.push(`error: ${e.message}`));
  page.on("request", (r) => {
    if (new URL(r.url()).origin !== at) page.wrong.push(`a request to ${r.url()}`);
  });
  page.on("console", (m) => /Content Security Policy/.test(m.text()) && page.wrong.push(m.text()));
  page.on("dialog", (d) => {
    page.asked.push(d.message());
    if (/^(Split|Merge) shard|^Move all replicas/.test(d.message())) return d.accept();
    if (/^(This deletes stream|Keeping records for) /.test(d.message())) return d.dismiss();
    page.wrong.push(`dialog: ${d.message()}`);
    return d.dismiss();
  });
  await page.goto(at);
  return page;
}
export async function signIn(page, key, secret) {
  await page.fill("[name=access_key]", key);
  await page.fill("[name=secret]", secret);
  await page.click("button[type=submit]");
}
export const go = (page, route) => page.evaluate((r) => void (location.hash = r), route);
export const see = (page, text) => page.locator("#app").getByText(text).first().waitFor();
export const clean = (page) => must(page.wrong.length === 0, page.wrong.join("; "));

/** Checks that axe finds no serious violation. In dark mode only the colors differ. */
export async function accessible(page, dark = false) {
  await page.evaluate(`window.axe ?? (() => { ${axe} })()`);
  const only = dark ? { runOnly: ["color-contrast", "link-in-text-block"] } : {};
  const options = { resultTypes: ["violations"], ...only };
  const found = await page.evaluate((o) => window.axe.run(document, o), options);
  const serious = found.violations.filter((v) => ["serious", "critical"].includes(v.impact));
  const example = (n) => `${n.html.slice(0, 120)} ${n.any[0]?.message ?? ""}`;
  const describe = (v) => `${v.id}: ${v.nodes.slice(0, 2).map(example).join(", ")}`;
  must(serious.length === 0, serious.map(describe).join("; "));
}

/** Returns the headers of the tables that do not fit the width of the window. */
export const clippedTables = (page) =>
  page
    .locator(".scroll")
    .evaluateAll((all) =>
      all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.querySelector("tr").innerText),
    );
