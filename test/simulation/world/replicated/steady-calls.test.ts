/** Tests steady calls of replicated objects while a region begins to hang. */

import { expect, test, vi } from "vitest";
import { ClassMachine } from "../../../../src/classes/machine/class-machine.ts";
import { extent, seeds } from "../../../harness/extent.ts";
import { Invocation } from "../../system/invocation.ts";
import { begin } from "../benchmark/scenes.ts";
import { cartClass, User } from "../user.ts";
import { inWorld } from "../world.ts";

const settings = { map: "A", commitMs: 21, keepLeader: true, nodeClass: cartClass } as const;

test.each(["Durable Object", "Worker"])(
  "the calls of a %s to ten distant objects are prompt again after a hang",
  async (caller) => {
    await inWorld({ ...settings, seed: 1 }, async (world) => {
      await begin(world);
      world.timeline.isTracing = false;
      const [user, object] = [new User(world, "as"), new Invocation()];
      user.passesContext = () => caller === "Worker";
      for (let cart = 0; cart < 10; cart += 1) await user.callFrom(object, cart, "write");
      world.network.faults.set(world.regions.get(world.leader("cart0")!)!, "hanging");
      const open = new Set<number>();
      for (let call = 0; call < extent({ share: 250, all: 400 }); call += 1) {
        if (call === 70) world.network.faults.clear();
        open.add(call);
        void user.callFrom(object, call % 10, "write").then(() => open.delete(call));
        await world.sleep(100);
      }
      expect(open.size).toBeLessThan(10);
    });
  },
);

test.each(seeds({ share: 1, all: 2 }))(
  "stale reads do not restart the successor of a leader, seed %i",
  async (seed) => {
    const applied = vi.spyOn(ClassMachine.prototype, "apply");
    await inWorld({ ...settings, seed }, async (world) => {
      await begin(world);
      const users = (["eu", "us", "as"] as const).map((place) => new User(world, place));
      await users[0]!.callFrom(new Invocation(), 0, "write");
      for (let round = 0; round < 200; round += 1) {
        if (round === 40) world.network.faults.set(world.regions.get(world.leader("cart0")!)!, "hanging");
        for (const user of users) void user.callFrom(new Invocation(), 0, "stale read");
        if (round < 45) void users[0]!.callFrom(new Invocation(), 0, "write");
        await world.sleep(25);
      }
      expect(await users[0]!.callFrom(new Invocation(), 0, "write")).toBe(true);
    });
    const machines = new Set(applied.mock.contexts);
    applied.mockRestore();
    // `begin` has created another object.
    expect(machines.size).toBe(2 * 3);
  },
);

test.each([true, false])(
  "a caller whose six calls are taken holds up no other request; an object: %s",
  async (isObject) => {
    const served = await inWorld({ ...settings, seed: 1 }, async (world) => {
      await begin(world);
      world.timeline.isTracing = false;
      const [user, busy] = [new User(world, "us"), new Invocation()];
      user.passesContext = (caller) => !isObject || caller !== busy;
      await user.callFrom(busy, 0, "write");
      for (let call = 0; call < 6; call += 1) void busy.call(() => new Promise(() => {}));
      const others = [];
      for (let call = 1; call <= 200; call += 1) {
        void user.callFrom(busy, 0, "write");
        if (call % 20 === 0) others.push(user.callFrom(new Invocation(), 0, "write"));
        await world.sleep(100);
      }
      return await Promise.all(others);
    });
    expect(served.filter((isServed) => !isServed)).toEqual([]);
  },
);

test("stale reads that never leave their request delay no others", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    await begin(world);
    const [user, busy] = [new User(world, "us"), new Invocation()];
    await user.callFrom(busy, 0, "write");
    for (let call = 0; call < 6; call += 1) void busy.call(() => new Promise(() => {}));
    const timed = async (startMs = world.nowMs): Promise<number> =>
      (await user.callFrom(new Invocation(), 0, "stale read")) ? world.nowMs - startMs : Infinity;
    const timesMs = [];
    for (let call = 1; call <= 100; call += 1) {
      void user.callFrom(busy, 0, "stale read");
      if (call % 5 === 0) timesMs.push(timed());
      await world.sleep(200);
    }
    expect(Math.max(...(await Promise.all(timesMs)))).toBeLessThan(2000);
  });
});
