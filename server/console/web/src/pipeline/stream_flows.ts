// The card on a stream's page that lists the jobs and applications that write and read the stream.
import type { Session } from "../api";
import { h, update } from "../dom";
import { number } from "../format";
import type { Page } from "../live";
import { errorBanner, table } from "../parts";
import type { Graph, Vertex } from "./graph";
import { type Health, healthColumns, healthOf } from "./health";
import { monitor } from "./monitor";

const POLL_MS = 5000;
const ROWS_MAX = 50;

interface Row {
  vertex: Vertex;
  access: string;
  health: Health;
}

export function streamFlows(session: Session, stream: string): Page {
  const id = `stream:${stream}`;
  const errorView = errorBanner();
  const body = h("div", {}, h("p.empty", {}, "Loading…"));
  const usersOf = (graph: Graph): Omit<Row, "health">[] => [
    ...(graph.get(id)?.inputs ?? []).map((e) => ({ vertex: e.from, access: `writes ${e.role}` })),
    ...(graph.get(id)?.outputs ?? []).map((e) => ({ vertex: e.to, access: "reads" })),
  ];
  const draw = (): void => {
    const graph = source.graph();
    if (graph === null) return;
    const users = usersOf(graph);
    const rows = users
      .slice(0, ROWS_MAX)
      .map((u) => ({ ...u, health: healthOf(u.vertex, source) }));
    const columns = healthColumns<Row>().toSpliced(2, 0, { name: "Access", cell: (r) => r.access });
    update(
      body,
      table(columns, rows, "No job or application that you can view uses this stream."),
      h(
        "p.quiet.note",
        {},
        users.length > ROWS_MAX && `Showing ${ROWS_MAX} of ${number(users.length)}. `,
        source.uninspected() > 0 &&
          `${number(source.uninspected())} applications are not checked. `,
        "This list has only jobs and applications. Other clients may also use the stream.",
      ),
    );
  };
  const source = monitor(session, {
    intervalMs: POLL_MS,
    shown: (graph) =>
      usersOf(graph)
        .slice(0, ROWS_MAX)
        .map((u) => u.vertex),
    backgroundMs: null,
    onChange: draw,
    onError: errorView.show,
  });
  const link = h(
    "a",
    { href: `#/pipeline?focus=${encodeURIComponent(id)}` },
    "Show in the pipeline",
  );
  return {
    element: h(
      "section.card.spaced",
      {},
      h("div.between.title", {}, h("h2", {}, "Writers and readers"), link),
      errorView.element,
      body,
    ),
    close: source.close,
  };
}
