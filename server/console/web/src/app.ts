// The application frame: sign-in, navigation, routing, and the alert for an unreachable node.
import { ApiError, type Session, session, signIn, signOut } from "./api";
import { cluster, consoleOf, subscribe, watch } from "./cluster";
import { fill, h, update } from "./dom";
import type { Page } from "./live";
import { type PageKind, pages, sections } from "./pages";
import { completeSignOn, providerButtons } from "./sign_on";

const root = document.getElementById("app")!;
let currentSession: Session;
let shown: Page | null = null;
let unwatch = (): void => undefined;

function signInPage(message = ""): void {
  unwatch();
  const errorText = h("p.trouble", { role: "alert" }, message);
  const key = h("input", { name: "access_key", autocomplete: "username", required: true });
  const secret = h("input", {
    name: "secret",
    type: "password",
    autocomplete: "current-password",
    required: true,
  });
  const form = h(
    "form.card.sign-in",
    {
      onsubmit: (e: SubmitEvent) => {
        e.preventDefault();
        signIn(key.value.trim(), secret.value.trim()).then(frame, (error: ApiError) =>
          fill(errorText, error.message),
        );
      },
    },
    h("h1.brand", {}, h("img", { src: "/icon.svg", alt: "" }), "Sluice"),
    h("label", {}, "Access key", key),
    h("label", {}, "Secret key", secret),
    errorText,
    h("button.main", { type: "submit" }, "Sign in"),
    h(
      "p.quiet",
      {},
      "The first node has logged which file contains the initial administrator key. With the Debian package, it is ",
      h("code", {}, "/etc/sluice/secrets/administrator"),
      ".",
    ),
  );
  document.title = "Sign in: Sluice";
  fill(root, h("main", {}, form));
  key.focus();
  providerButtons((error) => fill(errorText, error.message)).then(
    (buttons) => {
      if (buttons.length === 0) return;
      form.querySelector("button")?.classList.remove("main");
      form.firstElementChild?.after(...buttons, errorText, h("p.quiet", {}, "Or use a key:"));
    },
    () => undefined, // access keys work without the list
  );
}

