// The pages for kafka.sh. If CONSOLE_SCREENSHOTS names a directory, screenshots are saved there.
import { finish, step } from "../lib/checks.mjs";
import { accessible, browser, clean, env, go, must, nodes, open, see } from "./browser.mjs";

const page = await open(nodes[0]);
const click = (name, within = page) => within.getByRole("button", { name }).first().click();

async function inspect(name) {
  await accessible(page);
  must((await page.locator("#app img[src=x]").count()) === 0, "text became an element");
  clean(page);
  if (env.CONSOLE_SCREENSHOTS)
    await page.screenshot({ path: `${env.CONSOLE_SCREENSHOTS}/${name}.png`, fullPage: true });
}

await step("headers and tombstones", async () => {
  await go(page, "#/streams/orders?tab=records");
  await see(page, "tombstone");
  await page.locator("tr.fresh button").last().click();
  for (const text of [env.HOSTILE, "0xfe", "Producer timestamp 2"]) await see(page, text);
  await inspect("records");
});

await step("the topic and its readers", async () => {
  await go(page, "#/streams/orders?tab=settings");
  for (const text of ["forever", "Cleanup policy", "murmur2"]) await see(page, text);
  await inspect("settings");
  await go(page, "#/streams/orders");
  for (const text of ["3 partitions, compacted", env.HOSTILE]) await see(page, text);
  await inspect("stream");
});

await step("a group's lag, reset and deletion", async () => {
  await go(page, "#/applications");
  await see(page, "No applications yet");
  await page.getByRole("link", { name: env.HOSTILE }).click();
  await see(page, "lag, 1 record");
  await inspect("group");
  await click("Reset position…");
  await page.selectOption("dialog select", "oldest");
  await click("Reset position", page.locator("dialog"));
  await see(page, "lag, 2 records");
  await click("Delete…");
  await click("Delete", page.locator("dialog"));
  await see(page, "No applications yet");
});

await step("a replay", async () => {
  await go(page, "#/dead-letters/dead");
  for (const row of [0, 1]) await page.locator("tbody [type=checkbox]").nth(row).check();
  await click("Replay 2 records…");
  await page.fill("dialog [name=to]", "replayed");
  await click("Replay", page.locator("dialog"));
  await see(page, "Replayed 2 of 2");
});

await step("a put with a header and a timestamp", async () => {
  await go(page, "#/streams/replayed?tab=records");
  await page.getByText("Put a record").click();
  const fields = { key: "form", data: "x", headers: "a=b=c", timestamp: "2023-11-14T22:13:21" };
  for (const [name, value] of Object.entries(fields)) await page.fill(`[name=put_${name}]`, value);
  await click("Put");
  await see(page, "Stored in shard");
  await inspect("put");
});

await browser.close();
finish("kafka");
