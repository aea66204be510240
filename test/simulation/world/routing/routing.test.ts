/** Tests reads without the leader, and repetitions of writes, in the shipped timing. */

import { describe, expect, test } from "vitest";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { Passage } from "../../system/network.ts";
import { bearer, begin, restMs, served, warm } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

function play<Value>(scene: (world: World, admin: User) => Promise<Value>, mayDiffer = false): Promise<Value> {
  return inWorld({ map: "A", commitMs: 15, keepLeader: false, seed: 1, mayDiffer }, async (world) =>
    scene(world, await begin(world)),
  );
}

function lose({ network }: World, isLost: (passage: Passage) => boolean): void {
  const deliver = network.deliveryOf.bind(network);
  network.deliveryOf = (passage) => (isLost(passage) ? { kind: "lost", noticedAfterMs: 100 } : deliver(passage));
}

const elections = (world: World) => [...world.leaders.values()].flat().length;

describe("a quorum read", () => {
  test("wakes neither its group nor that of its token", async () => {
    const seen = await play(async (world) => {
      const headers = await bearer(world);
      await world.sleep(restMs);
      const before = elections(world);
      const { trips } = served(await new User(world, "us").get("", headers));
      await world.sleep(10_000);
      return [trips, elections(world) - before];
    });
    expect(seen).toEqual([4, 0]);
  });

  test("does not wait for a region that hangs, and then wakes the group", async () => {
    const seen = await play(async (world) => {
      await world.sleep(restMs);
      world.network.faults.set("weur", "hanging");
      const { ms } = served(await new User(world, "eu").get());
      await world.sleep(5000);
      return [ms < 100, world.leader() === "n1"];
    });
    expect(seen).toEqual([true, false]);
  });

  test("lets a group that is only read find a node whose data differs", async () => {
    const state = await play(async (world, admin) => {
      await world.sleep(restMs);
      world.object("default/n3").sql.exec("UPDATE kv_revisions SET time_ms = 5");
      const before = elections(world);
      for (let read = 0; read < 1000 && elections(world) === before; read += 1) await admin.ask("GET", "kv/other");
      await world.sleep(restMs);
      return (await admin.ask("GET", "cluster")).text;
    }, true);
    expect(state).toContain('"rebuilt"');
  });

  test.each(["learner", "voter"])("stops a former majority after a recovery from an unlisted %s", async (role) => {
    const read = await play(async (world, admin) => {
      served(await admin.ask("POST", "cluster/members", { body: JSON.stringify({ id: "n4", role }) }));
      await world.sleep(restMs);
      const founders = ["n1", "n2", "n3"].map((id) => world.object(`default/${id}`));
      for (const founder of founders) founder.isDown = true;
      const body = JSON.stringify({ node: "n4", confirm: recoveryConfirmation });
      served(await admin.ask("POST", "cluster/recover?timeout=30s", { body }));
      served(await admin.ask("PUT", "kv/k", { body: "new" }));
      await world.sleep(restMs);
      for (const founder of founders) founder.isDown = false;
      await new User(world, "us").get();
      await world.sleep(1000);
      return await new User(world, "us").get();
    });
    expect(read.text).toBe("new");
  });

  test("leaves a group with unlisted members idle", async () => {
    const added = await play(async (world, admin) => {
      const changes = [{ add: { id: "n4", promote: true } }, { add: { id: "n5", role: "learner" } }];
      served(await admin.ask("POST", "cluster/members", { body: JSON.stringify({ changes }) }));
      await world.sleep(2 * restMs);
      const before = elections(world);
      served(await new User(world, "us").get());
      await world.sleep(10_000);
      return elections(world) - before;
    });
    expect(added).toBe(0);
  });

  test("sees a write that the nearest voter has missed", async () => {
    const read = await play(async (world, admin) => {
      lose(world, ({ to, what }) => to === "default/n2" && what === internalPath.raft);
      served(await admin.ask("PUT", "kv/k", { body: "new" }));
      return await new User(world, "us").get();
    });
    expect(read.text).toBe("new");
  });

  test("sees a write whose commit only the lost leader knew", async () => {
    const read = await play(async (world, admin) => {
      const { log } = world.object("default/n1").node!.driver.raft;
      const before = log.commitIndex;
      lose(world, ({ from, what }) => from === "default/n1" && what === internalPath.raft && log.commitIndex > before);
      served(await admin.ask("PUT", "kv/k", { body: "new" }));
      world.network.faults.set("weur", "down");
      return await new User(world, "eu").get();
    });
    expect(read.text).toBe("new");
  });

  test("leaves a large value, and an index that no voter has, to the leader", async () => {
    const [large, future] = await play(async (world, admin) => {
      served(await admin.ask("PUT", "kv/large", { body: "v".repeat(70_000) }));
      await world.sleep(1000);
      return [
        await new User(world, "eu").ask("GET", "kv/large"),
        await new User(world, "eu").get("?min_index=999"),
      ] as const;
    });
    expect([large.node, large.text.length]).toEqual(["n1", 70_000]);
    expect(future.text).toContain("future_index");
  });
});

describe("a write without a key whose response is lost", () => {
  /** Returns the response to an increment, and the value afterwards. */
  const increment = (atLoss: (world: World) => void) =>
    play(async (world) => {
      const user = await warm(world, "eu");
      lose(world, ({ what, way }) => {
        const isLost = what === internalPath.propose && way === "answer";
        if (isLost) void world.sleep(90).then(() => atLoss(world));
        return isLost;
      });
      const { text } = await user.ask("POST", "kv/n/increment");
      await world.sleep(5000);
      return [JSON.parse(text) as unknown, (await user.ask("GET", "kv/n")).text];
    });

  test("gets its result from the same leader", async () => {
    expect(await increment(() => {})).toMatchObject([{ value: "1" }, "1"]);
  });

  test("gets its result from the next leader", async () => {
    expect(await increment((world) => world.network.faults.set("weur", "down"))).toMatchObject([{ value: "1" }, "1"]);
  });

  test("stays ambiguous if the leader has lost the result in a restart", async () => {
    const restart = (world: World) => world.object("default/n1").crash();
    expect(await increment(restart)).toMatchObject([{ error: { code: "unavailable", ambiguous: true } }, "1"]);
  });
});

test("a write with a key is acknowledged although each call takes three seconds", async () => {
  const { status } = await play(async ({ network }, admin) => {
    const deliver = network.deliveryOf.bind(network);
    network.deliveryOf = (passage) =>
      passage.what === internalPath.propose ? { kind: "arrives", afterMs: 1500 } : deliver(passage);
    return await admin.put("k", { "idempotency-key": "slow" });
  });
  expect(status).toBe(200);
});
