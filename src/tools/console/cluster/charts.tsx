/** Live charts of a group's load, latency and elections. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type UPlot from "uplot";
import { coloursOf } from "../colours.ts";
import type { Rates } from "./metrics.ts";

interface Line {
  readonly name: string;
  readonly values: readonly (number | null)[];
}

interface ChartOptions {
  readonly title: string;
  /** At most two. */
  readonly lines: readonly Line[];
  /** The unit that is shown after each figure in the caption. */
  readonly unit?: string;
  readonly times: readonly number[];
  readonly figureOf?: (values: Line["values"]) => string;
}

const height = 130;
const colours = ["accent", "second"] as const;

export function Charts({ rates }: { readonly rates: readonly Rates[] }): VNode | null {
  const times = rates.map(({ atMs }) => atMs / 1000);
  const line = (name: string, read: (one: Rates) => number | null): Line => ({ name, values: rates.map(read) });
  return (
    <div class="charts">
      <Chart
        title="Requests per second"
        lines={[line("Writes", ({ writes }) => writes), line("Reads", ({ reads }) => reads)]}
        times={times}
      />
      <Chart
        title="Mean latency"
        lines={[line("Writes", ({ writeMs }) => writeMs), line("Reads", ({ readMs }) => readMs)]}
        unit="ms"
        times={times}
      />
      <Chart
        title={`Since ${times[0] === undefined ? "this page was opened" : clockTime(times[0])}`}
        lines={[line("Elections", ({ elections }) => elections), line("Refused requests", ({ refusals }) => refusals)]}
        times={times}
        figureOf={(values) => String(values.reduce<number>((sum, value) => sum + (value ?? 0), 0))}
      />
    </div>
  );
}

function clockTime(seconds: number): string {
  return new Date(seconds * 1000).toLocaleTimeString(undefined, { timeStyle: "medium" });
}

function latest(values: Line["values"]): string {
  const value = values.at(-1) ?? null;
  return value === null ? "–" : value.toFixed(value >= 10 ? 0 : 1);
}

function Chart({ title, lines, unit, times, figureOf = latest }: ChartOptions): VNode | null {
  const container = useRef<HTMLDivElement>(null);
  const chart = useRef<UPlot | null>(null);
  const [library, setLibrary] = useState<{ readonly default: typeof UPlot } | null>(null);

  // uPlot is loaded on demand, because it is a fifth of the console's code and only this view uses it. If it fails to
  // load, the captions still have the figures.
  useEffect(() => void import("uplot").then(setLibrary, reportError), []);

  useEffect(() => {
    const element = container.current;
    if (element === null || library === null) return undefined;
    const { muted, line, wash, ...strokes } = coloursOf(element, ["muted", "line", "wash", ...colours]);
    const axis = {
      stroke: muted,
      grid: { stroke: line, width: 1 },
      ticks: { show: false },
      font: "11px system-ui, sans-serif",
    };
    const created = new library.default(
      {
        width: element.clientWidth,
        height,
        cursor: { show: false },
        legend: { show: false },
        scales: { y: { range: (_chart, _min, max) => [0, Math.max(1, max * 1.15)] } },
        axes: [
          { ...axis, space: 70, values: (_chart, seconds) => seconds.map(clockTime) },
          { ...axis, size: 42, space: 32 },
        ],
        series: [
          {},
          ...lines.map((_, at) => ({
            stroke: strokes[colours[at] ?? "accent"],
            width: 1.75,
            ...(at === 0 && { fill: wash }),
            points: { show: false },
          })),
        ],
      },
      [[], ...lines.map(() => [])],
      element,
    );
    chart.current = created;
    const resize = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height }));
    resize.observe(element);
    return () => {
      resize.disconnect();
      created.destroy();
    };
  }, [library]);

  useEffect(
    () => chart.current?.setData([[...times], ...lines.map(({ values }) => [...values])]),
    [library, times.at(-1)],
  );

  return (
    <figure class="chart">
      <figcaption>
        <h2>{title}</h2>
        {lines.map(({ name, values }, at) => (
          <span key={name} class={colours[at]}>
            {name} <strong>{figureOf(values)}</strong> {typeof values.at(-1) === "number" && unit}
          </span>
        ))}
      </figcaption>
      <div ref={container} class="plot" aria-hidden="true" />
    </figure>
  );
}
