/** Tests groups after a forced recovery, with clients that hold earlier responses. */

import { afterEach, describe, expect, test } from "vitest";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { bytes, calm, eventually, json, refusalOf, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const confirmed = (node: string): object => ({ node, confirm: recoveryConfirmation });

/** Waits until all nodes have applied the same entries, and returns the index. */
async function settled(group: TestGroup): Promise<number> {
  return await eventually("the same index on all nodes", async () => {
    const logs = (await group.statuses()).map(({ log }) => log);
    const { lastIndex } = logs[0]!;
    return logs.every((log) => log.lastIndex === lastIndex && log.appliedIndex === lastIndex) ? lastIndex : null;
  });
}

/** Loses all calls between the nodes. */
function separate(group: TestGroup, ids: readonly string[] = group.ids): void {
  for (const one of ids) for (const other of ids) if (one !== other) faults.cut(group.object(one), group.object(other));
}

async function superseded(group: TestGroup, id: string): Promise<void> {
  await eventually(`the end of ${id}`, async () => ((await group.status(id)).standing === "superseded" ? true : null));
}

describe("two recoveries of one group, of which the first got no response,", () => {
  /** Each recovered node leads its own group. From now on they can reach each other. */
  async function twoGroups(): Promise<{ group: TestGroup; first: string; second: string; rest: string }> {
    const group = new TestGroup();
    const leader = await group.leader();
    const [second, rest] = group.followers(leader) as [string, string];
    const first = leader.id;
    await settled(group);
    separate(group);
    for (const id of [second, rest]) faults.down.add(group.object(id));
    const unheard = await new ApiClient(group).call("POST", "cluster/recover?timeout=2s", confirmed(first));
    expect(unheard.status).toBe(200);
    faults.down.clear();
    for (const id of [first, rest]) faults.down.add(group.object(id));
    const heard = await new ApiClient(group).call("POST", "cluster/recover?timeout=2s", confirmed(second));
    expect(heard.status).toBe(200);
    faults.down.clear();
    faults.heal();
    return { group, first, second, rest };
  }

  test("end with only the later one, soon after a call to either", async () => {
    const { group, first, second, rest } = await twoGroups();
    await superseded(group, first);
    await superseded(group, rest);
    expect(await group.put(first, "key", "one")).toMatchObject({ refused: { code: "fenced" } });
    await group.leader([second]);
    expect(await group.put(second, "key", "two")).toHaveProperty("done");
    for (let isolate = 0; isolate < 5; isolate += 1) {
      const client = new ApiClient(group);
      expect(await client.put("key", `${isolate}`)).toBe(200);
      expect(await group.get(second, "key")).toMatchObject({ done: `${isolate}` });
    }
    expect((await group.status(second)).standing).toBe("member");
  });

  test("lead a Worker that only knows the former group to the later one", async () => {
    const { group, first, second } = await twoGroups();
    const client = new ApiClient(group);
    // The Worker only finds the first one.
    for (const id of group.ids) if (id !== first) faults.down.add(group.object(id));
    expect(await client.put("key", "lost")).toBe(201);
    faults.down.clear();
    await superseded(group, first);
    expect(await client.put("key", "kept")).toBe(201);
    expect(await group.get(second, "key")).toMatchObject({ done: "kept" });
  });
});

describe("a recovery", () => {
  test("that is requested again returns the same response, and is not repeated", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const { id, groupId } = await group.leader();
    separate(group);
    for (const lost of group.ids) if (lost !== id) faults.down.add(group.object(lost));
    const recovered = await client.call("POST", "cluster/recover?timeout=2s", confirmed(id));
    expect(recovered.status).toBe(200);
    const again = await client.call("POST", "cluster/recover?timeout=2s", confirmed(id));
    expect(again).toEqual(recovered);
    faults.down.clear();
    faults.heal();
    for (const lost of group.ids) if (lost !== id) await superseded(group, lost);
    expect((await client.call("POST", "cluster/members?force=true", { id: "n4" })).status).toBe(200);
    // A delayed call of the first request.
    const late = await group.call(id, internalPath.recover, bytes(JSON.stringify({ ...confirmed(id), groupId })));
    expect(json(late)).toMatchObject({ groupId: recovered.body["group_id"] });
    expect((await group.status(id)).members).toHaveLength(2);
    const other = await group.call(id, internalPath.recover, bytes(JSON.stringify({ ...confirmed(id), groupId: "f" })));
    expect(refusalOf(other)).toMatchObject({ code: "not_confirmed" });
  });

  test("refuses earlier bookmarks for both kinds of watches", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const written = await client.fetch("PUT", "kv/key", { body: "1" });
    await written.arrayBuffer();
    const { id } = await group.leader();
    separate(group);
    for (const lost of group.ids) if (lost !== id) faults.down.add(group.object(lost));
    expect((await client.call("POST", "cluster/recover?timeout=2s", confirmed(id))).status).toBe(200);
    const bookmark = { "x-raft-bookmark": written.headers.get("x-raft-bookmark")! };
    for (const headers of [bookmark, { ...bookmark, upgrade: "websocket" }]) {
      const response = await client.fetch("GET", "watch", { headers });
      expect(response.status).toBe(409);
      expect(await response.json()).toMatchObject({ error: { code: "bookmark_lost" } });
    }
  });

  test("is announced by later members to a former majority that was only isolated", async () => {
    const group = new TestGroup();
    // The next notice is sent when the previous one has timed out.
    group.time("n4", calm);
    const client = new ApiClient(group);
    const leader = await group.leader();
    const rest = group.followers(leader);
    separate(group, [leader.id, rest[0]!]);
    separate(group, [leader.id, rest[1]!]);
    for (const id of rest) faults.down.add(group.object(id));
    expect((await client.call("POST", "cluster/recover?timeout=2s", confirmed(leader.id))).status).toBe(200);
    for (const id of rest) faults.cut(group.object(id), group.object("n4"));
    expect((await client.call("POST", "cluster/members?force=true", { id: "n4" })).status).toBe(200);
    await eventually("n4", async () => ((await group.status("n4")).standing === "member" ? true : null));
    faults.down.clear();
    expect((await group.leader(rest)).generation).toBe(0);
    // The recovered node is gone, and only n4 reaches the others.
    faults.missing.add(group.object(leader.id));
    faults.heal();
    separate(group, [leader.id, ...rest]);
    await eventually("the end of the former group", async () => {
      await group.status("n4");
      return (await group.statuses(rest)).every(({ standing }) => standing === "superseded") ? true : null;
    });
  });
});

