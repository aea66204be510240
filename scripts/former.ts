/** `npm run former`: runs a release's tests of public surfaces and its manual's examples, and compiles its programs, with today's package. */

import { execSync } from "node:child_process";
import { mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { account, differencesOf } from "../test/released/former/account.ts";
import { differences } from "../test/released/former/differences.ts";
import { publicTests } from "../test/released/former/selection.ts";
import { writeFormerTree } from "../test/released/former/tree.ts";
import { compareTypes } from "../test/released/former/types.ts";
import { releases } from "../test/released/nodes.ts";
import { projectPath } from "./lib/deployment.ts";
import { createMemoryFolder } from "./lib/memory-folder.ts";
import { runVitest } from "./lib/run-vitest.ts";
import { formatTally } from "./lib/tally.ts";
import type { Outcome } from "./lib/vitest-report.ts";

const usage = `npm run former -- [--release COMMIT] [--built] [--keep] [WORDS]
  --release  the commit whose tests run, which must be in the clone's history; default ${releases.at(-1)}
  --built    use the package in dist, and do not build it first
  --keep     keep the folder with that release's tests and today's package
  WORDS      only the test files with one of these texts in their paths. The word "types" selects the programs that are compiled`;

const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: {
    release: { type: "string", default: releases.at(-1) ?? "" },
    built: { type: "boolean", default: false },
    keep: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) console.log(usage);
else await run(values.release);

async function run(commit: string): Promise<void> {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), "durable-raft-former-")));
  if (values.keep) console.log(`The tests are in ${folder}.`);
  else process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
  if (!values.built) execSync("npm run build", { cwd: projectPath, stdio: "inherit" });
  writeFormerTree(commit, folder);

  const files = publicTests(folder).filter((file) => words.length === 0 || words.some((word) => file.includes(word)));
  const hasTypes = words.length === 0 || words.includes("types");
  if (files.length === 0 && !hasTypes) throw new Error(`No test of a public surface in ${commit} has such a path.`);
  const nothing = { passed: 0, failures: [] };
  const types = hasTypes ? compareTypes(commit, join(folder, "types")) : nothing;
  const tests = files.length > 0 ? await runTests(folder, files) : nothing;

  const steps = readFileSync(join(projectPath, "UPGRADING.md"), "utf8");
  const failures = [...types.failures, ...tests.failures];
  const { explained, open } = account(failures, differencesOf(commit, releases, differences), steps);
  for (const line of explained) console.log(`≠ ${line}`);
  for (const line of open) console.log(`✗ ${line}`);
  if (open.length > 0) console.log("Mend each ✗, or account for it in test/released/former/differences.ts.");
  console.log(
    `${files.length} test files of ${commit} have run, ${types.passed} uses of its types compile, and ${explained.length} differences are accounted for.`,
  );
  console.log(formatTally({ passed: tests.passed + types.passed, failed: open.length }));
  process.exitCode = open.length === 0 ? 0 : 1;
}

function runTests(folder: string, files: readonly string[]): Promise<Outcome> {
  const variables = {
    TMPDIR: process.env["TMPDIR"] ?? createMemoryFolder() ?? tmpdir(),
    NODE_COMPILE_CACHE: join(folder, "compiled"),
  };
  return runVitest([`--maxWorkers=${availableParallelism()}`, ...files], { cwd: folder, variables });
}
