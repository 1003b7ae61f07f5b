// The page for quotas.sh. If CONSOLE_SCREENSHOTS names a directory, a screenshot is saved there.
import { finish, step } from "../lib/checks.mjs";
import { accessible, browser, clean, env, go, nodes, open, see, signIn } from "./browser.mjs";

const page = await open(nodes[0], { ignoreHTTPSErrors: true });
await signIn(page, env.AWS_ACCESS_KEY_ID, env.AWS_SECRET_ACCESS_KEY);
await see(page, "Quotas");
await go(page, "#/quotas");

async function save(values) {
  for (const [name, value] of Object.entries(values)) await page.fill(`[name=${name}]`, value);
  await page.getByRole("button", { name: "Save" }).click();
}

await step("an unknown user is refused", async () => {
  await save({ user: "nobody", shards: "1" });
  await see(page, "no user or role nobody");
});

await step("a quota is edited", async () => {
  await page.locator("tr", { hasText: "admin" }).getByRole("button", { name: "Edit" }).click();
  await save({ bytes_in: "unlimited", connections: "", shards: "3" });
  await see(page, "3 of 3");
  if (env.CONSOLE_SCREENSHOTS)
    await page.screenshot({ path: `${env.CONSOLE_SCREENSHOTS}/quotas.png`, fullPage: true });
  await accessible(page);
  clean(page);
});

await browser.close();
finish("quotas");
