// The pages for transactions.sh. The arguments are a command that begins the id's next transaction.
import { execFileSync } from "node:child_process";
import { finish, step } from "../lib/checks.mjs";
import { accessible, browser, clean, env, go, must, nodes, open, see } from "./browser.mjs";

const page = await open(nodes[0]);
const dialog = page.locator("dialog");
const click = (name, within = page) => within.getByRole("button", { name }).first().click();

async function inspect(name) {
  await accessible(page);
  must((await page.locator("img[src=x]").count()) === 0, "text became an element");
  clean(page);
  if (env.CONSOLE_SCREENSHOTS)
    await page.screenshot({ path: `${env.CONSOLE_SCREENSHOTS}/${name}.png`, fullPage: true });
}

await step("readers show the records that wait", async () => {
  await go(page, "#/applications");
  for (const name of ["waiting", "audit"])
    await page.locator("tr", { hasText: name }).getByText("none (+3 undecided)").waitFor();
  await go(page, "#/applications/waiting");
  await see(page, "waiting for an open transaction");
  await inspect("undecided");
});

await step("warnings of loss count hidden records", async () => {
  for (const cleanup of ["delete", "compact"]) {
    execFileSync(env.SLUICE, ["stream", "update", "orders", "--yes", "--cleanup", cleanup]);
    await go(page, "#/streams/orders?tab=settings");
    const [question] = await Promise.all([page.waitForEvent("dialog"), click(/^Delete/)]);
    must(question.message().includes("orders with 3 records"), question.message());
  }
  execFileSync(env.SLUICE, ["stream", "update", "orders", "--yes", "--cleanup", "delete"]);
});

await step("the list leads to the participants", async () => {
  await page.getByRole("link", { name: "Transactions" }).click();
  await page.getByRole("link", { name: env.MARKUP, exact: true }).click();
  for (const text of ["stream, partition 1, shard 1", "Ongoing", "billing"]) await see(page, text);
  await inspect("transaction");
});

await step("an old dialog spares the next transaction", async () => {
  await click("Abort…");
  await inspect("abort");
  execFileSync(process.argv[2], process.argv.slice(3));
  await click("Abort", dialog);
  await dialog.getByRole("alert").getByText("transaction").waitFor();
  await click("Cancel", dialog);
});

await step("an abort", async () => {
  await go(page, "#/transactions");
  await page.getByRole("heading", { name: "Transactions" }).waitFor();
  await click("Abort…");
  await click("Abort", dialog);
  await see(page, "No Kafka transactions are open");
});

await step("an incomplete list has a warning", async () => {
  const json = { transactions: [], more: false, unavailable: 2 };
  await page.route("**/api/kafka_transactions", (route) => route.fulfill({ json }));
  await see(page, "2 coordinators did not reply");
  must((await page.getByText("No Kafka transactions").count()) === 0, "the list seems complete");
});

await browser.close();
finish("transactions");
