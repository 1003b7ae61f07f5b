// A layered layout in which data flows from left to right. Pure.
//
// Each connected component is laid out in four steps: reverse the edges that close cycles, assign
// columns, order each column so that few edges cross, and move each vertex toward its neighbors.
import { componentsOf, type Edge, type Vertex } from "./graph";

export const BOX_HEIGHT = 78;
const BOX_WIDTH_MIN = 156;
const BOX_WIDTH_MAX = 220;
const COLUMN_GAP_MIN = 36;
const COLUMN_GAP_MAX = 80;
const ROW_GAP = 16;
const COMPONENT_GAP = 28;
const MARGIN = 6; // for the focus ring
const PORT_SPACING = 12;
const SWEEPS = 4;

export interface Point {
  x: number;
  y: number;
}
export interface Layout {
  width: number;
  height: number;
  boxWidth: number;
  /** The top left corner of each vertex, in reading order. */
  boxes: Map<Vertex, Point>;
  /** The points of each edge, from its source to its target. */
  routes: Map<Edge, Point[]>;
}

/** A vertex, or the point at which a long edge passes through a column. */
interface Slot {
  vertex: Vertex | null;
  column: number;
  /** The vertical center. */
  y: number;
  left: Slot[];
  right: Slot[];
}
/** An edge with its slots from left to right. */
interface Chain {
  edge: Edge;
  reversed: boolean;
  slots: Slot[];
}

const heightOf = (s: Slot): number => (s.vertex ? BOX_HEIGHT : 0);
const mean = (values: number[]): number => values.reduce((a, b) => a + b, 0) / values.length;

/** Returns the vertices in an order in which only the edges that close a cycle point backward. */
function sortTopologically(vertices: Vertex[], edges: Edge[]): Vertex[] {
  const unvisited = new Set(vertices);
  const finished: Vertex[] = [];
  const visit = (v: Vertex): void => {
    if (!unvisited.delete(v)) return;
    for (const e of v.outputs.toReversed()) visit(e.to);
    finished.push(v);
  };
  const targets = new Set(edges.map((e) => e.to));
  [...vertices.filter((v) => !targets.has(v)), ...vertices].forEach(visit);
  return finished.reverse();
}

function assignColumns(vertices: Vertex[]): { columns: Slot[][]; chains: Chain[] } {
  const members = new Set(vertices);
  const edges = vertices.flatMap((v) => v.outputs.filter((e) => members.has(e.to)));
  const order = sortTopologically(vertices, edges);
  const rank = new Map(order.map((v, i) => [v, i]));
  const arcs = edges.map((edge) => {
    const reversed = rank.get(edge.from)! > rank.get(edge.to)!;
    const [left, right] = reversed ? [edge.to, edge.from] : [edge.from, edge.to];
    return { edge, reversed, left, right };
  });
  const column = new Map<Vertex, number>();
  for (const v of order) {
    const before = arcs.filter((a) => a.right === v).map((a) => column.get(a.left)!);
    column.set(v, Math.max(-1, ...before) + 1);
  }
  // Move each source next to its first reader.
  for (const v of order.filter((x) => column.get(x) === 0)) {
    const after = arcs.filter((a) => a.left === v).map((a) => column.get(a.right)!);
    column.set(v, Math.min(...after) - 1);
  }

  const columns: Slot[][] = [];
  const addSlot = (vertex: Vertex | null, at: number): Slot => {
    const slot = { vertex, column: at, y: 0, left: [], right: [] };
    (columns[at] ??= []).push(slot);
    return slot;
  };
  const slotOf = new Map(order.map((v) => [v, addSlot(v, column.get(v)!)]));
  const chains = arcs.map(({ edge, reversed, left, right }) => {
    const slots = [slotOf.get(left)!];
    const end = slotOf.get(right)!;
    for (let at = slots[0]!.column + 1; at <= end.column; at++) {
      const slot = at === end.column ? end : addSlot(null, at);
      slots.at(-1)!.right.push(slot);
      slot.left.push(slots.at(-1)!);
      slots.push(slot);
    }
    return { edge, reversed, slots };
  });
  return { columns, chains };
}

/**
 * Sorts a column by the positions that its slots prefer, and moves them as close to those as
 * possible without overlap. Slots that collide form a run, which is centered on their mean.
 */
function arrange(column: Slot[], preferred: (s: Slot) => number): void {
  const wanted = new Map(column.map((s) => [s, preferred(s)]));
  column.sort((a, b) => wanted.get(a)! - wanted.get(b)!);
  const offsets: number[] = []; // of each slot if the column is packed tightly
  const runs: { sum: number; count: number }[] = [];
  column.forEach((s, i) => {
    const above = column[i - 1];
    offsets.push(above ? offsets[i - 1]! + (heightOf(above) + heightOf(s)) / 2 + ROW_GAP : 0);
    const run = { sum: wanted.get(s)! - offsets[i]!, count: 1 };
    for (let last; (last = runs.at(-1)) && last.sum / last.count > run.sum / run.count;) {
      run.sum += last.sum;
      run.count += last.count;
      runs.pop();
    }
    runs.push(run);
  });
  runs
    .flatMap((run) => new Array<number>(run.count).fill(run.sum / run.count))
    .forEach((shift, i) => (column[i]!.y = shift + offsets[i]!));
}

