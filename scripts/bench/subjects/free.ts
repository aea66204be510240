/** `npm run bench -- free`: counts and times calls in a project of `raftctl init --free`, for the Free plan's daily quotas. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { presets } from "../../../src/tools/config/defaults.ts";
import { wranglerToml } from "../../../src/tools/cli/init/wrangler-toml.ts";
import type { Cost } from "../../../src/client/administration/admin-types.ts";
import { startCluster, type TestCluster } from "../../../src/tools/local/testing.ts";
import { serverSeconds } from "../processor-time.ts";
import { projectPath } from "../../../test/harness/deployment.ts";

/** Both for requests to objects and for written rows. */
const dailyQuota = 100_000;
/** An idle node writes the index of many new keys, and those rows would count for the next load. */
const keys = 20;

async function measure(
  cluster: TestCluster,
  load: string,
  calls: number,
  call: (serial: number) => Promise<unknown>,
): Promise<object> {
  const count = async (): Promise<Cost["counts"]> =>
    (await (await cluster.fetch("/v1/cluster")).json<{ cost: Cost }>()).cost.counts;
  const [before, startSeconds] = [await count(), serverSeconds()];
  for (let serial = 0; serial < calls; serial += 1) await call(serial);
  const cpuMs = Number((((serverSeconds() - startSeconds) * 1000) / calls).toFixed(1));
  const after = await count();
  const requests = (after.object_requests - before.object_requests) / calls;
  const rows = (after.rows_written - before.rows_written) / calls;
  return { load, requests, rows, cpuMs, perDay: Math.floor(dailyQuota / Math.max(requests, rows)) };
}

const folder = mkdtempSync(join(tmpdir(), "durable-raft-free-"));
try {
  const config = join(folder, "wrangler.toml");
  const settings = wranglerToml("free", { template: "store", layout: presets.europe, isFree: true });
  writeFileSync(config, settings.replace("src/", `${projectPath}/src/`).replace(/^\[assets\]\n(?:.+\n)+/m, ""));
  await using cluster = await startCluster({ config, vars: { RAFT_PROFILE: "world" } });
  const raft = cluster.connect();
  const write = (serial: number): Promise<unknown> => raft.put(`key/${serial % keys}`, "x".repeat(100));
  console.table([
    await measure(cluster, "write", 500, write),
    await measure(cluster, "read", 500, (serial) => raft.get(`key/${serial % keys}`)),
    await measure(cluster, "write every 5 seconds", 5, (serial) => sleep(5000).then(() => write(serial))),
    await raft.withLock("lock", () => measure(cluster, "second of a held lock", 20, () => sleep(1000))),
  ]);
} finally {
  rmSync(folder, { recursive: true });
}
