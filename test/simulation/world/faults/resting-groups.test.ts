/** Tests what callers meet at a resting group, in the shipped timing. */

import { describe, expect, test } from "vitest";
import { CallBudget } from "../../../../src/node/transport/call-budget.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { costs } from "../benchmark/costs.ts";
import { latencies } from "../benchmark/latencies.ts";
import { begin, restMs, served, tokenIn } from "../benchmark/scenes.ts";
import { cartClass, User } from "../user.ts";
import { inWorld, type World, type WorldSettings } from "../world.ts";

const conditions = { map: "A", commitMs: 15, keepLeader: true, scale: 0.2 } as const;
const nodes = ["n1", "n2", "n3"];

/** The user's isolate knows the leader, and the nodes have left memory. */
function afterRest<Value>(scene: (world: World, user: User) => Promise<Value>, more: Partial<WorldSettings> = {}) {
  return inWorld({ ...conditions, seed: 1, ...more }, async (world) => {
    const user = await begin(world);
    await world.sleep(restMs);
    return await scene(world, user);
  });
}

describe("a leader that has failed during the rest", () => {
  test.each([true, false])("is replaced while a write waits for it (keepLeader: %s)", async (keepLeader) => {
    const write = (world: World, user: User) => {
      world.network.faults.set("weur", "hanging");
      return user.put();
    };
    expect(served(await afterRest(write, { keepLeader })).ms).toBeLessThan(2500);
  });

  test.each(["hanging", "down"] as const)(
    "takes no write twice that was sent on a follower's word: %s",
    async (fault) => {
      const [written, read] = await afterRest(async (world) => {
        const deliveryOf = world.network.deliveryOf.bind(world.network);
        // The first attempt arrives when the successor has committed the second.
        world.network.deliveryOf = (passage) =>
          passage.to === "default/n1" && passage.what === internalPath.propose
            ? { kind: "arrives", afterMs: 3000 }
            : deliveryOf(passage);
        world.network.faults.set("weur", fault);
        const answer = await new User(world, "us").ask("POST", "kv/count/increment");
        world.network.faults.clear();
        await world.sleep(5000);
        return [answer, await new User(world, "eu").ask("GET", "kv/count")];
      });
      expect([written.status, read.text]).toEqual([201, "1"]);
    },
  );

  test("gets no write that can't be repeated", async () => {
    const answer = await afterRest((world) => {
      world.network.faults.set("weur", "hanging");
      return new User(world, "us").ask("POST", "batch", { body: '{"put":{"key":"k","value":"v"}}\n' });
    });
    expect(served(answer).text).not.toContain("error");
  });

  test("is replaced at once for a watch at another node", async () => {
    const opened = await afterRest((world) => {
      world.network.faults.set("weur", "down");
      return new User(world, "us").watch();
    });
    expect(served(opened).ms).toBeLessThan(1000);
  });

  test("wakes its successor when it returns", async () => {
    const written = await afterRest(async (world, user) => {
      world.network.faults.set("weur", "down");
      served(await new User(world, "us").put());
      await world.sleep(2 * restMs);
      world.network.faults.clear();
      return await user.put();
    });
    expect(served(written).ms).toBeLessThan(1000);
  });
});

test("a resting node stores the count of its start before its first frame, and not for a read", async () => {
  const counts = await afterRest(async (world) => {
    const object = world.object("default/n2");
    const stored = (): number =>
      object.sql.exec<{ at: number }>("SELECT incarnation AS at FROM raft_state").toArray()[0]!.at;
    const before = stored();
    served(await new User(world, "us").get());
    await world.sleep(restMs);
    const afterRead = stored();
    const atFrames: number[] = [];
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) => {
      if (passage.from === "default/n2" && passage.what === internalPath.raft) atFrames.push(stored());
      return deliveryOf(passage);
    };
    served(await new User(world, "us").get("?node=n2"));
    return [afterRead, ...new Set(atFrames)].map((count) => count - before);
  });
  expect(counts).toEqual([0, 1]);
});

test.each([
  [false, true],
  [true, false],
])("with idleWithLeases %s, a lock outlasts an outage of all nodes: %s", async (idleWithLeases, outlasts) => {
  const renewAfterOutage = async (world: World, user: User) => {
    const token = tokenIn(await user.ask("POST", "locks/l?ttl=60s"));
    await world.sleep(15_000);
    for (const node of nodes) world.network.faults.set(world.placeOf(`default/${node}`), "down");
    await world.sleep(70_000);
    world.network.faults.clear();
    return await user.ask("POST", `locks/l/renew?token=${token}`);
  };
  expect((await afterRest(renewAfterOutage, { idleWithLeases })).status).toBe(outlasts ? 200 : 409);
});

