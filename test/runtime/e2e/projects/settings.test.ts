/** Tests a project without any variable, and what its callers learn of a wrong one. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-settings-"));
const config = join(folder, "wrangler.json");
const project = {
  name: "bare",
  main: join(projectPath, "test/runtime/workers/settings-worker.ts"),
  compatibility_date: "2026-10-01",
  durable_objects: {
    bindings: [
      { name: "RAFT_NODE", class_name: "KeyValueNode" },
      { name: "COUNTERS", class_name: "Counter" },
    ],
  },
  migrations: [{ tag: "v1", new_sqlite_classes: ["KeyValueNode", "Counter"] }],
  services: [
    { binding: "RAFT", service: "bare", entrypoint: "Raft" },
    { binding: "WRONG", service: "bare", entrypoint: "Raft", props: { group: "wrong-5" } },
  ],
};
let cluster: TestCluster;

beforeAll(async () => {
  writeFileSync(config, JSON.stringify(project));
  cluster = await startCluster({ config });
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const textOf = async (path: string, method = "GET"): Promise<string> =>
  await (await cluster.fetch(path, { method })).text();

test("a write through the binding takes effect once, right after the leader has stopped", async () => {
  for (let round = 1; round <= 5; round += 1) {
    expect(await textOf("/binding")).toBe("done");
    expect((await cluster.stopLeader()).region).toBeOneOf(["weur", "enam", "eeur"]);
    expect(await textOf("/binding")).toBe("done");
    expect(await cluster.connect().getText("count")).toBe(String(2 * round));
    await cluster.heal();
  }
});

test.each([
  ["PUT", "/v1/groups/wrong-1/kv/a"],
  ["GET", "/v1/groups/wrong-2/kv/a"],
  ["GET", "/v1/groups/wrong-3/kv/a?consistency=stale"],
  ["GET", "/v1/groups/wrong-4/readyz"],
  ["GET", "/binding/wrong"],
  ["GET", "/replicas/wrong-6"],
])("%s %s names the setting with which its nodes can't start", async (method, path) => {
  for (let time = 0; time < 2; time += 1) {
    expect(await textOf(path, method)).toMatch(/RAFT_PROFILE = .+wrold.+ Use world, laptop/);
  }
});

test.each([
  ["RAFT_PROFILE", { RAFT_PROFILE: "wrold" }],
  ["RAFT_HISTORY.keep", { RAFT_HISTORY: { keep: 1 } }],
])("a cluster does not start with a wrong %s", async (name, vars) => {
  await expect(startCluster({ config, vars })).rejects.toThrow(new RegExp(`^Invalid setting: ${name}`));
});
