/** Compares the processor time that a history of migrations costs a new object on three nodes, and a plain object. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { bundleWorker } from "../../../src/tools/local/bundle.ts";
import { calmTiming } from "../../../src/tools/local/calm-timing.ts";
import { startWorkers } from "../../../src/tools/local/local-worker.ts";
import { migrationHistory } from "../../../test/harness/migration-history.ts";
import { serverSeconds } from "../processor-time.ts";
import { cleanUpAtExit, newFolder } from "../../../test/harness/scratch.ts";
import { readDeployment } from "../../../test/harness/deployment.ts";

const objectCount = 3;

cleanUpAtExit();
const entry = join(import.meta.dirname, "../../../scripts/bench/migrating-worker.ts");
const bundled = await bundleWorker(entry);
const { compatibilityDate, compatibilityFlags } = readDeployment();
const objects = { Plain: "Plain", WithSetup: "WithSetup", WithSteps: "WithSteps" };
// On a busy machine, an election during a migration would make a second leader run it.
const laptop = { ...calmTiming, electionMinMs: 9000, electionMaxMs: 10_000, idleAfterMs: 10_000 };
const variables = { RAFT_PROFILE: "laptop", RAFT_TIMINGS: { laptop } };

console.log("steps  migrator  plain ms  replicated ms  ratio");
for (const length of process.argv.length > 2 ? process.argv.slice(2).map(Number) : [107, 214]) {
  const script = `globalThis.steps = ${JSON.stringify(migrationHistory(length))};${bundled}`;
  const worker = { name: "migrations", entry, script, compatibilityDate, compatibilityFlags, objects, variables };
  const runtime = await startWorkers([worker], { statePath: newFolder() });
  try {
    const url = await runtime.unsafeGetDirectURL(worker.name);
    const costMs = async (path: string, count = objectCount): Promise<number> => {
      const before = serverSeconds();
      for (let at = 0; at < count; at += 1) {
        const response = await fetch(new URL(`${path}-${at}`, url));
        assert(response.ok, await response.text());
      }
      // The followers apply the migration after the response.
      for (let seen = 0; seen < serverSeconds(); await setTimeout(1500)) seen = serverSeconds() + 0.02;
      return (1000 * (serverSeconds() - before)) / count;
    };
    await costMs("/replicated/empty", 1);
    for (const migrator of ["none", "steps", "drizzle", "kysely"]) {
      const [plain, replicated] = [await costMs(`/plain/${migrator}`), await costMs(`/replicated/${migrator}`)];
      const times = `${plain.toFixed(0).padStart(8)}  ${replicated.toFixed(0).padStart(13)}`;
      console.log(`${String(length).padEnd(7)}${migrator.padEnd(10)}${times}  ${(replicated / plain).toFixed(1)}`);
    }
  } finally {
    await runtime.dispose();
  }
}
