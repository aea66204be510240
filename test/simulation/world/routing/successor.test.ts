/** Tests what it costs that a waiting write looks for the successor of its leader. */

import { afterEach, expect, test, vi } from "vitest";
import { GroupView } from "../../../../src/group/routing/group-view.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import type { Server } from "../../system/exchange.ts";
import { begin, restMs, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

const conditions = { map: "A", commitMs: 15, keepLeader: true, seed: 1 } as const;

/** A slow thread is overloaded by few callers. A write takes five times as long as any other call. */
const cpuMs = { call: 4, write: 20 };

afterEach(() => void vi.restoreAllMocks());

/** Counts the looks for a successor. Unless they are allowed, a write learns of one only from the reports. */
function countLooks(areAllowed: boolean): { count: number } {
  vi.restoreAllMocks();
  const looks = { count: 0 };
  const may = Reflect.get(GroupView.prototype, "may");
  vi.spyOn(GroupView.prototype, "may").mockImplementation(function (this: GroupView, call) {
    if (call !== "findSuccessor" && call !== "findElection") return may.call(this, call);
    const looksNow = areAllowed && may.call(this, call);
    looks.count += Number(looksNow);
    return looksNow;
  });
  return looks;
}

/** Makes the calls of each node wait for its thread. */
function addThreads({ objects, timeline }: World): void {
  for (const object of objects.values()) {
    const receive = object.receive.bind(object);
    let freeAtMs = 0;
    object.receive = (): Server => {
      const server = receive();
      const serve: Server["serve"] = async (request, depth) => {
        const neededMs = request.url.endsWith(internalPath.propose) ? cpuMs.write : cpuMs.call;
        freeAtMs = Math.max(freeAtMs, timeline.nowMs) + neededMs;
        await new Promise<void>((resolve) => timeline.at(freeAtMs, server.actor, resolve));
        return await server.serve(request, depth);
      };
      return { actor: server.actor, onEnd: server.onEnd, serve };
    };
  }
}

/** Each isolate makes one write at a time, so it hears nothing from the leader while that waits. Returns the served writes. */
function overload(isolates: number): Promise<number> {
  return inWorld(conditions, async (world) => {
    world.timeline.isTracing = false;
    await begin(world);
    const users = Array.from({ length: isolates }, () => new User(world, "eu"));
    await Promise.all(users.map((user) => user.put()));
    addThreads(world);
    const endMs = world.nowMs + 10_000;
    let writes = 0;
    const write = async (user: User): Promise<void> => {
      while (world.nowMs < endMs) {
        const { status } = await user.put();
        if (status < 300 && world.nowMs < endMs) writes += 1;
      }
    };
    await Promise.all(users.map(write));
    return writes;
  });
}

test("the looks cost an overloaded group less than a twentieth of its writes", async () => {
  // Each write then waits for about three seconds.
  const isolates = 100;
  countLooks(false);
  const without = await overload(isolates);
  const looks = countLooks(true);
  const writes = await overload(isolates);
  expect(looks.count).toBeGreaterThan(0);
  expect(writes).toBeGreaterThan(0.95 * without);
});

test("the looks end with the write that has waited, and the group then gets no call", async () => {
  const looks = countLooks(true);
  await inWorld(conditions, async (world) => {
    const user = await begin(world);
    await world.sleep(restMs);
    served(await user.put());
    expect(looks.count).toBe(0);
    world.network.faults.set("weur", "hanging");
    served(await user.put());
    const whileWaiting = looks.count;
    expect(whileWaiting).toBeGreaterThan(0);
    world.network.faults.clear();
    await world.sleep(restMs);
    const deliveries = vi.spyOn(world.network, "deliveryOf");
    await world.sleep(10 * restMs);
    expect([looks.count, deliveries.mock.calls.length]).toEqual([whileWaiting, 0]);
  });
});

test("a write that waits a minute for a lost majority makes less than half of the Free plan's 1,000 calls", () =>
  inWorld(conditions, async (world) => {
    const user = await begin(world);
    served(await user.put());
    world.fail(world.placeOf("default/n1"), "hanging");
    world.fail(world.placeOf("default/n2"), "dark");
    let calls = 0;
    world.onCall = (from) => (calls += Number(!from.includes("/")));
    const { status, ms } = await world.ask(user.client, "PUT", "kv/k?timeout=60s");
    expect([status, ms > 59_000]).toEqual([503, true]);
    expect(calls).toBeLessThan(500);
  }));
