/** Tests visitors that leave, on test/runtime/workers/departure-worker.ts. */

import { join } from "node:path";
import { afterAll, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { visit } from "../../../harness/visitor.ts";
import { patience as usualPatience } from "../patience.ts";

const cluster = await startCluster({ config: join(projectPath, "test/runtime/workers/departure.toml"), onLog() {} });
afterAll(() => cluster.stop());
const raft = cluster.connect({ timeoutMs: 60_000 });

/** Five tests poll at once, and must leave the cluster time for its work. */
const patience = { ...usualPatience, interval: 500 };
const count = async (prefix: string): Promise<number> => (await raft.list({ prefix })).entries.length;

test.concurrent.for(["lock", "permit", "once"])(
  "%s: the work ends after its visitor has left",
  async (call, { expect }) => {
    const leave = visit(cluster.url, `/${call}/working`);
    await expect.poll(() => raft.getText(`${call}/working`), patience).not.toBeNull();
    leave();
    await expect.poll(() => raft.getText(`${call}/working`), patience).toBe("ended");
  },
);

test.concurrent.for([
  ["lock", "locks/busy/"],
  ["permit", "_raft/busy/permits/"],
] as const)("%s: a waiter leaves the queue with its visitor", async ([call, prefix], { expect }) => {
  for (const holder of ["a", "b"]) await raft.put(prefix + holder, "");
  const leave = visit(cluster.url, `/${call}/busy`);
  await expect.poll(() => count(prefix), patience).toBe(3);
  leave();
  await expect.poll(() => count(prefix), patience).toBe(2);
});
