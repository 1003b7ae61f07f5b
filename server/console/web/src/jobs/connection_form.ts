// The page that creates or edits a connection. The API never returns a stored secret.
import { ApiError, call } from "../api";
import { fill, h } from "../dom";
import type { Page } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import {
  conflictError,
  editorForm,
  elementsOf,
  fieldGrid,
  loadingPage,
  nameField,
  refuseForm,
} from "./editor";
import { FieldError } from "./errors";
import {
  capitalize,
  changedOptions,
  labeled,
  labelOf,
  optionFields,
  plainField,
  showField,
} from "./fields";
import {
  type Connection,
  connectionChange,
  type Descriptors,
  listConnections,
  loadDescriptors,
  type Option,
} from "./model";

const addressHelp = {
  url: "A URL, such as https://store.example:9000",
  database: "HOST:PORT/DATABASE. For a remote server without TLS, append ?sslmode=disable.",
  directory: "A directory below the workers' file-directory, such as archive",
};

function valuesOf(c: Connection, o: Option): string[] {
  const value = c[o.field as keyof Connection];
  return value ? [value === true ? "" : String(value)] : [];
}

function tlsField(stored: Connection | null) {
  const unchanged =
    stored?.tls === "NO_VERIFY"
      ? "Do not verify, unless the address or CA changes"
      : stored?.tls === "UNSET"
        ? "Unchanged"
        : "Verify if the address requires TLS";
  const select = h(
    "select",
    { name: "verify" },
    h("option", { value: "" }, unchanged),
    stored !== null && stored.tls !== "VERIFY" && h("option", { value: "verify" }, "Verify"),
    h("option", { value: "no-verify" }, "Do not verify"),
  );
  const help = "Without verification, an impostor could receive the secret";
  return plainField(labeled("Server certificate", select, help), select);
}

function secretField(creating: boolean) {
  const input = h("input", { type: "password", name: "secret", autocomplete: "new-password" });
  const help = creating
    ? "Password, secret key or token. It is stored encrypted and never shown."
    : "Leave empty to keep the stored secret. A new address requires it again.";
  return plainField(labeled("Secret", input, help), input);
}

function renderForm(where: Where, descriptors: Descriptors, opened: Connection | null) {
  let stored = opened;
  const kinds = descriptors.connection_kinds;
  const options = descriptors.connection_options.filter((o) => o.name !== "kind");
  const fields = optionFields(options, stored === null);
  const field = (name: string) => fields.find((f) => f.name === name)!;
  const name = nameField("");
  const secret = secretField(stored === null);
  const tls = tlsField(stored);
  const kind = h(
    "select",
    { name: "kind", disabled: stored !== null, onchange: () => showKind() },
    kinds.map((d) =>
      h("option", { value: d.name, selected: d.kind === stored?.kind }, capitalize(d.title)),
    ),
  );
  const showKind = (): void => {
    const d = kinds.find((x) => x.name === kind.value)!;
    fill(field("address").element.querySelector(".help")!, addressHelp[d.address]);
    for (const f of [field("user"), field("ca"), secret, tls])
      showField(f, d.address !== "directory");
    showField(field("region"), d.address === "url" && d.kind !== "REGISTRY");
    showField(field("auth"), d.has_auth);
    for (const option of ["warehouse", "oauth-url", "oauth-scope"])
      showField(field(option), d.kind === "ICEBERG");
  };
  const load = (c: Connection): void => {
    stored = c;
    for (const o of options) fields.find((f) => f.name === o.name)?.load(valuesOf(c, o));
  };
  showKind();
  if (stored) load(stored);

  /** Throws, and shows the current settings, if the connection has changed since `before`. */
  const checkUnchanged = async (before: Connection): Promise<void> => {
    const current = (await listConnections(before.name))[0]!;
    if (current.updated_ms === before.updated_ms) return;
    load(current);
    const changed = options.filter(
      (o) =>
        fields.some((f) => f.name === o.name) &&
        JSON.stringify(valuesOf(before, o)) !== JSON.stringify(valuesOf(current, o)),
    );
    throw conflictError(
      "This connection",
      changed.map((o) => labelOf(o.name)),
    );
  };
  const save = async (): Promise<string> => {
    if (stored) await checkUnchanged(stored);
    const changes = changedOptions(fields);
    if (!stored) changes["kind"] = [kind.value];
    if (!tls.element.hidden && tls.control.value !== "") changes[tls.control.value] = [""];
    const { connection } = await call<{ connection: Connection }>("job_build", {
      kind: "connection",
      update: stored !== null,
      base: stored,
      options: changes,
    });
    const typed = secret.element.hidden ? "" : secret.control.value;
    if (!stored && connection.user !== "" && typed === "")
      throw new FieldError("secret", `Enter the secret of user ${connection.user}.`);
    try {
      await call("connection_change", {
        change: stored ? "UPDATE" : "CREATE",
        connection: { ...connection, name: stored?.name ?? name.control.value, secret: typed },
        version: stored?.updated_ms ?? 0,
      });
    } catch (e) {
      if (stored && e instanceof ApiError && e.code === "REFUSED") await checkUnchanged(stored);
      throw e;
    }
    return "#/connections";
  };
  const ordered = fields.flatMap((f) =>
    f.name === "user" ? [f, secret] : f.name === "ca" ? [tls, f] : [f],
  );
  return editorForm({
    session: where.session,
    body: h(
      "section.card.spaced",
      {},
      fieldGrid(
        !stored && name.element,
        labeled("Kind", kind, "Cannot be changed later"),
        elementsOf(ordered),
      ),
    ),
    action: stored ? "Save changes" : "Create connection",
    cancelHref: "#/connections",
    fields: () => ordered,
    creation: stored ? undefined : { name, request: (n) => connectionChange(n, "CREATE") },
    save,
  });
}

/** Returns the form for the connection `name`, or for a new one if the name is null. */
export function connectionForm(name: string | null, where: Where): Page {
  const { session } = where;
  const title = name === null ? "Create a connection" : `Edit connection ${name}`;
  return loadingPage(title, async (signal) => {
    const allowed = name === null || (await may(session, connectionChange(name, "UPDATE")))[0];
    if (session.read_only || !allowed) refuseForm(session, "edit this connection");
    const descriptors = await loadDescriptors(signal);
    const stored = name === null ? null : (await listConnections(name, signal))[0]!;
    if (stored && !descriptors.connection_kinds.some((d) => d.kind === stored.kind))
      throw new Error("This node does not support the connection's kind. Upgrade it.");
    return renderForm(where, descriptors, stored);
  });
}
