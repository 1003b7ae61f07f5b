// The Quotas page: what users and accounts use of their quotas and of shared pools.
import { type ApiError, call } from "../api";
import { type Child, fill, h, update } from "../dom";
import { bytes, number } from "../format";
import { type Page, poll } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, errorBanner, form, table, tag, caption, intro } from "../parts";

const ABOUT = "A quota limits the traffic, connections, shards or storage of a user or an account.";
const POOLS_HELP =
  "A pool is a limited resource, such as memory for requests, that Sluice divides among users " +
  "automatically. Refusals count the requests that found the pool, or their user's share, full.";
const FORM_HELP =
  "Leave a field empty to use the default quota, or enter 'unlimited' for no limit.";

const MIB = 2 ** 20;
const UNLIMITED = -1;
const kinds = [
  { key: "bytes_in", name: "Written/s", label: "Write (MiB/s)", unit: MIB },
  { key: "bytes_out", name: "Read/s", label: "Read (MiB/s)", unit: MIB },
  { key: "connections", name: "Connections", label: "Connections", unit: 1 },
  { key: "shards", name: "Shards", label: "Shards", unit: 1 },
  { key: "stored_bytes", name: "Stored", label: "Stored (MiB)", unit: MIB },
] as const;
const scopes = {
  USER: "User or role",
  ACCOUNT: "Whole account",
  USER_DEFAULT: "Default for users",
  ACCOUNT_DEFAULT: "Default for accounts",
};

type Kind = (typeof kinds)[number];
type Values = Partial<Record<Kind["key"], number>>;
interface Subject {
  account: string;
  user: string;
}
interface Row extends Subject, Values {
  scope: keyof typeof scopes;
  configured?: Values;
  effective?: Values;
  refusing_puts?: boolean;
  throttled?: boolean;
}
interface Pool {
  name: string;
  used: number;
  limit: number;
  refusals: number;
  holders: (Subject & { held: number })[];
}
interface Activity {
  users: (Subject & {
    node_bytes_in_per_s: number;
    node_bytes_out_per_s: number;
    node_connections: number;
    throttled: boolean;
  })[];
  pools: Pool[];
  missing_nodes: number[];
  truncated: boolean;
}

const keyOf = (s: Subject): string => `${s.account}/${s.user}`;

function mergeRows(quotas: Row[], activity: Activity): Row[] {
  const defaults = quotas.filter((q) => !q.account);
  const rows = new Map(quotas.filter((q) => q.account).map((q) => [keyOf(q), q]));
  for (const a of activity.users) {
    const scope = a.user ? "USER" : "ACCOUNT";
    rows.set(keyOf(a), {
      ...a,
      scope,
      effective: defaults.find((d) => d.scope === `${scope}_DEFAULT`)?.effective ?? {},
      ...rows.get(keyOf(a)),
      bytes_in: a.node_bytes_in_per_s,
      bytes_out: a.node_bytes_out_per_s,
      connections: a.node_connections,
    });
  }
  return [...defaults, ...[...rows.values()].sort((a, b) => keyOf(a).localeCompare(keyOf(b)))];
}

function amountCell(row: Row, kind: Kind): Child {
  const format = kind.unit === 1 ? number : bytes;
  const used = row[kind.key] ?? 0;
  const limit = Number(row.effective?.[kind.key] ?? 0);
  if (!row.account) return limit ? format(limit) : "";
  const text = limit ? `${format(used)} of ${format(limit)}` : format(used);
  return limit && used >= 0.9 * limit ? tag(text, "warn") : text;
}

const usageTable = (rows: Row[], edit: ((row: Row) => void) | false): HTMLElement =>
  table<Row>(
    [
      { name: "Account", cell: (r) => r.account },
      { name: "User", cell: (r) => r.user || h("b", {}, scopes[r.scope]) },
      ...kinds.map((k) => ({ name: k.name, number: true, cell: (r: Row) => amountCell(r, k) })),
      {
        name: "State",
        cell: (r) =>
          r.refusing_puts ? tag("writes refused", "bad") : r.throttled && tag("throttled", "warn"),
      },
      { name: "", cell: (r) => edit && h("button", { onclick: () => edit(r) }, "Edit") },
    ],
    rows,
    "There are no quotas, streams or active users.",
  );