test("a key with a long lifetime does not keep its group awake", async () => {
  const rests = await afterRest(async (world, user) => {
    served(await user.put("k?ttl=1h"));
    await world.sleep(2000);
    return world.object("default/n1").node?.driver.raft.quiescent;
  });
  expect(rests).toBe(true);
});

describe("a key with a lifetime of a day ends in time", () => {
  const hourMs = 3_600_000;
  const statusAfter = (lastHour: (world: World, user: User) => Promise<void>) =>
    afterRest(async (world, user) => {
      served(await user.put("k?ttl=24h"));
      await world.sleep(23 * hourMs);
      await lastHour(world, user);
      await world.sleep(0.9 * hourMs);
      const before = await user.get();
      await world.sleep(0.2 * hourMs);
      return [before.status, (await user.get()).status];
    });

  test("if a deploy follows a read that woke the group", async () => {
    const statuses = await statusAfter(async (world, user) => {
      served(await user.ask("GET", "kv?limit=1000"));
      await world.sleep(200);
      for (const node of nodes) world.object(`default/${node}`).crash();
    });
    expect(statuses).toEqual([200, 404]);
  });

  test("if the first election after the rest fails", async () => {
    const statuses = await statusAfter(async (world, user) => {
      world.network.faults.set("weur", "down");
      const written = user.put("other");
      const isCandidate = (node: string) => world.object(`default/${node}`).node?.driver.raft.role === "candidate";
      while (!nodes.some(isCandidate)) await world.sleep(5);
      world.network.faults.set("enam", "down");
      await world.sleep(500);
      world.network.faults.delete("enam");
      await written;
      world.network.faults.clear();
    });
    expect(statuses).toEqual([200, 404]);
  });
});

describe("a replicated object", () => {
  const measure = async (name: string) =>
    (await [...latencies, ...costs].find((figure) => figure.name === name)!.measure(conditions)).values;

  test("answers a new isolate after a rest as soon as the store does", async () => {
    const writes = await measure("write, new isolate, group out of memory");
    const calls = await measure("replicated call, object out of memory");
    for (const [at, writeMs] of writes.entries()) expect(calls[at]).toBeLessThan(writeMs + 3);
  });

  test("takes all callers into one batch", async () => {
    expect((await measure("replicated calls of 20 callers"))[0]).toBeGreaterThan(270);
  });

  test("keeps a call that its leader has answered and not applied", async () => {
    const counts = await afterRest(
      async (world, user) => {
        const leader = world.object("cart/n1");
        const count = () => leader.sql.exec("SELECT 1 FROM items WHERE id = 7").toArray().length;
        served(await user.add(7));
        const before = count();
        leader.crash();
        served(await user.add(8));
        return [before, count()];
      },
      { nodeClass: cartClass },
    );
    expect(counts).toEqual([0, 1]);
  });

  test("migrates before the first call after a deploy that it has slept through", async () => {
    const version = await afterRest(
      async (world, user) => {
        for (const node of nodes) Object.assign(world.object(`cart/${node}`).nodeClass, { version: 2 });
        served(await user.add(7));
        return world
          .object(`cart/${world.leader("cart")}`)
          .sql.exec("SELECT version FROM replicated_state")
          .toArray();
      },
      { nodeClass: cartClass },
    );
    expect(version).toEqual([{ version: 2 }]);
  });
});

test("a node of five finds the nodes of another object behind two that hang", async () => {
  const reached = await inWorld({ ...conditions, seed: 1 }, async (world) => {
    const budget = new CallBudget();
    budget.configure(["n2", "n3", "n4", "n5"], 500);
    const call = (callee: string) => {
      const signal = AbortSignal.timeout(600);
      const make = () =>
        new Promise<boolean>((resolve) => {
          signal.addEventListener("abort", () => resolve(false));
          if (callee.startsWith("healthy")) setTimeout(() => resolve(true), 100);
        });
      return budget.run(callee, make, signal).catch(() => false);
    };
    const search = () => Promise.all(["hanging1", "hanging2", "healthy1", "healthy2"].map(call));
    await world.sleep(1);
    await search();
    return await search();
  });
  expect(reached).toEqual([false, false, true, true]);
});
