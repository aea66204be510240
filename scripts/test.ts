/**
 * `npm test`: runs the quick unit tests and a cluster in Miniflare, and prints one total.
 *
 * `npm test -- words` runs the matching test files, `--all` runs all files and the smoke run, and `--long` each at full length.
 * With `--no-skips` a test fails if it lacks a program.
 */

import { availableParallelism, tmpdir } from "node:os";
import { resolve } from "node:path";
import { projectPath } from "../test/harness/deployment.ts";
import { createMemoryFolder } from "./lib/memory-folder.ts";
import { runNode } from "./lib/run-command.ts";
import { runVitest } from "./lib/run-vitest.ts";
import { addTallies, formatTally, parseTally, type Tally } from "./lib/tally.ts";

/** What failed, repeated at the end because the output is long. */
const failures: string[] = [];

const given = process.argv.slice(2);
const words = given.filter((word) => !["--all", "--long", "--no-skips"].includes(word));
if (given.includes("--long")) process.env["DURABLE_RAFT_TESTS"] = "long";
// The tests start hundreds of processes, which load the same modules.
process.env["NODE_COMPILE_CACHE"] ??= resolve(projectPath, "node_modules/.cache/compiled");
// The smoke run uses the real disk in any case.
const temporaryPath = process.env["TMPDIR"] ?? createMemoryFolder() ?? tmpdir();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const cores = availableParallelism();
const isWhole = given.includes("--all") || process.env["DURABLE_RAFT_TESTS"] === "long";
const total = await (words.length > 0 ? runTests(words) : isWhole ? runAll() : runQuick());
for (const failure of failures) console.log(`✗ ${failure}`);
console.log(formatTally(total));
process.exitCode = total.failed === 0 ? 0 : 1;

/** vitest.config.ts names the folders of unit tests that this leaves out. */
async function runQuick(): Promise<Tally> {
  process.env["DURABLE_RAFT_TESTS"] = "quick";
  const tallies = await Promise.all([runLane({ unit: cores }), runTests(["--project=e2e", "test/runtime/miniflare/"])]);
  console.log("The slow folders were left out. npm test -- --all runs all of them, as CI does.");
  return addTallies(...tallies);
}

/** The tests in real time go first, because a starved cluster has elections. Those in virtual time use their pauses, and what is left. */
async function runAll(): Promise<Tally> {
  const tallies = await Promise.all([
    runTests(["--project=simulated", `--maxWorkers=${cores}`], { isNice: true }),
    runLane({ workerd: cores + 1, e2e: cores, unit: cores }).then(async (tally) => addTallies(tally, await runSmoke())),
  ]);
  return addTallies(...tallies);
}

/** Runs projects one after another, each with its number of workers. */
async function runLane(lane: Readonly<Record<string, number>>): Promise<Tally> {
  const tallies: Tally[] = [];
  for (const [project, workers] of Object.entries(lane)) {
    tallies.push(await runTests([`--project=${project}`, `--maxWorkers=${workers}`]));
  }
  return addTallies(...tallies);
}

async function runTests(options: readonly string[], { isNice = false } = {}): Promise<Tally> {
  const variables = { TMPDIR: temporaryPath };
  const outcome = await runVitest(options, { variables, isNice, allowsSkips: !given.includes("--no-skips") });
  failures.push(...outcome.failures);
  return outcome;
}

async function runSmoke(): Promise<Tally> {
  const { exitCode, output } = await runNode(resolve(projectPath, "scripts/smoke.ts"), []);
  const tally = parseTally(output);
  if (exitCode !== 0 || tally.failed > 0) failures.push("the smoke run");
  return exitCode !== 0 && tally.failed === 0 ? { ...tally, failed: 1 } : tally;
}