/** Parses the URL fragment, such as "#/streams/orders?tab=records". */
function route(): { path: string[]; query: URLSearchParams } {
  const [path = "", query = ""] = location.hash.replace(/^#\/?/, "").split("?");
  return {
    path: path.split("/").filter(Boolean).map(decodeURIComponent),
    query: new URLSearchParams(query),
  };
}

/** Returns the banner for an unreachable node or a stale cluster status, or null. */
function connectionAlert(): HTMLElement | null {
  if (!cluster.lost)
    return cluster.error
      ? h(
          "div.verdict.warn",
          {},
          h("b", {}, "The cluster status is out of date"),
          h("span", {}, cluster.error),
        )
      : null;
  const others = (cluster.status?.nodes ?? [])
    .filter((n) => n.id !== currentSession.node && n.state !== "DEAD")
    .map((n) => ({ n, at: consoleOf(n) }));
  const links = others
    .filter((o) => o.at !== null)
    .map((o) => h("a", { href: o.at }, `node ${o.n.id}`));
  return h(
    "div.verdict.bad",
    {},
    h("b", {}, `Node ${currentSession.node}, which serves this page, is not responding`),
    h(
      "span",
      {},
      "The data shown is out of date. ",
      links.length > 0
        ? ["Open the console on ", links.map((l, i) => [i > 0 && " or ", l]), "."]
        : "Open the console on another node.",
    ),
  );
}

function frame(s: Session): void {
  currentSession = s;
  const allowed = pages.filter((p) => p.action === null || currentSession.may[p.action]);
  const nav = h("nav", { "aria-label": "Pages" });
  const alarm = h("div", { role: "alert" });
  const main = h("main", { id: "main", tabindex: "-1" });
  let page: PageKind | undefined;
  const menu = (): void => {
    const down = (cluster.status?.nodes ?? []).filter((n) => n.state === "DEAD").length;
    const link = (p: PageKind): HTMLElement =>
      h(
        "a",
        { href: `#/${p.path}`, "aria-current": p === page ? "page" : null },
        p.name,
        p.path === "" && down > 0 && h("span.tag.bad", {}, `${down} down`),
      );
    update(
      nav,
      Object.entries(sections).map(([name, entries]) => {
        const links = entries.filter((p) => allowed.includes(p)).map(link);
        const title = h("div.section", { "aria-hidden": "true" }, name);
        return links.length > 0 && h("div", { role: "group", "aria-label": name }, title, links);
      }),
    );
    update(alarm, connectionAlert());
  };
  /** Scrolls the menu to the current page's entry, which may be off screen on a phone. */
  const reveal = (): void => {
    const here = nav.querySelector<HTMLElement>("[aria-current]");
    if (here)
      nav.scrollLeft = here.offsetLeft - nav.offsetLeft - (nav.clientWidth - here.offsetWidth) / 2;
  };
  const show = (): void => {
    const { path, query } = route();
    const wanted = pages.find((p) => p.path === (path[0] ?? ""));
    const refused = wanted !== undefined && wanted.path !== "" && !allowed.includes(wanted);
    page = refused ? undefined : (allowed.find((p) => p === wanted) ?? allowed[0]);
    shown?.close();
    shown = null;
    menu();
    if (page === undefined) {
      fill(
        main,
        alarm,
        h(
          "p.empty",
          {},
          `${currentSession.user} cannot view this page, which requires the permission `,
          h("code", {}, wanted?.action),
          ". An administrator can grant it with 'sluice policy attach'.",
        ),
      );
      return;
    }
    reveal();
    shown = page.open({ path: path.slice(1), query, session: currentSession });
    document.title = `${[...path.slice(1), page.name].join(" – ")}: Sluice`;
    fill(main, alarm, shown.element);
  };
  fill(
    root,
    h(
      "a.skip",
      {
        href: "#main",
        onclick: (e: MouseEvent) => {
          e.preventDefault();
          main.focus();
        },
      },
      "Skip to content",
    ),
    h(
      "div.frame",
      {},
      h(
        "header.side",
        {},
        h("a.brand", { href: "#/" }, h("img", { src: "/icon.svg", alt: "" }), "Sluice"),
        nav,
        h(
          "div.who",
          {},
          currentSession.auth
            ? [
                currentSession.session && h("div", {}, currentSession.session),
                currentSession.user || "signed in",
                !currentSession.certificate && [
                  " · ",
                  h("a", { href: "#/", onclick: handleSignOut }, "Sign out"),
                ],
              ]
            : "authentication is off",
          currentSession.read_only && h("div", {}, "read-only"),
          h("div", {}, `node ${currentSession.node} · ${currentSession.version}`),
        ),
      ),
      main,
    ),
  );
  window.onhashchange = () => {
    show();
    window.scrollTo(0, 0);
  };
  show();
  window.onresize = reveal;
  unwatch();
  const stops = [watch(currentSession), subscribe(menu)];
  unwatch = () => stops.forEach((stop) => stop());
}

function handleSignOut(e: MouseEvent): void {
  e.preventDefault();
  shown?.close();
  shown = null;
  void signOut().finally(signInPage);
}

/** Shows the sign-in page when a request was refused because the session has expired. */
window.addEventListener("signed-out", () => {
  shown?.close();
  shown = null;
  signInPage("Your session has ended. Sign in again.");
});

const redirected = location.pathname.startsWith("/callback/");
(redirected ? completeSignOn(root) : session()).then(frame, (e: ApiError) => {
  if (redirected) {
    signInPage(e.message);
  } else if (e.status === 401) {
    signInPage();
  } else {
    fill(
      root,
      h(
        "main",
        {},
        h("h1", {}, "Sluice"),
        h("p.trouble", { role: "alert" }, `${e.message}. ${e.hint}`),
        h("button", { onclick: () => location.reload() }, "Retry"),
      ),
    );
  }
});
