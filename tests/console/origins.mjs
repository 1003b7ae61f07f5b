// Runs web pages in Chromium against the node and the worker that origins.sh has started.
// Every name under .test resolves to 127.0.0.1.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import net from "node:net";
import { finish, step } from "../lib/checks.mjs";
import { serve } from "../lib/mock_http.mjs";

const { chromium } = createRequire(`${process.env.CONSOLE_MODULES}/`)("playwright-core");
const ports = JSON.parse(process.argv[2]);
const local = (name) => `http://127.0.0.1:${ports[name]}`;

await serve(ports.pages, () => ({
  status: 200,
  headers: { "Content-Type": "text/html", Connection: "close" },
  body: "<!doctype html><title>page</title><body>",
}));
const listen = (server, port) => new Promise((done) => server.listen(port, "127.0.0.1", done));

// The tunnel forwards bytes as `kubectl port-forward` does. It also models DNS rebinding: the same
// name and port lead first to the page's server, and then to the listener under test.
let tunnelTarget;
const tunnelSockets = new Set();
function pointTunnelAt(name) {
  tunnelTarget = ports[name];
  tunnelSockets.forEach((s) => s.destroy());
}
await listen(net.createServer((client) => {
  const server = net.connect(tunnelTarget, "127.0.0.1");
  for (const s of [client, server]) {
    tunnelSockets.add(s);
    s.on("error", () => [client, server].forEach((end) => end.destroy()));
  }
  client.pipe(server).pipe(client);
}), ports.tunnel);

const browser = await chromium.launch({
  executablePath: process.env.CONSOLE_CHROMIUM,
  args: ["--host-resolver-rules=MAP *.test 127.0.0.1", "--no-proxy-server", "--no-sandbox",
    "--disable-gpu", "--disable-background-networking", "--disable-component-update"],
});
async function open(url) {
  const page = await (await browser.newContext()).newPage();
  page.setDefaultTimeout(120000);
  await page.goto(url);
  return page;
}

/** Calls fetch() in a page or frame. The status is "blocked" if the browser hides the response. */
const pageFetch = (page, url, init = {}) => page.evaluate(
  ([u, i]) => fetch(u, i).then(
    async (r) => ({ status: r.status, text: await r.text() }),
    () => ({ status: "blocked" })),
  [url, init]);

// Without authentication any signature is valid. In the query it needs no preflight.
const presigned = (service) => "?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Date=20260101T000000Z" +
  `&X-Amz-Credential=a%2F20260101%2Fus-east-1%2F${service}%2Faws4_request` +
  "&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=0";
const functions = `/2015-03-31/functions${presigned("lambda")}`;
const awsCall = (target, body, version = "1.1") => ({
  method: "POST", body: JSON.stringify(body),
  headers: { "Content-Type": `application/x-amz-json-${version}`, "X-Amz-Target": target },
});
const createStream = (name) =>
  awsCall("Kinesis_20131202.CreateStream", { StreamName: name, ShardCount: 1 });
const apiCall = (body) =>
  ({ method: "POST", headers: { "X-Sluice": "1" }, body: JSON.stringify(body) });
const reads = [
  [`/${presigned("kinesis")}`, awsCall("Kinesis_20131202.ListStreams", {})],
  [`/${presigned("kms")}`, awsCall("TrentService.ListKeys", {})],
  [`/${presigned("dynamodb")}`,
    awsCall("DynamoDB_20120810.DescribeTable", { TableName: "none" }, "1.0")],
  [`/${presigned("monitoring")}`, {
    method: "POST", body: "Action=ListMetrics&Version=2010-08-01",
    headers: { "Content-Type": "application/x-www-form-urlencoded" },
  }],
  [functions, {}],
];

/** Tags the function with a plain POST, which browsers send without a preflight. */
const tags = "/2017-03-31/tags/arn:aws:lambda:us-east-1:000000000000:function:probe" +
  presigned("lambda");
const tagBlindly = (page, port, key) => pageFetch(page, local(port) + tags,
  { method: "POST", mode: "no-cors", body: JSON.stringify({ Tags: { [key]: "x" } }) });
const hasTag = async (key) => key in (await (await fetch(local("aws") + tags)).json()).Tags;