/** Sets the vertical positions of a component that starts at `top`. Returns where it ends. */
function assignRows(columns: Slot[][], top: number): number {
  const toward = (side: "left" | "right") => (s: Slot) =>
    s[side].length > 0 ? mean(s[side].map((n) => n.y)) : s.y;
  for (let sweep = 0; sweep < SWEEPS; sweep++) {
    for (const column of columns) arrange(column, toward("left"));
    for (const column of columns.toReversed()) arrange(column, toward("right"));
  }
  // Beside a tall column, move the others up, so that the sources are on the first screen.
  const tops = columns.map((c) => c[0]!.y - heightOf(c[0]!) / 2);
  const highest = Math.min(...tops);
  let bottom = top;
  columns.forEach((column, i) => {
    const lift = Math.max(0, tops[i]! - highest - 4 * BOX_HEIGHT);
    for (const s of column) {
      s.y = Math.round(s.y - highest - lift + top);
      bottom = Math.max(bottom, s.y + heightOf(s) / 2);
    }
  });
  return bottom;
}

/** Returns the height at which each chain meets the slot at one of its ends. */
function assignPorts(chains: Chain[], end: 0 | -1): Map<Chain, number> {
  const bySlot = new Map<Slot, Chain[]>();
  for (const c of chains)
    bySlot.set(c.slots.at(end)!, [...(bySlot.get(c.slots.at(end)!) ?? []), c]);
  const ports = new Map<Chain, number>();
  const nextY = (c: Chain): number => c.slots.at(end === 0 ? 1 : -2)!.y;
  for (const [slot, attached] of bySlot) {
    const spacing = Math.min(PORT_SPACING, (BOX_HEIGHT - 2 * PORT_SPACING) / attached.length);
    attached
      .sort((a, b) => nextY(a) - nextY(b))
      .forEach((c, i) => ports.set(c, slot.y + (i - (attached.length - 1) / 2) * spacing));
  }
  return ports;
}

const clamp = (n: number, min: number, max: number): number =>
  Math.floor(Math.max(min, Math.min(max, n)));

/** Lays out `vertices`, within the width `available` if the minimum box width permits. */
export function layOut(vertices: Set<Vertex>, available: number): Layout {
  const components = componentsOf(vertices);
  const pipelines = components.filter((c) => c.length > 1).map(assignColumns);
  const count = Math.max(2, ...pipelines.map((p) => p.columns.length));
  const inner = available - 2 * MARGIN;
  const boxWidth = clamp(
    (inner - (count - 1) * COLUMN_GAP_MIN) / count,
    BOX_WIDTH_MIN,
    BOX_WIDTH_MAX,
  );
  const gap = clamp((inner - count * boxWidth) / (count - 1), COLUMN_GAP_MIN, COLUMN_GAP_MAX);
  const xOf = (column: number): number => MARGIN + column * (boxWidth + gap);
  const boxes = new Map<Vertex, Point>();
  const routes = new Map<Edge, Point[]>();
  let top = MARGIN;
  for (const { columns, chains } of pipelines) {
    top = assignRows(columns, top) + COMPONENT_GAP;
    for (const s of columns.flat())
      if (s.vertex) boxes.set(s.vertex, { x: xOf(s.column), y: s.y - BOX_HEIGHT / 2 });
    const [starts, ends] = [assignPorts(chains, 0), assignPorts(chains, -1)];
    for (const c of chains) {
      const points = [
        { x: xOf(c.slots[0]!.column) + boxWidth, y: starts.get(c)! },
        ...c.slots
          .slice(1, -1)
          .flatMap((s) => [0, boxWidth].map((dx) => ({ x: xOf(s.column) + dx, y: s.y }))),
        { x: xOf(c.slots.at(-1)!.column), y: ends.get(c)! },
      ];
      routes.set(c.edge, c.reversed ? points.reverse() : points);
    }
  }
  // Unconnected vertices fill rows below the pipelines.
  const perRow = Math.max(1, Math.floor((inner + gap) / (boxWidth + gap)));
  components
    .filter((c) => c.length === 1)
    .forEach(([v], i) => {
      const y = top + Math.floor(i / perRow) * (BOX_HEIGHT + ROW_GAP);
      boxes.set(v!, { x: xOf(i % perRow), y });
    });
  const corners = [...boxes.values()];
  return {
    width: Math.max(0, ...corners.map((p) => p.x + boxWidth)) + MARGIN,
    height: Math.max(top - COMPONENT_GAP, ...corners.map((p) => p.y + BOX_HEIGHT)) + MARGIN,
    boxWidth,
    boxes,
    routes,
  };
}
