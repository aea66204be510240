/** Tests a group whose objects all restart at once, as in a deploy: it recovers and loses nothing. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { profiles } from "../../../../src/support/settings/timing.ts";
import { type LocalCluster, startLocalCluster } from "../../../harness/local-cluster.ts";
import { Leaderships } from "../../smoke/leaderships.ts";
import { patience } from "../patience.ts";

let statePath: string;
let cluster: LocalCluster;
const leaderships = new Leaderships();

beforeAll(async () => {
  statePath = mkdtempSync(join(tmpdir(), "durable-raft-restart-"));
  cluster = await startLocalCluster({
    statePath,
    entry: "test/runtime/workers/worker.ts",
    // A group that has become idle before the crash has no alarms, and rightly elects no leader.
    variables: { RAFT_TIMINGS: { laptop: { ...profiles.laptop, keepLeader: false, idleAfterMs: 600_000 } } },
    onLog: (line) => leaderships.see(line),
  });
  await cluster.untilReady(patience.timeout);
});

afterAll(async () => {
  await cluster.stop();
  rmSync(statePath, { recursive: true });
});

async function crashAll(): Promise<void> {
  const objects = await Promise.all(cluster.members.map(({ id }) => cluster.object(id)));
  const outcomes = await Promise.allSettled(objects.map((object) => object.fetch("https://node.internal/test/crash")));
  expect(outcomes.map(({ status }) => status)).toEqual(["rejected", "rejected", "rejected"]);
}

test("its alarms alone elect a leader, without any request", async () => {
  const before = leaderships.newest()?.term ?? 0;
  await crashAll();
  // Without an alarm there would never be another leader, so the time does not matter.
  await vi.waitFor(() => expect(leaderships.newest()?.term).toBeGreaterThan(before), patience);
});

test("writes are accepted again, and those from before are there", async () => {
  const address = new URL("/v1/kv/before", cluster.url);
  await fetch(address, { method: "PUT", body: "written before" });
  await crashAll();
  const written = await fetch(new URL("/v1/kv/after", cluster.url), { method: "PUT", body: "written after" });
  expect(written.status).toBe(201);
  const read = await fetch(address);
  expect(await read.text()).toBe("written before");
});

test("no term ever had two leaders", () => {
  expect(leaderships.terms).toBeGreaterThanOrEqual(3);
  expect(leaderships.disputed()).toEqual([]);
});
