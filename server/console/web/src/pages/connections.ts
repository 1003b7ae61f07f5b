// Lists connections: the addresses and credentials that deliveries and functions refer to. The API
// never returns their secrets.
import { call } from "../api";
import { h, update } from "../dom";
import { time } from "../format";
import { type Page, poll } from "../live";
import { table, tag } from "../parts";

interface Connection {
  name: string;
  kind: string;
  address: string;
  user: string;
  by_default: boolean;
  updated_ms: number;
  tls: "UNSET" | "VERIFY" | "NO_VERIFY";
  warning: string;
}

const address = (c: Connection) => [
  h("code", {}, c.address),
  c.tls === "NO_VERIFY" && [" ", tag("not verified", "warn")],
  c.warning !== "" && h("p", {}, tag("warning", "warn"), " ", c.warning),
];

export function connections(): Page {
  const element = h("section.card.spaced");
  const close = poll(
    10000,
    async (signal) => {
      const { connections: all } = await call<{ connections: Connection[] }>(
        "connection_list",
        {},
        signal,
      );
      update(
        element,
        h("h2", {}, "Connections"),
        table(
          [
            {
              name: "Connection",
              cell: (c: Connection) => [c.name, c.by_default && [" ", tag("default")]],
            },
            { name: "Kind", cell: (c) => c.kind.toLowerCase() },
            { name: "Address", cell: address },
            { name: "User", cell: (c) => c.user || "–" },
            { name: "Changed", cell: (c) => time(c.updated_ms) },
          ],
          all,
          "There is none yet: 'sluice connection create' makes one.",
        ),
      );
    },
    () => undefined,
  );
  return { element, close };
}