const poolTable = (pools: Pool[]): HTMLElement =>
  table<Pool>(
    [
      { name: "Pool", cell: (p) => h("code", {}, p.name) },
      { name: "Used", number: true, cell: (p) => number(p.used) },
      { name: "Limit", number: true, cell: (p) => number(p.limit) },
      { name: "Refusals", number: true, cell: (p) => number(p.refusals) },
      {
        name: "Heaviest users",
        cell: (p) => p.holders.map((u) => h("div", {}, `${keyOf(u)}: ${number(u.held)}`)),
      },
    ],
    pools.filter((p) => p.used > 0 || p.refusals > 0),
    "No pool is in use.",
  );

/** Renders the form. It unsets only values that it has shown, so it never deletes one unseen. */
function editor(row: Row, isNew: boolean, done: () => void): HTMLElement {
  const errorView = errorBanner();
  const fixed = { disabled: !isNew };
  const scope = h(
    "select",
    { name: "scope", ...fixed },
    Object.entries(scopes).map(([value, text]) => h("option", { value }, text)),
  );
  scope.value = row.scope;
  const account = h("input", { name: "account", size: 12, value: row.account, ...fixed });
  const user = h("input", { name: "user", size: 14, value: row.user, ...fixed });
  const fields = kinds.map((kind) => {
    const n = row.configured?.[kind.key] ?? 0;
    const value = n === UNLIMITED ? "unlimited" : n ? `${+(n / kind.unit).toFixed(6)}` : "";
    const pattern = `unlimited|(?=.*[1-9])\\d{1,10}${kind.unit > 1 ? "(\\.\\d+)?" : ""}`;
    const title = "A number above 0, or unlimited";
    return { kind, value, input: h("input", { name: kind.key, size: 9, value, pattern, title }) };
  });
  const save = (): void => {
    const set: Values = {};
    const unset: string[] = [];
    for (const { kind, input } of fields.filter((f) => f.input.value !== f.value)) {
      if (input.value === "") unset.push(kind.key);
      else if (input.value === "unlimited") set[kind.key] = UNLIMITED;
      else set[kind.key] = Math.ceil(Number(input.value) * kind.unit);
    }
    const subject = { scope: scope.value, account: account.value, user: user.value };
    call("quota_change", { ...subject, set, unset }).then(done, (e: ApiError) => errorView.show(e));
  };
  return h(
    "section.card.spaced",
    {},
    h("h2", {}, isNew ? "Set a quota" : "Edit a quota"),
    errorView.element,
    form(
      "Save",
      save,
      h("label", {}, "For", scope),
      h("label", {}, "Account", account),
      h("label", {}, "User or role/NAME", user),
      fields.map((f) => h("label", {}, f.kind.label, f.input)),
      !isNew && h("button", { type: "button", onclick: done }, "Cancel"),
    ),
    caption(FORM_HELP),
  );
}

export function quotas(where: Where): Page {
  const errorView = errorBanner();
  const [usage, editing, pools] = [h("div"), h("div"), h("div")];
  const blank: Row = { scope: "USER", account: where.session.account, user: "" };
  const edit = (row: Row): void => {
    fill(editing, editor(row, row === blank, restart));
    if (row !== blank) editing.querySelector<HTMLElement>("input:enabled")?.focus();
  };
  const refresh = async (signal: AbortSignal): Promise<void> => {
    const [list, activity, [mayEdit]] = await Promise.all([
      call<{ quotas: Row[]; sizes_incomplete: boolean }>("quota_list", {}, signal),
      call<Activity>("activity", {}, signal),
      may(where.session, { request: "quota_change", message: {} }),
    ]);
    update(
      usage,
      usageTable(mergeRows(list.quotas, activity), mayEdit === true && edit),
      h(
        "p.quiet.caption",
        {},
        "Quotas on traffic and connections apply per node, so each row shows its busiest node.",
        !where.session.auth && " Neither is counted while authentication is off.",
        list.sizes_incomplete && " Some shards have not reported their size.",
        activity.truncated && " The least active users are omitted.",
        activity.missing_nodes.map((n) => ` Node ${n} did not reply.`),
      ),
    );
    update(pools, poolTable(activity.pools));
    if (mayEdit && !editing.firstChild) edit(blank);
  };
  let close = poll(5000, refresh, errorView.show);
  function restart(): void {
    close();
    edit(blank);
    close = poll(5000, refresh, errorView.show);
  }
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, "Quotas"), intro(ABOUT)),
      errorView.element,
      h("section.card.spaced", {}, h("h2", {}, "Users and accounts"), usage),
      editing,
      card("Shared pools", caption(POOLS_HELP), pools),
    ),
    close: () => close(),
  };
}
