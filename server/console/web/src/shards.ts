// Diagrams of shards across the hash key range, and of their lineage. They are drawn at the actual
// pixel width instead of being scaled, so that labels stay readable on a phone.
import { h, svg } from "./dom";
import { percent, hashFraction, time } from "./format";
import type { ShardInfo, ShardLoad } from "./types";

const LABEL = 46; // width of the time labels on the left, in pixels
/** Returns the color for a load from 0 (cold) through 0.5 (warm) to 1 (hot). */
export function color(part: number): string {
  const [from, to, share] =
    part < 0.5 ? ["--cold", "--warm", part * 2] : ["--warm", "--hot", Math.min(1, part) * 2 - 1];
  return `color-mix(in oklab, var(${to}) ${Math.round(share * 100)}%, var(${from}))`;
}

export const heat = (load: ShardLoad | undefined): number =>
  Number(load?.heat?.load_permille ?? 0) / 1000;

interface Box {
  shard: ShardInfo;
  x: number;
  y: number;
  width: number;
  height: number;
}

/** Lays out shards as boxes. Of shards that fall on the same pixel, only the first is kept. */
function boxes(
  shards: ShardInfo[],
  width: number,
  from: number,
  y: (s: ShardInfo) => [number, number],
): Box[] {
  const taken = new Set<string>();
  const out: Box[] = [];
  for (const s of shards) {
    const a = from + hashFraction(s.hash_first) * (width - from);
    const b = from + Math.min(1, hashFraction(s.hash_last) + 2 ** -47) * (width - from);
    const [top, bottom] = y(s);
    const key = `${Math.floor(a)} ${Math.round(top)}`;
    if (b - a < 1 && taken.has(key)) continue;
    taken.add(key);
    out.push({
      shard: s,
      x: a,
      y: top,
      width: Math.max(1, b - a - 1.5),
      height: Math.max(2, bottom - top - 1.5),
    });
  }
  return out;
}

const label = (b: Box): SVGElement | false =>
  b.width > 9 * String(b.shard.shard).length + 4 &&
  b.height > 13 &&
  svg(
    "text",
    { x: b.x + b.width / 2, y: b.y + b.height / 2 + 4, "text-anchor": "middle" },
    b.shard.shard,
  );

/** Draws the open shards side by side: width shows the hash key range, color the load. */
export function rangeBar(shards: ShardInfo[], loads: ShardLoad[], width: number): Element {
  const by = new Map(loads.map((l) => [l.shard, l]));
  // Hottest first, so that they win a shared pixel.
  const open = shards
    .filter((s) => s.open)
    .sort((a, b) => heat(by.get(b.shard)) - heat(by.get(a.shard)));
  return svg(
    "svg",
    {
      width,
      height: 40,
      class: "range",
      role: "img",
      "aria-label": `${open.length} open shards across the hash key range`,
    },
    boxes(open, width, 0, () => [0, 40]).map((b) =>
      svg(
        "g",
        {},
        svg(
          "title",
          {},
          `shard ${b.shard.shard}: ${percent(heat(by.get(b.shard.shard)))} of its limit`,
          b.shard.leader ? `, led by node ${b.shard.leader}` : ", no leader",
        ),
        svg("rect", {
          x: b.x,
          y: b.y,
          width: b.width,
          height: b.height,
          rx: Math.min(4, b.width / 3),
          fill: b.shard.leader ? color(heat(by.get(b.shard.shard))) : "var(--bad)",
        }),
        label(b),
      ),
    ),
  );
}

/** Highlights the ancestors and descendants of the shard under the pointer. */
function highlightLineage(e: Event, all: Map<number, ShardInfo>): void {
  const root = e.currentTarget as SVGElement;
  const at = e.type === "pointerleave" ? null : (e.target as Element).closest("[data-shard]");
  const found = new Set<number>();
  const follow = (n: number, next: "parents" | "children"): void => {
    found.add(n);
    for (const m of all.get(n)?.[next] ?? []) if (all.has(m)) follow(m, next);
  };
  if (at) {
    follow(Number(at.getAttribute("data-shard")), "parents");
    follow(Number(at.getAttribute("data-shard")), "children");
  }
  for (const g of root.querySelectorAll("[data-shard]"))
    g.classList.toggle("far", at !== null && !found.has(Number(g.getAttribute("data-shard"))));
}

