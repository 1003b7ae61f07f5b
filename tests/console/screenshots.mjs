// Takes the manual's screenshots, and stores them in the directory that the argument names.
import { execFileSync } from "node:child_process";
import { browser, env, go, nodes, open, see, signIn } from "./browser.mjs";
import { formControls } from "./forms.mjs";

const page = await open(nodes[0], { deviceScaleFactor: 1.5, reducedMotion: "reduce" });
await signIn(page, env.AWS_ACCESS_KEY_ID, env.AWS_SECRET_ACCESS_KEY);
await see(page, "Sign out");

const sluice = (args, input = "") => execFileSync(env.CONSOLE_SLUICE, args, { input });
async function capture(name, route, text, height, prepare = () => undefined) {
  await page.setViewportSize({ width: 1280, height });
  await go(page, route);
  await see(page, text);
  await prepare();
  await page.mouse.move(0, 0);
  await page.waitForTimeout(4000);
  await page.screenshot({ path: `${process.argv[2]}/console-${name}.png` });
}

// Give the stream a lineage, while the pipeline view collects samples for the charts.
await go(page, "#/pipeline");
for (const [verb, ...shards] of [
  ["split", "1"],
  ["split", "4"],
  ["merge", "2", "3"],
]) {
  await page.waitForTimeout(25000);
  sluice(["shard", verb, "web-logs", ...shards]);
}
sluice(["put", "web-logs"], '{"ts": "2020-01-01T00:00:00Z", "status": 200}\n'.repeat(3));
await page.waitForTimeout(95000);

await capture("pipeline", "#/pipeline", "records flowing", 700);
await capture("charts", "#/deliveries/archive", "Lag in time", 770);
await capture("stream", "#/streams/web-logs", "alerting", 1300);
await capture("records", "#/streams/web-logs?tab=records", "newest first", 700, () =>
  page.locator("table.records button").nth(2).click(),
);
await capture("cluster", "#/", "Record errors", 1100);
await capture("jobs", "#/deliveries?create", "Source stream", 1020, async () => {
  const { enter, expand, field } = formControls(page);
  await enter({ name: "to-warehouse", from: "errors", destination: "postgres", to: "errors" });
  await enter({ connection: "warehouse", every: "10s", "dead-letter": "failed" });
  await expand("Settings for PostgreSQL");
  await enter({ upsert: "path" });
  await field("upsert").blur();
});
await browser.close();
process.exit();
