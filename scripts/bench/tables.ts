/** Builds the tables of a run: for the terminal, for docs/internals/benchmarks.md and for the page. */

import {
  type Cell,
  type Comparison,
  type GrowthPoint,
  isComparable,
  ratioOf,
  type RelativeFigures,
  type Run,
} from "./result.ts";
import type { Figures } from "./statistics.ts";

export interface Table {
  readonly title: string;
  /** What a reader has to know about the columns. */
  readonly note?: string;
  readonly head: readonly string[];
  readonly lines: readonly (readonly string[])[];
}

export function tablesOf({ sections }: Pick<Run, "sections">): Table[] {
  const results = Object.values(sections);
  const comparisons = results.flatMap((result) => result.comparisons ?? []);
  const cells = results.flatMap((result) => result.cells ?? []);
  const growth = results.flatMap((result) => result.growth ?? []);
  return [comparisonTable(comparisons), cellTable(cells), growthTable(growth)].filter(({ lines }) => lines.length > 0);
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
    title: "In relation",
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
    title: "Rates and latencies",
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

const growthNote = `32 clients write and read. The share is that of the rate of a plain object under the same load, which always
has the same few keys. Groups have no share, because they slow down the plain object too. "Processor" is workerd's time
for each request.`;

function growthTable(growth: readonly GrowthPoint[]): Table {
  const format = ({ perSecond, ofPlain, medianMs, processorMs }: RelativeFigures, hasShare: boolean): string[] => [
    formatNumber(perSecond) + (hasShare ? `, ${ofPlain.toFixed(2)}` : ""),
    `${formatNumber(medianMs)} ms`,
    processorMs === null ? "" : `${formatNumber(processorMs)} ms`,
  ];
  return {
    title: "Growth",
    note: growthNote,
    head: [
      "size",
      "PUT a second, of plain",
      "median",
      "processor",
      "GET a second, of plain",
      "median",
      "processor",
      "memory",
    ],
    lines: growth.map(({ dimension, size, writes, reads, memoryBytes }) => [
      formatSize(dimension, size),
      ...format(writes, isComparable({ dimension })),
      ...format(reads, isComparable({ dimension })),
      `${formatNumber(memoryBytes / 1e6)} MB`,
    ]),
  };
}

/** Such as `1 group` or `1,000 groups`. */
export function formatSize(dimension: string, size: number): string {
  const [noun = "", ...others] = dimension.split(" ");
  return [size.toLocaleString("en"), size === 1 ? noun.replace(/s$/, "") : noun, ...others].join(" ");
}

/** Three digits, or a whole number. */
export function formatNumber(value: number): string {
  return value.toLocaleString("en", { maximumSignificantDigits: value >= 100 ? Math.ceil(Math.log10(value + 1)) : 3 });
}
