/** Runs the store in Miniflare, as the README's test does. */

import { expect, test } from "vitest";
import { startCluster } from "../../../src/tools/local/testing.ts";

test("a cluster stops its leader, and another node reads the data back", async () => {
  await using cluster = await startCluster();
  const raft = cluster.connect({ timeoutMs: 60_000 });
  await raft.put("config/theme", "dark");
  const stopped = await cluster.stopLeader();
  expect(await raft.getText("config/theme")).toBe("dark");
  expect((await cluster.leader()).id).not.toBe(stopped.id);
});
