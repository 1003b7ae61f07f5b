// The Access page: users, roles, providers, policies and encryption keys.
import { type ApiError, call } from "../api";
import { fill, h, update } from "../dom";
import { plural, time } from "../format";
import { allRoles, allUsersAndPolicies } from "../lists";
import { type Page, poll } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, form, table, tag, errorBanner, intro } from "../parts";
import { allowedOperations, iamPage } from "./access_iam";
import { mechanismOf } from "./access_kafka";
import { policy, policyForm } from "./access_policy";
import { createProviderForm, providerArns, providerKind, providerTable } from "./access_provider";
import { createRoleForm, type Role, roleKind, roleTable } from "./access_role";
import { type User, user } from "./access_user";

const ABOUT =
  "Users sign in with a key or certificate, and roles give temporary access to people and jobs. " +
  "The policies attached to a user or role decide what it may do.";

interface Policy {
  name: string;
}
interface Key {
  id: string;
  status: string;
  own: boolean;
  created_ms: number;
  rotate_days: number;
  versions: unknown[];
  aliases: string[];
  description: string;
}

/** Updates the lists of roles and providers, and adds their forms once. */
async function showIam(where: Where, lists: Element, forms: Element, signal: AbortSignal) {
  const allowed = await allowedOperations(where.session, { role: "x", provider: "x" }, [
    "ListRoles",
    "CreateRole",
    "ListOpenIDConnectProviders",
    "CreateOpenIDConnectProvider",
  ]);
  const roles = allowed.has("ListRoles") && (await allRoles<Role>(signal));
  const providers = allowed.has("ListOpenIDConnectProviders") && (await providerArns(signal));
  update(
    lists,
    roles && card("Roles", roleTable(roles)),
    providers && card("Identity providers", providerTable(providers)),
  );
  if (!forms.hasChildNodes())
    fill(
      forms,
      allowed.has("CreateRole") && createRoleForm(providers || []),
      allowed.has("CreateOpenIDConnectProvider") && createProviderForm(),
    );
}

export function access(where: Where): Page {
  if (where.path[0] === "policy" && where.path[1] !== undefined)
    return policy(where, where.path[1]);
  if (where.path[0] === "user" && where.path[1] !== undefined) return user(where, where.path[1]);
  const type = [roleKind, providerKind].find((t) => t.kind === where.path[0]);
  if (type && where.path[1] !== undefined) return iamPage(where.session, where.path[1], type);
  const errorView = errorBanner();
  const [iamLists, iamForms] = [h("div.cards"), h("div")];
  const users = h("section.card.spaced");
  const policies = h("section.card");
  const keys = h("section.card");
  const createForms = h("div");
  const name = h("input", { name: "user", required: true, maxlength: 64, size: 20 });
  const createUser = (): void =>
    void call("access_change", { kind: "USER_CREATE", user: name.value }).then(() => {
      location.hash = `#/access/user/${encodeURIComponent(name.value)}`;
    }, errorView.show);
  void may(
    where.session,
    { request: "access_change", message: { kind: "USER_CREATE", user: "x" } },
    { request: "access_change", message: { kind: "POLICY_SET", policy: "x" } },
  ).then(
    ([a, b]) =>
      fill(
        createForms,
        a &&
          h(
            "details.card.spaced",
            {},
            h("summary", {}, "Create user"),
            form("Create", createUser, h("label", {}, "Name", name)),
          ),
        b &&
          h(
            "details.card.spaced",
            {},
            h("summary", {}, "Create policy"),
            policyForm((p) => {
              location.hash = `#/access/policy/${encodeURIComponent(p)}`;
            }),
          ),
      ),
    (e: ApiError) => errorView.show(e),
  );
  const link = (p: string): HTMLElement =>
    h("a", { href: `#/access/policy/${encodeURIComponent(p)}` }, p);
  const close = poll(
    10000,
    async (signal) => {
      const listed = await allUsersAndPolicies<User, Policy>(signal);
      update(
        users,
        h("h2", {}, "Users"),
        table(
          [
            {
              name: "User",
              cell: (u: User) => [
                h("a", { href: `#/access/user/${encodeURIComponent(u.name)}` }, u.name),
                u.disabled && [" ", tag("disabled", "warn")],
              ],
            },
            {
              name: "Credentials",
              cell: (u: User) => [
                u.keys.map((k) =>
                  h("div", {}, h("code", {}, k.id), k.disabled && [" ", tag("disabled", "warn")]),
                ),
                u.passwords.map((p) => h("div", {}, `${mechanismOf(p)} password`)),
              ],
            },
            { name: "Policies", cell: (u: User) => u.policies.map((p) => h("div", {}, link(p))) },
            { name: "Created", cell: (u: User) => time(u.created_ms) },
          ],
          listed.users,
          "No users. Authentication is off.",
        ),
      );
      update(
        policies,
        h("h2", {}, "Policies"),
        table(
          [{ name: "Policy", cell: (p: Policy) => link(p.name) }],
          listed.policies,
          "No policies.",
        ),
      );
      await showIam(where, iamLists, iamForms, signal);
      if (!where.session.may["kms:ListKeys"]) return;
      const found = await call<{ keys: Key[]; trouble: string }>("key_list", {}, signal);
      update(
        keys,
        h("h2", {}, "Encryption keys"),
        found.trouble !== "" && h("p.trouble", {}, found.trouble),
        table(
          [
            {
              name: "Key",
              cell: (k: Key) => [
                k.own ? "cluster key" : k.aliases.join(", ") || h("code", {}, k.id),
                k.description && h("div.quiet", {}, k.description),
              ],
            },
            {
              name: "State",
              cell: (k: Key) =>
                tag(
                  k.status.toLowerCase().replaceAll("_", " "),
                  k.status === "ENABLED" ? "good" : "warn",
                ),
            },
            {
              name: "Versions",
              cell: (k: Key) => [
                k.versions.length,
                k.rotate_days > 0 &&
                  h("div.quiet", {}, `rotated every ${plural(k.rotate_days, "day")}`),
              ],
            },
          ],
          found.keys,
          "No keys. Records are stored unencrypted.",
        ),
      );
    },
    errorView.show,
  );
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, "Access"), intro(ABOUT)),
      errorView.element,
      createForms,
      iamForms,
      users,
      iamLists,
      h("div.cards", {}, policies, keys),
    ),
    close,
  };
}
