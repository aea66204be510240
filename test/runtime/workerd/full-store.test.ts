/** Tests groups whose storages fill up: what is refused, what continues, and how they recover. */

import { afterEach, expect, test } from "vitest";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const value = "x".repeat(20_000);

/** Writes new keys until the store is full. Returns their number. */
async function fill(group: TestGroup, client: ApiClient): Promise<number> {
  const write = async (at: number) => await client.call("PUT", `kv/k/${at}`, value);
  for (let at = 0; at < 1000; at += 1) {
    if ((await write(at)).status === 201) continue;
    // Entries on their way to a node count, too. The store is full when they have arrived.
    await group.converged();
    const { status, body } = await write(at);
    if (status === 201) continue;
    expect([status, body]).toMatchObject([507, { code: "store_full", ambiguous: false }]);
    expect(body["message"]).toMatch(/^The store is full: n\d stores \d+\.\d MB of \d+\.\d MB\. Delete keys, a part/);
    return at;
  }
  throw new Error("the store does not fill up");
}

/** Everything but growth continues in a full store, and writes return after a deletion. */
async function useFullStore(client: ApiClient, keys: number): Promise<void> {
  expect((await client.fetch("GET", `kv/k/${keys - 1}`)).status).toBe(200);
  expect((await client.fetch("GET", "kv/k/0?consistency=stale")).status).toBe(200);
  const swap = (key: string): string =>
    `{"if":[{"key":"${key}","exists":true}],"then":[{"delete":{"key":"${key}"}}],"else":[{"put":{"key":"${key}","value":"${value}"}}]}`;
  expect((await client.call("POST", "txn", swap("new"))).status).toBe(507);
  expect((await client.call("POST", "txn", swap("k/0"))).status).toBe(200);
  for (let at = 1; at < keys / 2; at += 1) expect((await client.fetch("DELETE", `kv/k/${at}`)).status).toBe(200);
  // Nobody asks for a compaction.
  await eventually("room for a write", async () => ((await client.put("again", value)) === 201 ? true : null));
}

test("a store with a limit refuses growth, and takes writes again after deletions", async () => {
  const group = new TestGroup();
  for (const id of group.ids) faults.configure(group.object(id), { RAFT_STORE: { maxBytes: 2_000_000 } });
  const client = new ApiClient(group);
  await group.leader();
  await useFullStore(client, await fill(group, client));
  expect(group.ids.map((id) => faults.starts.get(group.object(id)))).toEqual([1, 1, 1]);
});
