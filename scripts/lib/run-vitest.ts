/** Runs vitest with its output on the terminal, and returns what it has counted. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { projectPath } from "../../test/harness/deployment.ts";
import { runNode, type RunOptions } from "./run-command.ts";
import { countTests, type Outcome } from "./vitest-report.ts";

/** Messages of workerd about its alarms and about objects that tests reset on purpose, and vitest's note about its report. */
const noise =
  /^(?:(?:uncaught exception; )?exception = workerd\/|stack: .*\bworkerd@|broken\.\w+; .*aborted by the test|NOSENTRY |module registry restored|JSON report written to )/;

export async function runVitest(
  words: readonly string[],
  { allowsSkips = true, ...options }: RunOptions & { readonly allowsSkips?: boolean },
): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-"));
  const reportPath = join(folder, "report.json");
  const reporters = ["--reporter=default", "--reporter=json", `--outputFile.json=${reportPath}`];
  const vitest = resolve(projectPath, "node_modules/vitest/vitest.mjs");
  const { exitCode } = await runNode(vitest, ["run", ...reporters, ...words], { noise, ...options });
  const outcome = countTests(reportPath, exitCode, allowsSkips, options.cwd);
  rmSync(folder, { recursive: true });
  return outcome;
}