describe("after a recovery that lost the last writes", () => {
  test("no token, ETag, revision or lease is used a second time", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const leader = await group.leader();
    const [gone, survivor] = group.followers(leader) as [string, string];
    await client.put("page", "first");
    await settled(group);
    // The survivor misses the following writes.
    for (const id of [leader.id, gone]) faults.cut(group.object(id), group.object(survivor));
    const before = await client.call("POST", "locks/deploy?ttl=600s");
    const read = await client.fetch("PUT", "kv/page", { body: "what Ann has read" });
    const etag = read.headers.get("etag")!;
    for (const id of [leader.id, gone]) faults.down.add(group.object(id));
    const fresh = new ApiClient(group);
    const recovered = await fresh.call("POST", "cluster/recover?timeout=2s", confirmed(survivor));
    expect(recovered.status).toBe(200);
    const after = await fresh.call("POST", "locks/deploy?ttl=600s");
    await fresh.put("page", "Bob's text");
    const ann = await fresh.fetch("PUT", "kv/page", { body: "Ann's change", headers: { "if-match": etag } });
    expect(ann.status).toBe(412);
    expect((await fresh.call("DELETE", `leases/${String(before.body["lease"])}`)).status).toBe(404);
    expect((await fresh.call("GET", "locks/deploy")).body).toMatchObject({ held: true });
    expect(Number(after.body["token"])).toBeGreaterThan(Number(before.body["token"]));
    // A watch that resumes after a lost revision is told that its history was compacted.
    const watch = await fresh.fetch("GET", `watch?from=${Number(before.body["token"]) + 1}`);
    expect(await watch.text()).toContain("compacted");
  });

  test("no token of the majority equals that of a lock which the former leader never acknowledged", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    await new ApiClient(group).put("key", "value");
    await settled(group);
    const majority = group.followers(leader);
    for (const id of majority) faults.cut(group.object(leader.id), group.object(id));
    for (const id of majority) faults.down.add(group.object(id));
    const doubtful = await new ApiClient(group).call("POST", "locks/deploy?ttl=600s&timeout=400ms");
    expect(doubtful).toMatchObject({ status: 503, body: { ambiguous: true } });
    faults.down.clear();
    faults.down.add(group.object(leader.id));
    await group.leader(majority);
    const held = await new ApiClient(group).call("POST", "locks/deploy?ttl=600s");
    expect(held.status).toBe(201);
    faults.down.clear();
    for (const id of majority) faults.down.add(group.object(id));
    const client = new ApiClient(group);
    const recovered = await client.call("POST", "cluster/recover?timeout=2s", confirmed(leader.id));
    expect(recovered.status).toBe(200);
    expect(recovered.body["newly_committed"]).toBeGreaterThan(0);
    const { holder } = (await client.call("GET", "locks/deploy")).body as { holder: { token: number } };
    expect(holder.token).toBeGreaterThan(Number(held.body["token"]));
  });
});
