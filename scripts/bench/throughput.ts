/** Measures rates and latencies in local workerd, for the documented table or for a user's own workload. */

import { readFileSync, writeFileSync } from "node:fs";
import { documentPath, readRatios, replaceTables } from "./documented.ts";
import { listDoubts } from "./doubts.ts";
import { describeMachine, workerdVersion } from "./machine.ts";
import type { Options } from "./options.ts";
import { ratioOf, type Run, type SectionResult } from "./result.ts";
import { etcdVersion } from "./rivals/etcd.ts";
import { batchSection } from "./sections/batches.ts";
import { etcdSections } from "./sections/beside-etcd.ts";
import { requestSections } from "./sections/requests.ts";
import { streamSection } from "./sections/stream.ts";
import { formatTable, type Table, tablesOf } from "./tables.ts";
import { workloadSection } from "./workload.ts";

/** Returns false if no section has this name. */
export async function measureThroughput({ mode, settings, only, workload }: Options): Promise<boolean> {
  const further = mode === "document" ? [...etcdSections, batchSection, streamSection] : [];
  const all = mode === "workload" ? [workloadSection(workload)] : [...requestSections, ...further];
  const chosen = all.filter(({ name }) => name.includes(only));
  if (chosen.length === 0) {
    const names = all.map(({ name }) => name).join(", ");
    console.error(`no section has ${JSON.stringify(only)} in its name; they are ${names}`);
    return false;
  }
  const sections: Record<string, SectionResult> = {};
  for (const [at, { name, measure }] of chosen.entries()) {
    console.error(`${at + 1}/${chosen.length}  ${name}`);
    sections[name] = await measure(settings);
  }
  const run: Run = {
    command: ["npm run bench --", ...process.argv.slice(2)].join(" "),
    machine: describeMachine(),
    versions: { workerd: workerdVersion(), etcd: etcdVersion() ?? "not installed" },
    sections,
  };
  const document = readFileSync(documentPath, "utf8");
  const tables = [...tablesOf(run), ...(mode === "requests" ? [compareWith(readRatios(document), run)] : [])];
  console.log(["", run.machine, ...tables.map(formatTable)].join("\n\n"));
  for (const doubt of listDoubts(run)) console.log(`doubtful: ${doubt}`);
  if (mode === "document" && chosen.length === all.length) writeFileSync(documentPath, replaceTables(document, run));
  return true;
}

function compareWith(documented: ReadonlyMap<string, number>, { sections }: Run): Table {
  const comparisons = Object.values(sections).flatMap((result) => result.comparisons ?? []);
  const lines = comparisons.map((comparison) => [
    comparison.name,
    ratioOf(comparison)?.toFixed(2) ?? "",
    documented.get(comparison.name)?.toFixed(2) ?? "",
  ]);
  return { head: ["ratio", "now", "docs/internals/benchmarks.md"], lines };
}
