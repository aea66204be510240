/** `node scripts/canary.ts`: runs the workerd tests, and those of the ways out, on the newest published workerd, which it installs outside of the project. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { spawnSync } from "cross-spawn";
import { projectPath } from "../test/harness/deployment.ts";
import { runNode } from "./lib/run-command.ts";
import { addTallies, formatTally, parseTally, type Tally } from "./lib/tally.ts";

const usage = `node scripts/canary.ts [--workerd VERSION] [WORDS…] | --autogates
  --workerd    another version than the newest
  --autogates  only the tests of the gates, on the project's own workerd
  WORDS        only the test files with these words in their paths

The tests of the gates then run again with all autogates on, because Cloudflare enables those without a compatibility date.`;

const gateTests = ["output-gate", "observed", "streams", "watch", "orms"].map((name) => `workerd/${name}.test`);
/** The library wraps members of the runtime for these, which a new runtime can rule out. */
const waysOut = "e2e/replicated/ways-out.test";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    workerd: { type: "string", default: "latest" },
    autogates: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});

if (values.help) console.log(usage);
else {
  const runtime = values.autogates ? {} : { MINIFLARE_WORKERD_PATH: install(values.workerd) };
  const chosen = positionals.length > 0 ? positionals : ["test/runtime/workerd/", waysOut];
  const total = addTallies(
    ...(values.autogates ? [] : [await runTests(chosen, runtime)]),
    await runTests([...gateTests, waysOut], { ...runtime, WORKERD_ALL_AUTOGATES: "1" }),
  );
  console.log(formatTally(total));
  process.exitCode = total.failed === 0 ? 0 : 1;
}

/** Returns the path of the program. */
function install(version: string): string {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-canary-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
  const manifestPath = join(folder, "package.json");
  writeFileSync(manifestPath, JSON.stringify({ private: true, dependencies: { workerd: version } }));
  if (spawnSync("npm", ["install", "--ignore-scripts", "--prefix", folder], { stdio: "inherit" }).status !== 0) {
    console.error(`node scripts/canary.ts: workerd@${version} could not be installed.`);
    process.exit(1);
  }
  const workerd = createRequire(manifestPath)("workerd") as { readonly default: string; readonly version: string };
  console.log(`workerd ${workerd.version}`);
  return workerd.default;
}

async function runTests(words: readonly string[], variables: NodeJS.ProcessEnv): Promise<Tally> {
  const script = resolve(projectPath, "scripts/test.ts");
  return parseTally(
    (await runNode(script, ["--project=workerd", "--project=e2e", "--maxWorkers=2", ...words], { variables })).output,
  );
}
