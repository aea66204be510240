/** Builds a page with the tables and charts of a run: one file without scripts or requests. */

import { type Bar, drawBars, escapeHtml } from "./chart.ts";
import { type Cell, type GrowthPoint, isComparable, type Run } from "./result.ts";
import { formatNumber, formatSize, type Table, tablesOf } from "./tables.ts";

const style = `
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif; }
body { margin: 2rem auto; max-width: 72rem; padding: 0 1rem; }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
th, td { border-bottom: 1px solid #8884; padding: 0.2rem 0.8rem 0.2rem 0; text-align: left; vertical-align: top; }
.wide { overflow-x: auto; }
.charts { display: flex; flex-wrap: wrap; gap: 1.5rem; }
figure { margin: 0; max-width: 100%; }
figcaption { font-weight: 600; }
svg { height: auto; max-width: 100%; }
svg text { dominant-baseline: central; fill: currentColor; font-size: 13px; }
rect { fill: #8a94a6; }
rect.ours { fill: #e8730c; }`;

export function buildPage(run: Run): string {
  const versions = Object.entries(run.versions).map(([name, version]) => `${name} ${version}`);
  const results = Object.values(run.sections);
  const charts = [
    ...drawCells(results.flatMap(({ cells }) => cells ?? [])),
    ...drawGrowth(results.flatMap(({ growth }) => growth ?? [])),
  ];
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>durable-raft: benchmark of ${escapeHtml(run.date)}</title>
<style>${style}
</style>
<h1>durable-raft: benchmark</h1>
<p>${escapeHtml(run.date)}, ${escapeHtml(run.machine)}<br>${escapeHtml(versions.join(", "))}<br>
<code>${escapeHtml(run.command)}</code></p>
${tablesOf(run).map(drawTable).join("\n")}
<h2>Charts</h2>
<div class="charts">
${charts.join("\n")}
</div>
</html>
`;
}

function drawTable({ title, note = "", head, lines }: Table): string {
  const rowOf = (cells: readonly string[], tag: "th" | "td"): string =>
    `<tr>${cells.map((cell) => `<${tag}>${escapeHtml(cell)}</${tag}>`).join("")}</tr>`;
  return `<h2>${escapeHtml(title)}</h2>
<p>${escapeHtml(note)}</p>
<div class="wide"><table>
${[rowOf(head, "th"), ...lines.map((line) => rowOf(line, "td"))].join("\n")}
</table></div>`;
}

/** One chart for each load, with a bar for each contestant. */
function drawCells(cells: readonly Cell[]): string[] {
  return [...Map.groupBy(cells, ({ load }) => load)].map(([load, own]) => {
    const bars = own.map(({ contestant, figures: { perSecond } }) => ({
      label: contestant,
      value: perSecond,
      text: `${formatNumber(perSecond)}/s`,
      isOurs: contestant === "durable-raft",
    }));
    return drawBars(load, bars);
  });
}

/** For each of what can grow: the rates, as shares of the plain object's where these are comparable, and the memory. */
function drawGrowth(growth: readonly GrowthPoint[]): string[] {
  return [...Map.groupBy(growth, ({ dimension }) => dimension)].flatMap(([dimension, points]) => {
    const chart = (title: string, valueOf: (point: GrowthPoint) => number, unit = ""): string => {
      const bars = points.map((point): Bar => {
        const value = valueOf(point);
        return { label: formatSize(dimension, point.size), value, text: formatNumber(value) + unit, isOurs: true };
      });
      return drawBars(title, bars);
    };
    const rates = isComparable({ dimension })
      ? [
          chart("PUT, of the plain object's rate", ({ writes }) => writes.ofPlain),
          chart("GET, of the plain object's rate", ({ reads }) => reads.ofPlain),
        ]
      : [chart("PUT", ({ writes }) => writes.perSecond, "/s"), chart("GET", ({ reads }) => reads.perSecond, "/s")];
    return [...rates, chart("memory of workerd", ({ memoryBytes }) => memoryBytes / 1e6, " MB")];
  });
}