const listed = await open(`http://listed.test:${ports.pages}/`);
await step("a listed origin reads from every service, and writes", async () => {
  for (const [path, init] of [...reads, [`/${presigned("kinesis")}`, createStream("listed")]]) {
    const { status, text } = await pageFetch(listed, local("aws") + path, init);
    assert.ok(status === 200 || text?.includes("ResourceNotFoundException"), `${path}: ${text}`);
  }
  await tagBlindly(listed, "private", "listed");
  assert.ok(await hasTag("listed"));
});

const foreign = await open(`http://foreign.test:${ports.pages}/`);
await listed.evaluate(() => new Promise((onload) => document.body.append(Object.assign(
  document.createElement("iframe"), { sandbox: "allow-scripts", srcdoc: "<p>", onload }))));
const untrusted = {
  "a foreign page": foreign,
  "a page on another local port": await open(local("pages")),
  "a sandboxed frame": listed.frames()[1],
};
for (const [who, page] of Object.entries(untrusted)) {
  for (const port of ["aws", "private"]) {
    await step(`${who} reads nothing from the ${port} port`, async () => {
      for (const [path, init] of reads) {
        assert.equal((await pageFetch(page, local(port) + path, init)).status, "blocked", path);
      }
    });
    await step(`${who} changes nothing through the ${port} port`, async () => {
      await tagBlindly(page, port, `${who} ${port}`);
      assert.ok(!(await hasTag(`${who} ${port}`)), "the tag was set");
    });
  }
}

const rebinding = {
  aws: [...reads, [`/${presigned("kinesis")}`, createStream("rebound")]],
  private: reads,
  admin: [["/"], ["/metrics"], ["/health/ready"], ["/api/session"],
    ["/api/stream_create", apiCall({ name: "rebound", shards: 1 })]],
  worker: [["/metrics"]],
};
const disguise = { "User-Agent": "curl/8", "Accept-Language": "", Range: "bytes=0-" };
for (const [port, requests] of Object.entries(rebinding)) {
  await step(`a rebinding page is refused at the ${port} port`, async () => {
    pointTunnelAt("pages");
    const page = await open(`http://rebound.test:${ports.tunnel}/page`);
    pointTunnelAt(port);
    for (const [path, init = {}] of requests) {
      const disguised = { ...init, referrerPolicy: "no-referrer",
        headers: { ...init.headers, ...disguise } };
      assert.equal((await pageFetch(page, path, init)).status, 403, path);
      assert.equal((await pageFetch(page, path, disguised)).status, 403, path);
    }
  });
}

await step("only the listed origin has created a stream", async () => {
  const text = await (await fetch(`${local("admin")}/api/stream_list`, apiCall({}))).text();
  assert.match(text, /"listed"/);
  assert.doesNotMatch(text, /"rebound"/);
});

await step("Node.js uses a host name that no browser may use", async () => {
  // The dispatcher keeps fetch()'s own headers and replaces only Host, which fetch() forbids.
  const agent = globalThis[Symbol.for("undici.globalDispatcher.1")];
  const dispatcher = { dispatch: (request, handler) =>
    agent.dispatch({ ...request, headers: { ...request.headers, host: "any.test" } }, handler) };
  assert.equal((await fetch(local("aws") + functions, { dispatcher })).status, 200);
  assert.equal((await fetch(`${local("admin")}/metrics`, { dispatcher })).status, 200);
});

pointTunnelAt("admin");
const consoles = {
  "by address": local("admin"),
  "through a forwarded port": `http://localhost:${ports.tunnel}`,
  "by a listed name": `http://console.test:${ports.admin}`,
};
for (const [how, url] of Object.entries(consoles)) {
  await step(`the console works ${how}, also from a link`, async () => {
    const page = await open(`http://foreign.test:${ports.pages}/`);
    await page.evaluate((u) => { location.href = u; }, `${url}/#/streams`);
    await page.locator("#app").getByText("orders").first().waitFor();
  });
}
await step("the console under another name shows what to set", async () => {
  const url = `http://unlisted.test:${ports.admin}`;
  const text = await (await open(url)).textContent("body");
  assert.ok(text.includes(`add ${url} to the setting allowed-origins`), text);
});

await browser.close();
finish("origins");
