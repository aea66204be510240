/** Tests an operator's way past an entry at which the state machine throws on every node. */

import { afterEach, expect, test } from "vitest";
import { encodeParts } from "../../../src/support/bytes/parts.ts";
import { groupTarget } from "../../../src/group/base/target.ts";
import { ClusterClient, failingEntries, skipEntry } from "../../../src/index.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";

import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { NumberGroup } from "./number-node.ts";
import { bytes, eventually, putCommand, TestGroup, text } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

/** Proposes commands as one batch, whose leader then fails. */
async function proposeTogether(group: TestGroup, leader: string, commands: readonly Uint8Array[]): Promise<void> {
  faults.poison = "poison";
  await group.call(leader, internalPath.proposeAll, encodeParts(commands)).catch(() => null);
}

async function failedEntry(client: ApiClient): Promise<number> {
  return await eventually("the failing entry", async () => {
    const { nodes } = (await client.call("GET", "cluster")).body as { nodes: { failed?: { entry: number } }[] };
    return nodes.find(({ failed }) => failed !== undefined)?.failed?.entry ?? null;
  });
}

/** A node that is between two instances does not respond. */
async function skipped(client: ApiClient, entry: number, query = ""): Promise<Record<string, unknown>> {
  return await eventually("the skip", async () => {
    const { status, body } = await client.call("POST", `cluster/skip${query}`, { entry });
    return status === 200 ? body : null;
  });
}

const puts = [putCommand("before", "1"), putCommand("bad", "poison"), putCommand("after", "2")];

test("the store skips exactly that entry, also on a node that is away", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  expect(await client.put("first", "0")).toBe(201);
  const leader = await group.leader();
  const [away = ""] = group.followers(leader);
  group.isolate(away);
  faults.silent.add(group.object(away));
  await proposeTogether(group, leader.id, puts);
  const entry = await failedEntry(client);
  expect(entry).toBe(leader.log.lastIndex + 2);
  const neighbour = await client.call("POST", "cluster/skip", { entry: entry + 1 });
  expect(neighbour).toMatchObject({ status: 409, body: { code: "not_skippable" } });
  expect(await skipped(client, entry)).toMatchObject({ entry, nodes: group.ids.filter((id) => id !== away) });
  faults.silent.clear();
  faults.heal();
  expect(await client.put("later", "3")).toBe(201);
  for (const id of group.ids) {
    await eventually("the last value", async () => {
      const read = await group.get(id, "later", "stale");
      return "done" in read ? read.done : null;
    });
    const reads = await Promise.all(["before", "bad", "after"].map((key) => group.get(id, key, "stale")));
    expect(reads).toMatchObject([{ done: "1" }, { done: null }, { done: "2" }]);
  }
  expect(await skipped(client, entry)).toMatchObject({ nodes: group.ids });
});

test("an entry that another node has applied is not skipped", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  const [broken = ""] = group.followers(await group.leader());
  faults.broken.add(group.object(broken));
  expect(await client.put("a", "1")).toBe(201);
  const refusal = await client.call("POST", "cluster/skip", { entry: await failedEntry(client) });
  expect(refusal).toMatchObject({ status: 409, body: { code: "not_skippable", ambiguous: false } });
  expect((await client.call("POST", "cluster/skip", {})).status).toBe(400);
});

test("a forced recovery names the entry at which it fails, and passes it once it is skipped", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  const leader = await group.leader();
  // The entries stay in the leader's log alone.
  group.isolate(leader.id);
  for (const id of group.followers(leader)) faults.silent.add(group.object(id));
  const stored = proposeTogether(group, leader.id, puts);
  await eventually("the entries", async () => {
    return (await group.status(leader.id)).log.lastIndex === leader.log.lastIndex + puts.length || null;
  });
  const request = bytes(JSON.stringify({ node: leader.id, confirm: recoveryConfirmation }));
  await expect(group.call(leader.id, internalPath.recover, request)).rejects.toThrow("poisoned");
  await stored;
  const entry = leader.log.lastIndex + 2;
  // workerd may start the next instance while the aborted one still locks the database.
  const restarted = await eventually("the next instance", () => group.status(leader.id).catch(() => null));
  expect(restarted).toMatchObject({ failed: { index: entry } });
  expect((await client.call("POST", "cluster/skip?timeout=300ms", { entry })).status).toBe(503);
  await skipped(client, entry, "?force=true&timeout=300ms");
  expect((await group.call(leader.id, internalPath.recover, request)).status).toBe(200);
  const reads = await Promise.all(["before", "bad", "after"].map((key) => group.get(leader.id, key, "stale")));
  expect(reads).toMatchObject([{ done: "1" }, { done: null }, { done: "2" }]);
});

test("another state machine skips it through the library", async () => {
  const group = new NumberGroup();
  const cluster = new ClusterClient();
  const target = groupTarget(group.env, group.name);
  // The group does not undo a command that may have been answered with a prediction.
  faults.members = { predictResult: ({ command }) => (text(command) === "poison" ? bytes("2") : null) };
  const leader = await group.leader();
  await group.add(leader.id, 1);
  await proposeTogether(group, leader.id, [bytes("poison")]);
  const { entry, reason } = await eventually("a failing entry", async () => {
    return (await failingEntries(cluster, target).catch(() => []))[0] ?? null;
  });
  expect(reason).toBe("Error: poisoned");
  await eventually("the skip", () => skipEntry(cluster, target, entry).catch(() => null));
  expect(text((await cluster.query(target, bytes(""))).body)).toBe("1");
});
