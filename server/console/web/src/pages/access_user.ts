// The page of one user, with their credentials, policies and ACLs.
import { type ApiError, call } from "../api";
import { fill, h, update } from "../dom";
import { time } from "../format";
import { allUsersAndPolicies } from "../lists";
import { type Page, poll } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, form, table, tag, errorBanner } from "../parts";
import { type Acl, aclCard, mechanismOf, type Password } from "./access_kafka";

export interface AccessKey {
  id: string;
  disabled: boolean;
  created_ms: number;
  secret?: string;
}
export interface User {
  name: string;
  disabled: boolean;
  created_ms: number;
  keys: AccessKey[];
  passwords: Password[];
  policies: string[];
}
interface Change {
  user: User;
  key?: AccessKey;
  jobs: string[];
  unlisted_jobs: number;
  created_keys: string[];
  unlisted_keys: number;
}
interface Description {
  users: User[];
  acls?: { acls: Acl[] };
  common_acls?: { acls: Acl[] };
}

const kinds = [
  "USER_ENABLE",
  "USER_DISABLE",
  "USER_DELETE",
  "KEY_CREATE",
  "KEY_ENABLE",
  "KEY_DISABLE",
  "KEY_DELETE",
  "PASSWORD_DELETE",
  "ATTACH",
  "DETACH",
] as const;
type Kind = (typeof kinds)[number];

const SUBJECT_NOTE = "This person signs in through a provider, and gets permissions from roles.";

const jobsCard = ({ jobs, unlisted_jobs }: Change): HTMLElement | false =>
  jobs.length + unlisted_jobs > 0 &&
  h(
    "section.card.spaced",
    {},
    h("h2", {}, "Jobs that this person created or last updated"),
    h("p", {}, "Those that run as a role or as another user continue."),
    jobs.map((job) => h("div", {}, h("code", {}, job))),
    unlisted_jobs > 0 && h("p.quiet", {}, `${unlisted_jobs} that you may not view`),
  );

const createdKeysCard = ({ created_keys, unlisted_keys }: Change): HTMLElement | false =>
  created_keys.length + unlisted_keys > 0 &&
  h(
    "section.card.spaced",
    {},
    h("h2", {}, "Access keys that this person created"),
    h("p", {}, "Those of other users remain valid until you disable them."),
    created_keys.map((key) => h("div", {}, h("code", {}, key))),
    unlisted_keys > 0 && h("p.quiet", {}, `${unlisted_keys} of users whom you may not view`),
  );

