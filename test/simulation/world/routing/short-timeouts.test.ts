/** Tests that neither a short timeout nor one late response is evidence against a healthy leader. */

import { expect, test } from "vitest";
import { begin, every, restMs, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

function fromAsia(method: "get" | "put", timeoutMs: number, prepare: "healthy" | "hanging" = "healthy") {
  return inWorld({ seed: 1, map: "B", commitMs: 15, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    await begin(world);
    await world.sleep(restMs);
    if (prepare === "hanging") world.network.faults.set("enam", prepare);
    const before = world.leaders.get("default")!.length;
    const user = new User(world, "as");
    const ask = () => user[method](`${method === "put" ? "k" : ""}?timeout=${timeoutMs}ms`);
    const answers = await every(world, () => 15_000, 4, ask);
    return { elections: world.leaders.get("default")!.length - before, statuses: answers.map(({ status }) => status) };
  });
}

test.each([
  ["get", 100],
  ["put", 100],
  ["put", 200],
] as const)("a %s with a timeout of %i ms causes no election", async (method, timeoutMs) => {
  expect(await fromAsia(method, timeoutMs)).toMatchObject({ elections: 0 });
});

test("a read succeeds if the nearest majority responds within its timeout", async () => {
  expect(await fromAsia("get", 200)).toEqual({ elections: 0, statuses: [200, 200, 200, 200] });
});

test("a leader that hangs is replaced all the same", async () => {
  expect(await fromAsia("put", 200, "hanging")).toMatchObject({ elections: 1 });
});

test.each([
  ["POST", "batch", '{"put":{"key":"k","value":"v"}}'],
  ["POST", "batch?timeout=100ms", '{"put":{"key":"k","value":"v"}}'],
  ["POST", "batch?timeout=900ms", '{"put":{"key":"k","value":"v"}}'],
  ["PUT", "kv/k", "v"],
  ["POST", "locks/a", ""],
  ["POST", "compact", '{"revision":1}'],
  ["GET", "leases", null],
  ["GET", "cluster/members", null],
])("one late response of a resting leader to %s %s causes no election", async (method, path, body) => {
  for (const late of [1, 2]) {
    const elections = await inWorld({ seed: 1, map: "B", commitMs: 15, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      await begin(world);
      await world.sleep(restMs);
      const before = world.leaders.get("default")!.length;
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      let responses = 0;
      world.network.deliveryOf = (passage) => {
        const isLate = passage.from === "default/n1" && passage.to.includes("worker") && (responses += 1) === late;
        return isLate ? { kind: "arrives", afterMs: 1400 } : deliveryOf(passage);
      };
      await new User(world, "as").ask(method, path, body === null ? {} : { body });
      await world.sleep(10_000);
      return world.leaders.get("default")!.length - before;
    });
    expect(elections).toBe(0);
  }
});

test("a short read of a new isolate finds a new voter while a founder hangs", async () => {
  const answer = await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    const admin = await begin(world);
    const body = JSON.stringify({ changes: [{ add: { id: "n4", location_hint: "eeur" } }, { remove: "n3" }] });
    served(await admin.ask("POST", "cluster/members?force=true&timeout=30s", { body }));
    await world.sleep(restMs);
    world.network.faults.set("enam", "hanging");
    return await new User(world, "eu").get("?timeout=300ms");
  });
  expect(answer.status).toBe(200);
});

test.each(["eu", "us", "as"] as const)(
  "one failed write from %s causes no election, wherever the leader is",
  async (place) => {
    await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      served(await (await begin(world)).ask("POST", "cluster/transfer", { body: '{"to":"n2"}' }));
      await world.sleep(restMs);
      const before = world.leaders.get("default")!.length;
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      let writes = 0;
      world.network.deliveryOf = (passage) =>
        passage.what.includes("propose") && (writes += 1) === 1
          ? { kind: "lost", noticedAfterMs: 90 }
          : deliveryOf(passage);
      served(await new User(world, place).put());
      await world.sleep(5000);
      expect([writes > 1, world.leaders.get("default")!.length]).toEqual([true, before]);
    });
  },
);
