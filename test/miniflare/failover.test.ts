/** Runs the store in Miniflare, as the README's test does. */

import { expect, test } from "vitest";
import { startCluster } from "../../src/local/testing.ts";
import { newestFormat } from "../../src/settings/format.ts";

test("a cluster of the newest format stops its leader, and another node reads the data back", async () => {
  await using cluster = await startCluster();
  const raft = cluster.connect({ timeoutMs: 60_000 });
  await raft.put("config/theme", "dark");
  const stopped = await cluster.stopLeader();
  expect(await raft.getText("config/theme")).toBe("dark");
  expect((await cluster.leader()).id).not.toBe(stopped.id);
  const health = await (await cluster.fetch("/v1/deployment/health")).json();
  expect(health).toMatchObject({ format: { written: newestFormat } });
});
