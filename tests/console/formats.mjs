// The pages for formats.sh.
import { finish } from "../lib/checks.mjs";
import { browser, env, go, nodes, open, see } from "./browser.mjs";
import { formControls, same, sluice } from "./forms.mjs";

const page = await open(nodes[0]);
const { click, enter, heading, problem, step, usable } = formControls(page);
const declared = () => JSON.parse(sluice("-o json stream formats notes"));

await step("a registry's connection", async () => {
  await go(page, "#/connections?create");
  await enter({ kind: "registry", name: "reg", address: env.REGISTRY });
  await click("Create connection");
  await heading("Connections");
});

await step("the formats are declared", async () => {
  await go(page, "#/streams/notes?tab=settings");
  await enter({ value_encoding: "AVRO", value_schema: '{ "type": "int", "doc": "a b" }' });
  await click("Save formats");
  await see(page, "The formats were saved");
  same(declared(), { formats: "values=avro", value_schema: '{"type":"int","doc":"a b"}' });
  await enter({ value_encoding: "REGISTRY", registry: "missing" });
  await click("Save formats");
  await problem("no connection missing");
  await enter({ registry: "" });
  await click("Save formats");
  await see(page, "The formats were saved");
  same(declared(), { formats: "values=registry,registry=reg" });
  await usable();
});

await step("the records are decoded", async () => {
  await go(page, "#/streams/notes?tab=records");
  for (const text of [`"${env.HOSTILE}"`, "Not decoded: "]) await see(page, text);
  await page.locator("tr.fresh", { hasText: "onerror" }).locator("button").click();
  same(await page.locator("tr.inside pre").innerText(), `"${env.HOSTILE}"`);
  same(await page.locator("#app img[src=x]").count(), 0);
  await usable();
});

await browser.close();
finish("formats");
