/** Tests that real nodes find and repair a store that was changed behind its node's back. */

import { runInDurableObject } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const keys = 5000;
const changedValue = "UPDATE kv_revisions SET value = CAST('wrong' AS BLOB) WHERE key = CAST('k0010' AS BLOB)";

interface NodeJson {
  readonly id: string;
  readonly divergence?: { readonly state: string; readonly nodes?: readonly string[] };
  readonly problem?: string;
}

async function filled(count: number): Promise<{ group: TestGroup; client: ApiClient }> {
  const group = new TestGroup();
  const client = new ApiClient(group);
  await group.leader();
  for (let first = 0; first < count; first += 100) {
    const puts = Array.from({ length: 100 }, (_, at) => `k${String(first + at).padStart(4, "0")}`);
    const body = `{"then":${JSON.stringify(puts.map((key) => ({ put: { key, value: "right" } })))}}`;
    expect((await client.call("POST", "txn", body)).status).toBe(200);
  }
  for (const id of group.ids) expect(await group.get(id, "k0010")).toMatchObject({ done: "right" });
  return { group, client };
}

async function change(group: TestGroup, id: string, statement: string): Promise<void> {
  const written = await runInDurableObject(group.stub(id), (_, { storage }) => storage.sql.exec(statement).rowsWritten);
  expect(written).toBeGreaterThan(0);
}

/** An idle group compares nothing, and a request for the status does not wake it. So this also writes. */
async function nodeWith(client: ApiClient, state: string): Promise<NodeJson> {
  return await eventually(`a node that is ${state}`, async () => {
    await client.put("traffic", "value");
    const { nodes } = (await client.call("GET", "cluster")).body as { nodes: NodeJson[] };
    return nodes.find(({ divergence }) => divergence?.state === state) ?? null;
  });
}

test("a leader with a changed value hands over, and is rebuilt", async () => {
  const { group, client } = await filled(100);
  const { id } = await group.leader();
  await change(group, id, changedValue);
  expect((await nodeWith(client, "rebuilt")).id).toBe(id);
  for (const node of group.ids) expect(await group.get(node, "k0010", "stale")).toMatchObject({ done: "right" });
  expect(await group.metric(id, "durable_raft_rebuilds_total")).toBe(1);
  expect(await group.metric(id, "durable_raft_divergent")).toBe(0);
  expect(await client.put("later", "value")).toBe(201);
});

test("a key that an earlier release has lost from one node's index is found in the first pass", async () => {
  const { group, client } = await filled(keys);
  const forget = "UPDATE raft_state SET replica = NULL";
  await change(group, "n2", "DELETE FROM kv_keys WHERE key = CAST('k0400' AS BLOB)");
  await change(group, "n2", "UPDATE kv_meta SET merged_position = max(merged_position, 500)");
  await change(group, "n2", forget);
  await group.abort("n2");
  expect((await nodeWith(client, "rebuilt")).id).toBe("n2");
  expect(await group.get("n2", "k0400", "stale")).toMatchObject({ done: "right" });
});

test("a node that can't be rebuilt yet refuses reads, and the status says why", async () => {
  const { group, client } = await filled(100);
  const [id = ""] = group.followers(await group.leader());
  faults.refusesSnapshots.add(group.object(id));
  await change(group, id, changedValue);
  const problem = "its state differs from the majority's: it is being rebuilt";
  expect(await nodeWith(client, "rebuilding")).toMatchObject({ id, problem });
  expect(await group.metric(id, "durable_raft_divergent")).toBe(1);
  expect(await group.get(id, "k0010", "stale")).toMatchObject({ refused: { code: "not_leader" } });
  expect((await client.fetch("GET", `watch?prefix=k&node=${id}&consistency=stale&timeout=300ms`)).status).toBe(503);
  expect(await (await client.fetch("GET", "kv/k0010?consistency=stale")).text()).toBe("right");
  expect(await client.put("meanwhile", "value")).toBe(201);
  faults.refusesSnapshots.clear();
  await nodeWith(client, "rebuilt");
  expect(await group.get(id, "meanwhile")).toMatchObject({ done: "value" });
});

test("three different stores are reported, and stay as they are", async () => {
  const { group, client } = await filled(100);
  // A check between two changes would find one node that differs from two equal ones. So both change with the same entry.
  for (const id of ["n2", "n3"]) {
    const trigger = `CREATE TRIGGER damage AFTER INSERT ON kv_revisions WHEN new.key = CAST('traffic' AS BLOB)
      BEGIN ${changedValue.replace("wrong", id)}; END`;
    await change(group, id, trigger);
  }
  // A check does not wait for a node that the leader has not heard for a while.
  await eventually("a dispute of all nodes", async () => {
    const { divergence } = await nodeWith(client, "disputed");
    return divergence?.nodes?.join() === group.ids.join() ? divergence : null;
  });
  for (const id of group.ids) expect(await group.metric(id, "durable_raft_divergent")).toBe(0);
  expect(await client.put("later", "value")).toBe(201);
});
