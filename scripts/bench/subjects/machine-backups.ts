/** Times the backups and restores of a state machine in local workerd, and what the plan adds to its writes. */

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { startCluster, type TestCluster } from "../../../src/tools/local/testing.ts";
import { cleanUpAtExit, newFolder } from "../../../test/harness/scratch.ts";

cleanUpAtExit();
const folder = newFolder();

async function start(isPlanned: boolean): Promise<TestCluster> {
  const config = join(folder, `${isPlanned}.json`);
  const plan = {
    vars: { RAFT_BACKUP_PLAN: { classes: ["BOOK"] } },
    r2_buckets: [{ binding: "RAFT_BACKUPS", bucket_name: "backups" }],
  };
  const project = {
    name: "book",
    main: join(import.meta.dirname, "../../../scripts/bench/planned-machine.ts"),
    compatibility_date: "2027-01-08",
    durable_objects: { bindings: [{ name: "BOOK", class_name: "BookNode" }] },
    migrations: [{ tag: "v1", new_sqlite_classes: ["BookNode"] }],
  };
  await writeFile(config, JSON.stringify({ ...project, ...(isPlanned && plan) }));
  return await startCluster({ config, vars: { RAFT_OPEN: "loopback" } });
}

async function post(cluster: TestCluster, path: string, body?: string): Promise<string> {
  const response = await cluster.fetch(path, { method: "POST", body: body ?? null });
  const text = await response.text();
  assert(response.ok, text);
  return text;
}

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

await using planned = await start(true);
await using bare = await start(false);

const totalsMs = [0, 0];
for (let write = 0; write < 120; write += 1) {
  for (const [at, cluster] of [planned, bare].entries()) {
    const tookMs = await timeMs(() => post(cluster, "/busy", "INSERT INTO orders (price) VALUES (1)"));
    if (write >= 20) totalsMs[at] = (totalsMs[at] ?? 0) + tookMs;
  }
}
console.log(`100 writes with the plan and without it: ${totalsMs.map((ms) => `${ms.toFixed(0)} ms`).join(", ")}`);
await planned.runCron();

for (const rows of [10, 100_000]) {
  const send = (statement: string): Promise<string> => post(planned, `/rows-${rows}`, statement);
  const restore = (): Promise<string> => post(planned, `/raft/v1/objects/BOOK/restore?name=rows-${rows}`);
  const report = async (what: string, work: () => Promise<unknown>): Promise<void> => {
    console.log(`${what}, ${rows} rows: ${(await timeMs(work)).toFixed(0)} ms`);
    assert.equal(await send("SELECT count(price) AS n, count(*) AS m FROM orders"), `[{"n":${rows},"m":${rows}}]`);
  };
  await send(`WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows})
    INSERT INTO orders SELECT i, i, printf('%0100d', i) FROM n`);
  // The nodes put their notices meanwhile.
  await new Promise((resolve) => setTimeout(resolve, 1000));
  await report("a trigger's backup", () => planned.runCron());
  await send("UPDATE orders SET price = NULL WHERE id = 1");
  await report("a restore", restore);
  await send("UPDATE orders SET price = NULL WHERE id = 1");
  await planned.restart({ vars: { RAFT_OPEN: "loopback", STRICT: true } });
  await report("a restore of a group that can't start", restore);
  await planned.restart({ vars: { RAFT_OPEN: "loopback" } });
  await send("SELECT 1");
}