/**
 * Draws every known shard from its creation to its end. Time runs downward, one row per resharding
 * step. Row height grows with the logarithm of the duration, so that a burst of splits stays
 * visible.
 */
export function lineage(
  shards: ShardInfo[],
  loads: ShardLoad[],
  now: number,
  width: number,
): Element {
  const all = new Map(shards.map((s) => [s.shard, s]));
  const by = new Map(loads.map((l) => [l.shard, l]));
  const steps: number[] = []; // seconds since 1970
  const rows = new Map<number, number>();
  for (const s of [...shards].sort((a, b) => a.created_s - b.created_s || a.shard - b.shard)) {
    const near =
      steps.length > 0 && s.created_s <= steps.at(-1)! + 1 ? steps.length - 1 : steps.length;
    // Always below the parents, even within the same second.
    const row = Math.max(near, ...s.parents.map((p) => (rows.get(p) ?? -1) + 1));
    if (row === steps.length) steps.push(s.created_s);
    rows.set(s.shard, row);
  }
  const tall = steps.map((s, i) => 1 + Math.log10(Math.max(1, (steps[i + 1] ?? now / 1000) - s)));
  const sum = tall.reduce((a, b) => a + b, 0);
  const height = Math.min(420, 60 + 44 * steps.length);
  const tops = [0];
  for (const t of tall) tops.push(tops.at(-1)! + (t / sum) * height);
  const top = (s: ShardInfo): number => tops[rows.get(s.shard)!]!;
  const bottom = (s: ShardInfo): number => {
    const childShards = s.children.map((c) => all.get(c)).filter((c) => c !== undefined);
    if (childShards.length > 0) return Math.min(...childShards.map(top));
    return s.open || s.ended_ms === 0
      ? height
      : (tops[steps.findLastIndex((t) => t <= s.ended_ms / 1000) + 1] ?? height);
  };
  let last = -20;
  let today = time(now).slice(5, 10);
  return svg(
    "svg",
    {
      width,
      height: height + 4,
      class: "range",
      role: "img",
      "aria-label": "Shard splits and merges over time, with the newest shards at the bottom",
      onpointerover: (e: Event) => highlightLineage(e, all),
      onpointerleave: (e: Event) => highlightLineage(e, all),
    },
    steps.map((s, i) => {
      if (tops[i]! - last < 16) return false;
      last = tops[i]!;
      const day = time(s * 1000).slice(5, 10);
      const other = day !== today; // show each date only once
      today = day;
      return svg(
        "text",
        { x: 0, y: tops[i]! + 11, class: "when" },
        svg("title", {}, time(s * 1000)),
        other ? day : time(s * 1000).slice(11, 16),
      );
    }),
    boxes(shards, width, LABEL, (s) => [top(s), bottom(s)]).map((b) => {
      const s = b.shard;
      const from = s.parents.length > 0 ? ` from ${s.parents.join(" and ")}` : "";
      return svg(
        "g",
        { "data-shard": s.shard, class: s.open ? "" : "past" },
        svg(
          "title",
          {},
          `shard ${s.shard}, created ${time(s.created_s * 1000)}${from}`,
          !s.open && `, closed ${time(s.ended_ms)}`,
        ),
        svg("rect", {
          x: b.x,
          y: b.y,
          width: b.width,
          height: b.height,
          rx: Math.min(4, b.width / 3),
          fill: s.open ? color(heat(by.get(s.shard))) : "var(--past)",
        }),
        label(b),
      );
    }),
  );
}

export const legend = (): HTMLElement =>
  h(
    "p.legend.quiet",
    {},
    "Each box is a shard, as wide as its share of the partition keys. Write load: ",
    h("span", { style: `background: ${color(0)}` }),
    "\u00a0low, ",
    h("span", { style: `background: ${color(0.5)}` }),
    "\u00a050%, ",
    h("span", { style: `background: ${color(1)}` }),
    "\u00a0at limit.",
  );
