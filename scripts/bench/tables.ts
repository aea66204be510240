/** Builds the tables of a run, for the terminal and for docs/internals/benchmarks.md. */

import { type Cell, type Comparison, ratioOf, type Run } from "./result.ts";
import type { Figures } from "./statistics.ts";

export interface Table {
  readonly head: readonly string[];
  readonly lines: readonly (readonly string[])[];
}

export function tablesOf({ sections }: Pick<Run, "sections">): Table[] {
  const results = Object.values(sections);
  const comparisons = results.flatMap((result) => result.comparisons ?? []);
  const cells = results.flatMap((result) => result.cells ?? []);
  return [comparisonTable(comparisons), cellTable(cells)].filter(({ lines }) => lines.length > 0);
}

/** In Markdown, with columns of equal width. */
export function formatTable({ head, lines }: Table): string {
  const widths = head.map((title, at) =>
    Math.max(3, ...[title, ...lines.map((line) => line[at] ?? "")].map((text) => text.length)),
  );
  const format = (line: readonly string[]): string =>
    `| ${widths.map((width, at) => (line[at] ?? "").padEnd(width)).join(" | ")} |`;
  return [format(head), format(widths.map((width) => "-".repeat(width))), ...lines.map(format)].join("\n");
}

function comparisonTable(comparisons: readonly Comparison[]): Table {
  return {
    head: ["measured", "durable-raft", "compared with", "ratio"],
    lines: comparisons.map((comparison) => {
      const { name, value, unit, base } = comparison;
      const ratio = ratioOf(comparison);
      const compared = base === undefined ? "" : `${formatNumber(base.value)} ${unit}, ${base.name}`;
      return [name, `${formatNumber(value)} ${unit}`, compared, ratio === null ? "" : ratio.toFixed(2)];
    }),
  };
}

function cellTable(cells: readonly Cell[]): Table {
  return {
    head: ["load", "of", "a second", "median", "p99", "not served"],
    lines: cells.map(({ load, contestant, figures }, at) => [
      cells[at - 1]?.load === load ? "" : load,
      contestant,
      formatNumber(figures.perSecond),
      `${formatNumber(figures.medianMs)} ms`,
      `${formatNumber(figures.p99Ms)} ms`,
      describeOthers(figures),
    ]),
  };
}

/** Describes the requests that were not served. Empty if all were. */
function describeOthers({ refusedPerSecond, refusedP99Ms, failures }: Figures): string {
  const refused = `${formatNumber(refusedPerSecond)} a second refused, p99 ${formatNumber(refusedP99Ms)} ms`;
  return [...(refusedPerSecond > 0 ? [refused] : []), ...(failures > 0 ? [`${failures} failed`] : [])].join("; ");
}

/** Three digits, or a whole number. */
export function formatNumber(value: number): string {
  return value.toLocaleString("en", { maximumSignificantDigits: value >= 100 ? Math.ceil(Math.log10(value + 1)) : 3 });
}
