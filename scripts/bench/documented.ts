/** The table of throughput in docs/internals/benchmarks.md. */

import { resolve } from "node:path";
import { projectPath } from "../../test/harness/deployment.ts";
import type { Run } from "./result.ts";
import { formatTable, tablesOf } from "./tables.ts";

export const documentPath = resolve(projectPath, "docs/internals/benchmarks.md");
/** The tables are between these lines. */
const [begin, end] = ["<!-- npm run bench -- --document: begin -->", "<!-- npm run bench -- --document: end -->"];

/** Returns the document with the comparisons of this run in place of others. */
export function replaceTables(document: string, run: Run): string {
  const [before, , after] = split(document);
  const table = tablesOf(run).slice(0, 1).map(formatTable).join("");
  const setup = [run.machine, ...Object.entries(run.versions).map((version) => version.join(" "))].join(", ");
  return `${before}${begin}\n\n${table}\n\nMeasured by \`${run.command}\` on ${setup}.\n\n${end}${after}`;
}

/** The documented ratio of each comparison by its name. */
export function readRatios(document: string): Map<string, number> {
  const [, tables] = split(document);
  const rows = tables.split("\n").map((line) => line.split("|").map((cell) => cell.trim()));
  const comparisons = rows.filter((cells) => cells.length === 6 && Number(cells[4]) > 0);
  return new Map(comparisons.map((cells) => [cells[1] ?? "", Number(cells[4])]));
}

/** Returns the text before the tables, the tables, and the text after them. */
function split(document: string): [string, string, string] {
  const [from, to] = [document.indexOf(begin), document.indexOf(end)];
  if (from < 0 || to < from) {
    throw new Error(`docs/internals/benchmarks.md must have the line ${begin}, and then ${end}`);
  }
  return [document.slice(0, from), document.slice(from + begin.length, to), document.slice(to + end.length)];
}