export function user(where: Where, name: string): Page {
  const isSubject = name.includes("#");
  const errorView = errorBanner();
  const title = h("span");
  const buttons = h("span");
  const keys = h("section.card");
  const policies = h("section.card");
  const [passwords, acls] = [h("div.cards"), h("div.cards")];
  const notice = h("div", { role: "status" });
  const addForms = h("div.cards");
  let allowed = new Set<Kind>();
  const change = async (kind: Kind, more: object = {}): Promise<Change | null> => {
    try {
      const done = await call<Change>("access_change", { kind, user: name, ...more });
      errorView.show(null);
      if (kind !== "USER_DELETE") draw(done.user);
      if (kind === "USER_DISABLE") fill(notice, [jobsCard(done), createdKeysCard(done)]);
      return done;
    } catch (e) {
      errorView.show(e as ApiError);
      return null;
    }
  };
  const button = (
    kind: Kind,
    text: string,
    of: string,
    more: object = {},
    question = "",
  ): HTMLElement | false =>
    allowed.has(kind) &&
    h(
      "button.small",
      {
        "aria-label": `${text} ${of}`,
        onclick: () => {
          if (question === "" || window.confirm(question)) void change(kind, more);
        },
      },
      text,
    );

  const passwordTable = (u: User): HTMLElement =>
    table<Password>(
      [
        { name: "Mechanism", cell: mechanismOf },
        { name: "Changed", cell: (p) => time(p.changed_ms) },
        {
          name: "",
          cell: (p) => {
            const what = `the ${mechanismOf(p)} password`;
            const password = { mechanism: p.mechanism };
            return button("PASSWORD_DELETE", "Delete", what, { password }, `Delete ${what}?`);
          },
        },
      ],
      u.passwords,
      "",
    );

  const draw = (u: User): void => {
    update(
      title,
      u.disabled ? tag("disabled", "warn") : tag("enabled", "good"),
      " ",
      h("span.quiet", {}, `user, created ${time(u.created_ms)}`),
    );
    update(
      buttons,
      allowed.has(u.disabled ? "USER_ENABLE" : "USER_DISABLE") &&
        h(
          "button",
          { onclick: () => void change(u.disabled ? "USER_ENABLE" : "USER_DISABLE") },
          u.disabled ? "Enable" : "Disable",
        ),
      " ",
      allowed.has("USER_DELETE") &&
        h(
          "button",
          {
            onclick: () => {
              if (window.confirm(`Delete user ${name} and their Kafka ACLs?`))
                void change("USER_DELETE").then((done) => {
                  if (done) location.hash = "#/access";
                });
            },
          },
          "Delete",
        ),
    );
    update(
      keys,
      h("h2", {}, "Access keys"),
      table(
        [
          {
            name: "Key",
            cell: (k: AccessKey) => [
              h("code", {}, k.id),
              k.disabled && [" ", tag("disabled", "warn")],
            ],
          },
          { name: "Created", cell: (k) => time(k.created_ms) },
          {
            name: "",
            cell: (k) => [
              k.disabled
                ? button("KEY_ENABLE", "Enable", k.id, { access_key: k.id })
                : button("KEY_DISABLE", "Disable", k.id, { access_key: k.id }),
              " ",
              button(
                "KEY_DELETE",
                "Delete",
                k.id,
                { access_key: k.id },
                `Delete access key ${k.id}?`,
              ),
            ],
          },
        ],
        u.keys,
        "No access keys. A user with a client certificate does not need one.",
      ),
    );
    update(passwords, u.passwords.length > 0 && card("Kafka passwords", passwordTable(u)));
    update(
      policies,
      h("h2", {}, "Policies"),
      table(
        [
          {
            name: "Policy",
            cell: (p: string) => h("a", { href: `#/access/policy/${encodeURIComponent(p)}` }, p),
          },
          { name: "", cell: (p) => button("DETACH", "Detach", p, { policy: p }) },
        ],
        u.policies,
        "No policies are attached.",
      ),
    );
  };

  const createKey = async (): Promise<void> => {
    const created = (await change("KEY_CREATE"))?.key;
    if (created) {
      fill(
        notice,
        h(
          "section.card.spaced",
          {},
          h("h2", {}, "New access key"),
          h("p", {}, "Copy the secret key now. It will not be shown again."),
          h(
            "pre",
            { tabindex: 0 },
            `AWS_ACCESS_KEY_ID=${created.id}\nAWS_SECRET_ACCESS_KEY=${created.secret ?? ""}`,
          ),
        ),
      );
    }
  };
  const showActions = async (): Promise<void> => {
    const yes = await may(
      where.session,
      ...kinds.map((kind) => ({ request: "access_change", message: { kind, user: name } })),
    );
    allowed = new Set(kinds.filter((_, i) => yes[i]));
    const policy = h("input", { name: "policy", required: true, size: 18, list: "policies" });
    const known = h("datalist", { id: "policies" });
    fill(
      addForms,
      allowed.has("KEY_CREATE") &&
        card(
          "Add an access key",
          form("Create access key", () => void createKey()),
        ),
      allowed.has("ATTACH") &&
        card(
          "Attach a policy",
          form(
            "Attach",
            () => void change("ATTACH", { policy: policy.value }),
            h("label", {}, "Policy", policy),
          ),
          known,
        ),
    );
    const { policies } = await allUsersAndPolicies<User, { name: string }>();
    fill(
      known,
      policies.map((p) => h("option", { value: p.name })),
    );
  };
  const ready = showActions().catch(errorView.show);
  const close = poll(
    5000,
    async (signal) => {
      await ready;
      const found = await call<Description>("access_list", { user: name }, signal);
      const bindings = [found.acls, found.common_acls].flatMap((list) => list?.acls ?? []);
      update(acls, bindings.length > 0 && aclCard(bindings));
      const u = found.users[0];
      if (u) draw(u);
      else update(keys, h("p.empty", {}, `User ${name} does not exist.`));
    },
    (e) => {
      if (e) errorView.show(e);
    },
  );
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, name), title, h("span.grow"), buttons),
      errorView.element,
      notice,
      isSubject
        ? h("p", {}, SUBJECT_NOTE)
        : [h("div.cards", {}, keys, policies), passwords, acls, addForms],
    ),
    close,
  };
}
