// OpenID Connect providers: their list, their form, and the page of one.
import { type Child, h } from "../dom";
import { time } from "../format";
import { card, table } from "../parts";
import { callbackPath, nameOf } from "../sign_on";
import { editor, iam, type IamKind, type IamObject, route, textArea } from "./access_iam";

interface Provider {
  arn: string;
  url: string;
  created_ms: number;
  client_ids: string[];
  sign_in_client: string;
  has_secret: boolean;
  scopes: string;
  ca: string;
  jwks: string;
}
type Reply = { providers: Provider[] };

const DEFAULT_SCOPES = "openid email profile";

export const providerArns = async (signal?: AbortSignal): Promise<string[]> =>
  (await iam<Reply>("ListOpenIDConnectProviders", {}, signal)).providers.map((p) => p.arn);

export const providerTable = (arns: string[]): HTMLElement =>
  table(
    [{ name: "Provider", cell: (name) => h("a", { href: route("provider", name) }, name) }],
    arns.map(nameOf),
    "No providers.",
  );

/** Returns the fields of a form, and a function that returns what the user has changed. */
function providerFields(old?: Provider): [Child, () => object] {
  const ids = textArea("client_ids", old?.client_ids.join("\n") ?? "", 2);
  ids.required = old?.client_ids.length !== 0;
  const client = h("input", { name: "sign_in_client", value: old?.sign_in_client });
  const secret = h("input", {
    name: "client_secret",
    type: "password",
    autocomplete: "new-password",
    placeholder: old?.has_secret && "unchanged",
  });
  const noSecret = h("input", { type: "checkbox" });
  const scopes = h("input", { name: "scopes", value: old?.scopes, placeholder: DEFAULT_SCOPES });
  const [ca, keys] = [textArea("ca", old?.ca ?? "", 3), textArea("jwks", old?.jwks ?? "", 3)];
  const inputs = [client, secret, scopes, ca, keys];
  const initial = new Map([ids, ...inputs].map((e) => [e, e.value.trim()]));
  const isChanged = (e: HTMLInputElement | HTMLTextAreaElement): boolean =>
    e.value.trim() !== initial.get(e) || (e === secret && noSecret.checked);
  const fields = [
    h("label.full", {}, "Client ids, one per line", ids),
    h("label", {}, "Sign-in client", client),
    h("label", {}, "Client secret", secret),
    old?.has_secret && h("label.line", {}, noSecret, "Remove the stored secret"),
    h("label", {}, "Scopes", scopes),
    h("label.full", {}, "CA certificates (optional)", ca),
    h("label.full", {}, "Static JSON Web Key Set (optional)", keys),
  ];
  const changes = (): object => ({
    client_ids: isChanged(ids) ? ids.value.trim().split(/\s*\n\s*/) : [],
    settings: inputs.filter(isChanged).map((e) => ({ key: e.name, value: e.value.trim() })),
  });
  return [fields, changes];
}

export function createProviderForm(): HTMLElement {
  const url = h("input", { name: "issuer", type: "url", required: true });
  const [fields, changes] = providerFields();
  const create = async (): Promise<void> => {
    const message = { provider: url.value, ...changes() };
    const { providers } = await iam<Reply>("CreateOpenIDConnectProvider", message);
    location.hash = route("provider", nameOf(providers[0]!.arn));
  };
  return editor("Create provider", create, h("label.full", {}, "Issuer URL", url), fields);
}

function describeSignIn(p: Provider): Child {
  if (p.sign_in_client === "")
    return h("p.empty", {}, "To let people sign in, set a sign-in client.");
  const uris = [location.origin, "http://127.0.0.1"].map((o) => o + callbackPath(p.arn));
  return [
    h("p", {}, `Client: ${p.sign_in_client}`, p.has_secret && ", with a secret"),
    h("p", {}, `Scopes: ${p.scopes || DEFAULT_SCOPES}`),
    h("p", {}, "Redirect URIs of this console and of the CLI:"),
    h("pre", {}, uris.join("\n")),
  ];
}

async function render(o: IamObject): Promise<Child> {
  const p = (await o.read<Reply>("GetOpenIDConnectProvider")).providers[0]!;
  const [fields, changes] = providerFields(p);
  const tokens = card(
    "Tokens",
    h("pre", {}, p.arn),
    h("p", {}, `Issuer: ${p.url}`),
    h("p", {}, `Client ids: ${p.client_ids.join(", ")}`),
    h("p", {}, "Keys: ", p.jwks ? "static" : ["from the issuer", p.ca && ", with a private CA"]),
    h("p", {}, `Created: ${time(p.created_ms)}`),
  );
  return [
    h("div.cards", {}, tokens, card("Sign-in", describeSignIn(p))),
    o.allowed.has("UpdateOpenIDConnectProvider") &&
      editor("Edit provider", () => o.change("UpdateOpenIDConnectProvider", changes()), fields),
  ];
}

export const providerKind: IamKind = {
  kind: "provider",
  operations: ["UpdateOpenIDConnectProvider"],
  deletion: {
    operation: "DeleteOpenIDConnectProvider",
    effect: "Its tokens can no longer start sessions.",
  },
  render,
};
