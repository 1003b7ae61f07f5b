// The HTTP server of JavaScript tests.
import { once } from "node:events";
import { createServer } from "node:http";

/** Serves on the loopback address. `respond(request)` returns `{ status, headers, body }`. */
export async function serve(port, respond) {
  const server = createServer((request, response) => {
    const { status, headers, body } = respond(request);
    response.writeHead(status, headers).end(body);
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  return server;
}
