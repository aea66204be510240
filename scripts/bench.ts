/** `npm run bench`: measures this project beside others on this machine, and a user's own workload. */

import { readFileSync, writeFileSync } from "node:fs";
import { measureCalls } from "./bench/calls.ts";
import { documentPath, readRatios, replaceTables } from "./bench/documented.ts";
import { listDoubts } from "./bench/doubts.ts";
import { measureFeeds } from "./bench/feeds.ts";
import { measureGroups } from "./bench/groups.ts";
import { describeMachine, readVersions } from "./bench/machine.ts";
import { measureMechanisms } from "./bench/mechanisms.ts";
import { type Mode, type Options, parseOptions, usage } from "./bench/options.ts";
import { measureProcesses } from "./bench/processes.ts";
import { ratioOf, type Run } from "./bench/result.ts";
import { rivalVersions } from "./bench/rivals/rivals.ts";
import { RunFile } from "./bench/run-file.ts";
import { measureSafeguards } from "./bench/safeguards.ts";
import { cleanUpAtExit } from "./bench/scratch.ts";
import { sectionsOf } from "./bench/sections.ts";
import { deleteStore } from "./bench/sections/key-counts.ts";
import { measureStart } from "./bench/start.ts";
import { formatTable, type Table, tablesOf } from "./bench/tables.ts";
import { measureTurns } from "./bench/turns.ts";
import { measureWorld } from "./bench/world.ts";

const words = process.argv.slice(2);
const options = attempt(() => parseOptions(words, process.env["API_TOKEN"] ?? ""));
cleanUpAtExit();
if (options === null) console.log(usage);
else if (options.mode === "turns") await measureTurns(options.turns.keys, options.only, options.turns.statePath);
else if (options.mode === "groups") await measureGroups(options.settings.scale);
else if (options.mode === "calls") process.exitCode = (await measureCalls(options)) ? 0 : 1;
else if (options.mode === "start") process.exitCode = (await measureStart(options)) ? 0 : 1;
else if (options.mode === "processes") await measureProcesses(options);
else if (options.mode === "feeds") process.exitCode = (await measureFeeds(options)) ? 0 : 1;
else if (options.mode === "world") process.exitCode = (await measureWorld(options)) ? 0 : 1;
else if (options.mode === "mechanisms") await measureMechanisms(options);
else if (options.mode === "safeguards") await measureSafeguards(options.settings.rounds);
else process.exitCode = (await run(options, options.mode)) ? 0 : 1;

/** Returns false if a section failed. */
async function run(
  { settings, only, workload }: Options,
  mode: Exclude<
    Mode,
    "turns" | "groups" | "calls" | "start" | "processes" | "feeds" | "world" | "mechanisms" | "safeguards"
  >,
): Promise<boolean> {
  const all = sectionsOf(mode, workload);
  const names = all.map(({ name }) => name);
  const chosen = all.filter(({ name }) => name.includes(only));
  if (chosen.length === 0) {
    console.error(`no section has ${JSON.stringify(only)} in its name; they are ${names.join(", ")}`);
    return false;
  }
  const file = new RunFile(mode, names, {
    date: new Date().toISOString().slice(0, 10),
    command: commandOf(words),
    machine: describeMachine(),
    versions: { ...readVersions(), ...((settings.rivals || mode === "document") && rivalVersions()) },
    sections: {},
  });
  if (mode === "all") file.resume();
  // A complete run begins anew, or the part of it that was chosen.
  if (chosen.every(({ name }) => file.has(name))) file.remove(chosen.map(({ name }) => name));
  const failed: string[] = [];
  for (const { name, measure } of chosen.filter((section) => !file.has(section.name))) {
    const startMs = performance.now();
    console.error(`${names.indexOf(name) + 1}/${all.length}  ${name}`);
    try {
      file.add(name, await measure(settings));
      console.error(`     ${((performance.now() - startMs) / 1000).toFixed(0)} s`);
    } catch (error) {
      console.error(`     ${String(error)}`);
      failed.push(name);
    }
  }
  report(file, mode === "quick" ? readRatios(readFileSync(documentPath, "utf8")) : null);
  for (const name of failed) console.log(`failed: ${name}`);
  if (failed.length === 0 && all.every(({ name }) => file.has(name))) {
    if (mode === "all" || mode === "overload") deleteStore();
    // A trial with less data is not worth documenting.
    if (mode === "document" && settings.scale === 1) document(file.run);
  }
  return failed.length === 0;
}

function document(measured: Run): void {
  writeFileSync(documentPath, replaceTables(readFileSync(documentPath, "utf8"), measured));
}

/** The command of the whole run, of which `--only` repeats a part. */
function commandOf(given: readonly string[]): string {
  const whole = given.filter((word, at) => !word.startsWith("--only") && given[at - 1] !== "--only");
  return ["npm run bench", ...(whole.length > 0 ? ["--", ...whole] : [])].join(" ");
}

function report({ run: measured, path, pagePath }: RunFile, documented: ReadonlyMap<string, number> | null): void {
  console.log(`\n${measured.machine}, ${measured.date}`);
  for (const table of tablesOf(measured)) console.log(`\n${formatTable(table)}`);
  if (documented !== null) console.log(`\n${formatTable(compareWith(documented, measured))}`);
  for (const doubt of listDoubts(measured)) console.log(`doubtful: ${doubt}`);
  console.log(`\nall figures: ${path}\ncharts: ${pagePath}`);
}

function compareWith(documented: ReadonlyMap<string, number>, { sections }: Run): Table {
  const comparisons = Object.values(sections).flatMap((result) => result.comparisons ?? []);
  const lines = comparisons.map((comparison) => [
    comparison.name,
    ratioOf(comparison)?.toFixed(2) ?? "",
    documented.get(comparison.name)?.toFixed(2) ?? "",
  ]);
  return { title: "Ratios", head: ["ratio", "now", "docs/internals/benchmarks.md"], lines };
}

function attempt<Result>(action: () => Result): Result {
  try {
    return action();
  } catch (error) {
    console.error(`npm run bench: ${error instanceof Error ? error.message : String(error)}`);
    process.exit(2);
  }
}
