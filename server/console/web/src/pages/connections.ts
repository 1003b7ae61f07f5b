// The Connections page: the addresses and credentials that deliveries and functions refer to. The
// API never returns their secrets.
import { call } from "../api";
import { h, update } from "../dom";
import { time } from "../format";
import { connectionForm } from "../jobs/connection_form";
import { connectionTester, testRequest } from "../jobs/connection_test";
import { confirmAction } from "../jobs/dialog";
import { type Connection, connectionChange, listConnections } from "../jobs/model";
import { refreshablePoll } from "../jobs/refresh";
import type { Page } from "../live";
import { may, mayCreate } from "../may";
import type { Where } from "../pages";
import { errorBanner, table, tag, intro } from "../parts";

const ABOUT =
  "A connection holds the address and credentials of an external system, such as a database. " +
  "Jobs refer to it by name.";

const address = (c: Connection) => [
  h("code.wrap", {}, c.address),
  c.tls === "NO_VERIFY" && [" ", tag("not verified", "warn")],
  c.warning !== "" && h("p", {}, tag("warning", "warn"), " ", c.warning),
];

const confirmDeletion = (name: string): Promise<boolean> =>
  confirmAction({
    title: `Delete connection ${name}?`,
    body: h("p", {}, "Its address and secret are deleted. This cannot be undone."),
    action: "Delete connection",
    run: () => call("connection_change", connectionChange(name, "DELETE").message),
  });

function list(where: Where): Page {
  const errorView = errorBanner();
  const create = h("span");
  const body = h("section.card.spaced");
  const tester = connectionTester();
  const buttons = (name: string, [test, edit, remove]: boolean[]): HTMLElement => {
    const named = (label: string) => ({ "aria-label": `${label} ${name}` });
    const href = `#/connections/${encodeURIComponent(name)}`;
    const onTest = () => tester.run(testRequest({ name }));
    const onDelete = () => confirmDeletion(name).then(polling.refresh);
    return h(
      "div.buttons",
      {},
      test && h("button.small", { ...named("Test"), onclick: onTest }, "Test"),
      edit && h("a.button.small", { ...named("Edit"), href }, "Edit"),
      remove && h("button.small.danger", { ...named("Delete"), onclick: onDelete }, "Delete"),
    );
  };
  const polling = refreshablePoll(
    10000,
    async (signal) => {
      const all = await listConnections("", signal);
      const names = all.map((c) => c.name);
      const checks = names.map((name) => [
        testRequest({ name }),
        connectionChange(name, "UPDATE"),
        connectionChange(name, "DELETE"),
      ]);
      const allowed = await may(where.session, ...checks.flat());
      const rows = all.map((c, i) => ({ ...c, allowed: allowed.slice(3 * i, 3 * i + 3) }));
      const creates = await mayCreate(where.session, names, (n) => connectionChange(n, "CREATE"));
      update(
        create,
        creates && h("a.button.main", { href: "#/connections?create" }, "Create connection"),
      );
      update(
        body,
        table<(typeof rows)[number]>(
          [
            { name: "Connection", cell: (c) => [c.name, c.by_default && [" ", tag("default")]] },
            { name: "Kind", cell: (c) => c.kind.toLowerCase() },
            { name: "Address", cell: address },
            { name: "User", cell: (c) => c.user || "–" },
            { name: "Updated", cell: (c) => time(c.updated_ms) },
            { name: "Actions", cell: (c) => buttons(c.name, c.allowed) },
          ],
          rows,
          "No connections yet.",
        ),
      );
    },
    errorView.show,
  );
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, "Connections"), h("span.grow"), create, intro(ABOUT)),
      errorView.element,
      tester.element,
      body,
    ),
    close: polling.close,
  };
}

export function connections(where: Where): Page {
  const name = where.path[0] ?? null;
  return name !== null || where.query.has("create") ? connectionForm(name, where) : list(where);
}
