// Time series charts in the colors of the page's theme.
import uPlot from "uplot";
import { fill, h } from "./dom";
import { time } from "./format";

export interface Line {
  name: string;
  /** Name of a color variable in style.css. */
  color: string;
  values: (number | null)[];
}
export interface Chart {
  element: HTMLElement;
  /** Draws the lines. `times` has the Unix time, in seconds, of each of their values. */
  show(times: number[], lines: Line[]): void;
  close(): void;
}

const HEIGHT = 170;
const DAY_S = 86400;
const powers = Array.from({ length: 50 }, (_, i) => 2 ** i);

/** Creates a chart. With `binary`, the y axis has ticks at round numbers of KiB and MiB. */
export function chart(title: string, text: (n: number) => string, binary = false): Chart {
  const container = h("div.plot");
  const summary = h("p.quiet");
  const probe = h("span", { hidden: true });
  const element = h("section.card", {}, h("h2", {}, title), container, summary, probe);
  const dark = window.matchMedia("(prefers-color-scheme: dark)");
  let plot: uPlot | null = null;
  let shown: { times: number[]; lines: Line[] } | null = null;

  const color = (name: string): string => {
    probe.style.color = `var(${name})`;
    return getComputedStyle(probe).color;
  };
  const draw = (): void => {
    plot?.destroy();
    plot = null;
    if (shown === null || container.clientWidth === 0) return;
    const axis = {
      stroke: color("--quiet"),
      grid: { stroke: color("--line"), width: 1 },
      ticks: { show: false },
      font: "12px system-ui, sans-serif",
    };
    plot = new uPlot(
      {
        width: container.clientWidth,
        height: HEIGHT,
        tzDate: (s) => uPlot.tzDate(new Date(s * 1000), "Etc/UTC"),
        cursor: { y: false, points: { size: 6 } },
        scales: { y: { range: (_, __, most) => [0, Math.max(most * 1.1, 1)] } },
        axes: [
          {
            ...axis,
            size: 28,
            values: (_, ticks, __, ___, step) =>
              ticks.map((s) =>
                step >= DAY_S || s % DAY_S === 0
                  ? time(s * 1000).slice(5, 10)
                  : time(s * 1000).slice(11, 16),
              ),
          },
          {
            ...axis,
            size: 70,
            space: 26,
            values: (_, ticks) => ticks.map(text),
            ...(binary ? { incrs: powers } : {}),
          },
        ],
        series: [
          { value: "{YYYY}-{MM}-{DD} {HH}:{mm}", label: "UTC" },
          ...shown.lines.map((l) => {
            const stroke = color(l.color);
            return {
              label: l.name,
              stroke,
              width: 2,
              fill: stroke.replace("rgb(", "rgba(").replace(")", ", 0.1)"),
              points: { show: false },
              value: (_: uPlot, v: number | null) => (v === null ? "–" : text(v)),
            };
          }),
        ],
      },
      [shown.times, ...shown.lines.map((l) => l.values)],
      container,
    );
  };
  const resized = new ResizeObserver(() => {
    if (plot === null) draw();
    else if (plot.width !== container.clientWidth && container.clientWidth > 0)
      plot.setSize({ width: container.clientWidth, height: HEIGHT });
  });
  resized.observe(container);
  dark.addEventListener("change", draw);

  return {
    element,
    show(times, lines): void {
      const same = plot !== null && shown?.lines.length === lines.length;
      shown = { times, lines };
      if (same) plot!.setData([times, ...lines.map((l) => l.values)]);
      else draw();
      // A text summary, for screen readers and for exact values.
      const nothing = lines.every((l) => l.values.every((v) => !v));
      fill(
        summary,
        nothing
          ? "No activity in this period. Metrics are updated once a minute."
          : lines
              .map((l) => `${l.name}: peak ${text(Math.max(0, ...l.values.map((v) => v ?? 0)))}`)
              .join(" · "),
      );
    },
    close(): void {
      resized.disconnect();
      dark.removeEventListener("change", draw);
      plot?.destroy();
    },
  };
}
