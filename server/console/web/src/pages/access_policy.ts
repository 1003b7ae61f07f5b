// The page of one policy: its document, its users, and an editor.
import { type ApiError, call } from "../api";
import { fill, h, update } from "../dom";
import { type Page, poll } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, form, errorBanner } from "../parts";

interface Policy {
  name: string;
  document: string;
  users: string[];
  endpoints: string[];
}

export const examplePolicy = {
  Version: "2012-10-17",
  Statement: [
    {
      Effect: "Allow",
      Action: ["kinesis:Get*", "kinesis:List*", "kinesis:Describe*"],
      Resource: "*",
    },
  ],
};
export const pretty = (document: string): string => JSON.stringify(JSON.parse(document), null, 2);

/** Renders the policy editor, for the existing policy `old` or else for a new one. */
export function policyForm(
  done: (name: string) => void,
  old?: { name: string; document: string },
): HTMLElement {
  const name = h("input", {
    name: "policy_name",
    required: true,
    size: 18,
    value: old?.name ?? "",
  });
  const text = h("textarea", { name: "document", required: true, rows: 14, spellcheck: false });
  text.value = old ? pretty(old.document) : JSON.stringify(examplePolicy, null, 2);
  const errorView = h("p.trouble", { role: "alert" });
  return h(
    "div",
    {},
    form(
      "Save",
      () => {
        fill(errorView);
        call("access_change", {
          kind: "POLICY_SET",
          policy: name.value,
          document: text.value,
          if_absent: !old,
        }).then(
          () => done(name.value),
          (e: ApiError) => fill(errorView, `${e.message} ${e.hint}`),
        );
      },
      old ? false : h("label", {}, "Name", name),
      h("label.full", {}, "Document", text),
    ),
    errorView,
  );
}

export function policy(where: Where, name: string): Page {
  const errorView = errorBanner();
  const body = h("div");
  const buttons = h("span");
  const edit = h("div");
  let actionsShown = false;
  const remove = (): void => {
    if (window.confirm(`Delete policy ${name}?`))
      void call("access_change", { kind: "POLICY_DELETE", policy: name }).then(() => {
        location.hash = "#/access";
      }, errorView.show);
  };
  const showActions = async (p: Policy): Promise<void> => {
    const [set, drop] = await may(
      where.session,
      ...["POLICY_SET", "POLICY_DELETE"].map((kind) => ({
        request: "access_change",
        message: { kind, policy: name, document: p.document },
      })),
    );
    if (drop) fill(buttons, h("button", { onclick: remove }, "Delete"));
    if (set) {
      const details = h(
        "details.card.spaced",
        {},
        h("summary", {}, "Edit policy"),
        policyForm(() => {
          details.open = false;
          restart();
        }, p),
      );
      fill(edit, details);
    }
  };
  let close = (): void => undefined;
  const restart = (): void => {
    close();
    close = poll(
      10000,
      async (signal) => {
        const p = (await call<{ policies: Policy[] }>("access_list", { policy: name }, signal))
          .policies[0];
        if (!p) {
          update(body, h("p.empty", {}, `Policy ${name} does not exist.`));
          return;
        }
        update(
          body,
          h("section.card.spaced", {}, h("h2", {}, "Document"), h("pre", {}, pretty(p.document))),
          card(
            "Attached to",
            h(
              "p",
              {},
              p.users.length > 0
                ? p.users.map((u, i) => [
                    i > 0 && ", ",
                    h("a", { href: `#/access/user/${encodeURIComponent(u)}` }, u),
                  ])
                : "No users.",
            ),
            p.endpoints.length > 0 && h("p", {}, `Private endpoints: ${p.endpoints.join(", ")}`),
          ),
        );
        if (!actionsShown) {
          actionsShown = true;
          await showActions(p);
        }
      },
      errorView.show,
    );
  };
  restart();
  return {
    element: h(
      "div",
      {},
      h("div.head", {}, h("h1", {}, name), h("span.quiet", {}, "policy"), h("span.grow"), buttons),
      errorView.element,
      edit,
      body,
    ),
    close: () => close(),
  };
}
