/** The TTLs of single keys, and the watches and partitions of collections, in virtual time. */

import { expect, expectTypeOf, test } from "vitest";
import { z } from "zod";
import { RaftAdmin, watchResponse } from "../../../../src/client/index.ts";
import { partitionName } from "../../../../src/client/base/partition-name.ts";
import { inScene } from "./calls-scene.ts";
import { onStage } from "../stage.ts";

const user = z.object({ joined: z.date() });
const ada = { joined: new Date(0) };
const sleep = (ms: number) => new Promise((resolve) => void setTimeout(resolve, ms));

test("a renewed key keeps its content, and outlives the other key of its lease", () =>
  inScene(async (scene, raft) => {
    const { id: lease } = await raft.grantLease(10_000);
    for (const key of ["a", "b"]) await raft.putJson(key, 1, { lease, metadata: { by: 1 } });
    await sleep(5000);
    scene.requests = 0;
    expect(await raft.setTtl("a", 60_000)).toBe(true);
    expect(await raft.getTtl("b")).toBeLessThan(5500);
    expect(scene.requests).toBe(3);
    await sleep(30_000);
    expect(await raft.getTtl("a")).toBeCloseTo(30_000, -3.5);
    expect(await raft.get("a")).toMatchObject({ valueBytes: 1, contentType: "application/json", metadata: { by: 1 } });
    expect([await raft.setTtl("b", 1000), await raft.getTtl("b")]).toEqual([false, null]);
    await expect(raft.setTtl("a", undefined as never)).rejects.toThrow("`ttlMs` must be");
    await raft.setTtl("a", Infinity);
    await sleep(60_000);
    expect(await raft.getTtl("a")).toBe(Infinity);
  }));

test("a distant caller reads the TTL of a key that is renewed ten times a second", () =>
  inScene(async (scene, raft) => {
    await raft.put("a", "", { ttlMs: 60_000 });
    const renewals = Array.from({ length: 40 }, (_, at) => sleep(100 * at).then(() => raft.setTtl("a", 60_000)));
    expect(await scene.client(2).getTtl("a", { timeoutMs: 3500 })).toBeCloseTo(60_000, -3.7);
    await Promise.all(renewals);
  }));

test("a token with a prefix reads and renews the TTLs of its own keys only", () =>
  inScene(async (scene, raft) => {
    const { id: lease } = await raft.grantLease(10_000);
    for (const key of ["own/a", "other"]) await raft.put(key, "", { lease });
    const { token } = await new RaftAdmin(raft).createToken({
      name: "app",
      role: "writer",
      groups: ["default"],
      prefixes: ["own/"],
    });
    const app = scene.client(0, token);
    expect(await app.getTtl("own/a")).toBeLessThan(10_500);
    await app.setTtl("own/a", 60_000);
    expect(await app.getTtl("own/a")).toBeGreaterThan(50_000);
    await expect(app.getTtl("other")).rejects.toMatchObject({ code: "forbidden" });
    await expect(app.setTtl("other", 1000)).rejects.toMatchObject({ code: "forbidden" });
  }));

test("a collection's watch reports typed values, and an invalid one as a deletion if asked", () =>
  inScene(async (_, raft) => {
    const users = raft.collection("users/", user);
    await users.put("ada", ada);
    (await users.watch({ key: "7" })).close();
    const invalid: unknown[] = [];
    using watch = await users.watch({ initial: true, onInvalid: ({ facts }) => void invalid.push(facts["key"]) });
    using strict = await users.watch({ key: "ada" });
    expect([await watch.next(), await watch.next(), await watch.next()]).toMatchObject([
      { type: "reset" },
      { changes: [{ type: "put", key: "ada", value: ada }] },
      { type: "current" },
    ]);
    await raft.putJson("users/ada", {});
    expect(await watch.next()).toMatchObject({ changes: [{ type: "delete", key: "ada" }] });
    expect(invalid).toEqual(["users/ada"]);
    await expect(strict.next()).rejects.toMatchObject({ code: "invalid_stored_value", facts: { field: "joined" } });
  }));

test("an EventSource gets a collection's keys without the prefix", () =>
  inScene(async (_, raft) => {
    const users = raft.collection("users/", user);
    await users.put("ada", ada);
    const { body } = await watchResponse(new Request("https://example.com"), users, {
      map: (value) => {
        expectTypeOf(value).toEqualTypeOf<typeof ada>();
        return value.joined.getTime();
      },
    });
    let text = "";
    for await (const bytes of body ?? []) {
      text += new TextDecoder().decode(bytes as Uint8Array);
      if (text.includes("event: current")) break;
    }
    expect(text).toContain('data: {"key":"ada","value":0}');
  }));

test("a collection uses the partition of its client, or that of the transaction", () =>
  onStage({ isolates: 0 }, ({ other }) =>
    other.request(async (raft) => {
      const admin = new other.modules.RaftAdmin(raft);
      for (const index of [0, 1]) await admin.putGroup(partitionName({ base: "shop", count: 2, index }));
      const shop = other.modules.connect(other.env.RAFT, { group: "shop", partitions: 2 });
      for (const part of shop.allPartitions()) {
        await part.transaction((tx) =>
          shop
            .collection("n/", z.number())
            .in(tx)
            .update("a", (count = 0) => count + 1),
        );
        expect(await part.collection("n/", z.number()).update("a", (count = 0) => count + 1)).toBe(2);
      }
    }),
  ));
