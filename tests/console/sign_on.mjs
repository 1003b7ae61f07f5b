// Signs in to the console through a provider. sign_on.py sets up the cluster and runs this.
import { finish, step } from "../lib/checks.mjs";
import { accessible, browser, env, go, must, nodes, open, see } from "./browser.mjs";

const [provider, teamProvider] = process.argv.slice(2);
const status = (page) => page.evaluate(async () => (await fetch("/api/session")).status);
const capture = (page, name) =>
  env.SCREENSHOTS && page.screenshot({ path: `${env.SCREENSHOTS}/${name}.png` });

/** Goes to the provider's page. Returns the parameters of the authorization request. */
async function begin(page, name = provider) {
  const request = page.waitForRequest((r) => r.url().includes("code_challenge_method=S256"));
  await page.getByRole("button", { name: `Sign in with ${name}` }).click();
  await page.locator("[name=login]").waitFor();
  return new URL((await request).url()).searchParams;
}

async function signOn(node, user, name) {
  const page = await open(node, { ignoreHTTPSErrors: true });
  await go(page, "#/streams");
  await begin(page, name);
  await page.fill("[name=login]", user);
  await page.click("button");
  return page;
}

await step("a user with one role returns to the requested page", async () => {
  const page = await signOn(nodes[0], "alice");
  await see(page, "alice@example.test");
  await see(page, "orders");
  must(page.url() === `${nodes[0]}/#/streams`, page.url());
  must((await page.evaluate(() => sessionStorage.length)) === 0, "the verifier was kept");
  await capture(page, "signed-in");
  await page.getByText("Sign out").click();
  await see(page, "Sign in with");
  must((await status(page)) === 401, "the session continues");
  await accessible(page);
  await capture(page, "sign-in");
  await page.close();
});

await step("a user with two roles chooses one", async () => {
  const page = await signOn(nodes[1], "bob");
  await see(page, "Choose a role");
  await capture(page, "roles");
  await page.getByRole("button", { name: "admins" }).click();
  await see(page, "role/admins");
  await page.close();
});

await step("a user of a second account sees only that account", async () => {
  const page = await signOn(nodes[2], "carol", teamProvider);
  await see(page, "role/team");
  await see(page, "clicks");
  const text = await page.innerText("#app");
  must(!/orders|Audit/.test(text) && /Applications/.test(text), text);
  await page.close();
});

await step("a user without a role is refused", async () => {
  const page = await signOn(nodes[2], "mallory");
  await see(page, "trusts the token of mallory");
  must((await status(page)) === 401, "there is a session");
  await page.close();
});

await step("only the expected response is accepted", async () => {
  const page = await open(nodes[0], { ignoreHTTPSErrors: true });
  for (const [suffix, message] of [
    ["?code=c&state=other", "was not started in this tab"],
    ["/other?code=c&state=STATE", "from another provider"],
    ["?code=c&state=STATE&iss=https://other.test", "from another provider"],
    ["?error=<b>no</b>&state=STATE", "refused the sign-in: <b>no</b>"],
    ["?code=c&state=STATE", "invalid_grant"],
  ]) {
    const sent = await begin(page);
    await page.goto(sent.get("redirect_uri") + suffix.replace("STATE", sent.get("state")));
    await see(page, message);
    must((await status(page)) === 401, `${suffix} starts a session`);
  }
});

await browser.close();
finish("console sign-on");
