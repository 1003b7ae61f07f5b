// The Pipeline page: streams, jobs, consumer groups and destinations as a live graph or a table.
import { type Child, h, update } from "../dom";
import { number } from "../format";
import type { Page } from "../live";
import type { Where } from "../pages";
import { errorBanner, table, intro } from "../parts";
import { diagram } from "../pipeline/diagram";
import {
  type Edge,
  type Graph,
  lineageOf,
  nounOf,
  titleOf,
  truncate,
  type Vertex,
} from "../pipeline/graph";
import { hasProblem, type Health, healthColumns, healthOf, linkedName } from "../pipeline/health";
import { monitor } from "../pipeline/monitor";

const ABOUT =
  "Records flow from streams through jobs to their destinations. Select an item for its details.";

const POLL_MS = 3000;
const BACKGROUND_MS = 30000; // for the jobs that are not shown
const SHOWN_MAX = 100;
const LINKS_MAX = 5; // per table cell
const TYPING_MS = 400;

function flowTable(shown: Map<Vertex, Health>): HTMLElement {
  const links = (edges: Edge[], end: "from" | "to"): Child => [
    edges
      .slice(0, LINKS_MAX)
      .map((e) => h("div", {}, linkedName(e[end]), e.role !== "records" && ` (${e.role})`)),
    edges.length > LINKS_MAX && h("div.quiet", {}, `and ${edges.length - LINKS_MAX} more`),
  ];
  const rows = [...shown].map(([vertex, health]) => ({ vertex, health }));
  return table<(typeof rows)[number]>(
    [
      ...healthColumns(),
      { name: "From", cell: (r) => links(r.vertex.inputs, "from") },
      { name: "To", cell: (r) => links(r.vertex.outputs, "to") },
    ],
    rows,
    "",
  );
}

/** Lists the reasons that do not fit into the diagram's boxes. */
function problemList(shown: Map<Vertex, Health>): Child {
  const items = [...shown]
    .filter(([, health]) => health.reason !== "" && hasProblem(health))
    .map(([v, health]) => h("li", {}, `${nounOf(v)} `, linkedName(v), `: ${health.reason}`));
  return items.length > 0 && h("section.card", {}, h("h2", {}, "Problems"), h("ul", {}, items));
}

const legend = (): HTMLElement =>
  h(
    "p.quiet.note.edge-legend",
    {},
    [
      ["flowing", "records flowing"],
      ["idle", "idle"],
      ["blocked", "blocked"],
      ["failures", "path for failed records"],
    ].map(([style, text]) => h("span", {}, h(`i.${style}`), text)),
  );

export function pipeline(where: Where): Page {
  const errorView = errorBanner();
  const graphView = diagram();
  const graphPanel = h("div", {}, graphView.element, legend());
  const tableView = h("div");
  const problems = h("div");
  const status = h("p.quiet.note", { role: "status" }, "Loading…");
  let focus = where.query.get("focus");
  let typing = 0;

  const onControl = (): void => {
    // Keep the choices in the URL, so that it can be shared and the back button restores them.
    const query = new URLSearchParams();
    if (focus !== null) query.set("focus", focus);
    if (filter.value !== "") query.set("filter", filter.value);
    if (onlyProblems.checked) query.set("problems", "");
    query.set("view", view.value);
    history.replaceState(null, "", `#/pipeline?${query}`);
    draw();
    window.clearTimeout(typing);
    typing = window.setTimeout(source.refresh, TYPING_MS);
  };
  const filter = h("input", {
    name: "filter",
    type: "search",
    size: 20,
    placeholder: "Name or type",
    value: where.query.get("filter") ?? "",
    oninput: () => {
      focus = null;
      onControl();
    },
  });
  const onlyProblems = h("input", {
    name: "problems",
    type: "checkbox",
    checked: where.query.has("problems"),
    onchange: onControl,
  });
  const isPhone = matchMedia("(max-width: 760px)").matches; // as in style.css
  const initialView = where.query.get("view") ?? (isPhone ? "table" : "graph");
  const view = h(
    "select",
    { name: "view", onchange: onControl },
    h("option", { value: "graph" }, "Graph"),
    h("option", { value: "table", selected: initialView === "table" }, "Table"),
  );

  const select = (graph: Graph): { shown: Set<Vertex>; matching: number } => {
    const text = filter.value.trim().toLowerCase();
    const isProblem = (v: Vertex): boolean => hasProblem(healthOf(v, source));
    const seeds = [...graph.values()]
      .filter((v) => (focus === null ? titleOf(v).toLowerCase().includes(text) : v.id === focus))
      .filter((v) => !onlyProblems.checked || isProblem(v));
    const lineage = lineageOf(seeds);
    const wanted = new Set([...graph.values()].filter((v) => lineage.has(v)));
    const urgent = (v: Vertex): number => Number(healthOf(v, source).level === "bad");
    const first = [...wanted].filter(isProblem).sort((a, b) => urgent(b) - urgent(a));
    const searched = focus !== null || text !== "" ? seeds : [];
    return { shown: truncate(wanted, [...searched, ...first], SHOWN_MAX), matching: wanted.size };
  };
  const summarize = (total: number, matching: number, shown: number): Child => {
    if (total === 0)
      return ["Nothing to show yet. ", h("a", { href: "#/streams" }, "Create a stream")];
    if (shown < matching)
      return `Showing ${shown} of ${number(matching)} items. Use the filter to find the others.`;
    if (shown === total) return null;
    const all = h("a", { href: "#/pipeline" }, "Show all");
    if (shown > 0) return [`Showing ${shown} of ${number(total)} items. `, all];
    const unfiltered = focus === null && filter.value.trim() === "";
    return [unfiltered ? "No problems found. " : "Nothing matches the filter. ", all];
  };
  const draw = (): void => {
    const graph = source.graph();
    if (graph === null) return;
    const { shown, matching } = select(graph);
    const healths = new Map([...shown].map((v) => [v, healthOf(v, source)]));
    const asGraph = view.value === "graph" && shown.size > 0;
    const notice = source.groupsNotice();
    update(status, notice !== "" && `${notice} `, summarize(graph.size, matching, shown.size));
    graphPanel.hidden = !asGraph;
    graphView.show(asGraph ? healths : new Map());
    update(tableView, !asGraph && shown.size > 0 && flowTable(healths));
    update(problems, asGraph && problemList(healths));
  };
  const source = monitor(where.session, {
    intervalMs: POLL_MS,
    shown: (graph) => select(graph).shown,
    backgroundMs: BACKGROUND_MS,
    groups: true,
    onChange: draw,
    onError: errorView.show,
  });
  window.addEventListener("resize", draw);

  return {
    element: h(
      "div",
      {},
      h(
        "div.head",
        {},
        h("h1", {}, "Pipeline"),
        h("span.grow"),
        h("label.line", {}, "Filter", filter),
        h("label.line", {}, onlyProblems, "Problems only"),
        h("label.line", {}, "View", view),
        intro(ABOUT),
      ),
      errorView.element,
      h("section.card.spaced.pipeline", {}, status, graphPanel, tableView),
      problems,
    ),
    close(): void {
      window.clearTimeout(typing);
      window.removeEventListener("resize", draw);
      source.close();
    },
  };
}
