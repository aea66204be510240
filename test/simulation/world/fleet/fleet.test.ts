/** Tests a small fleet of rooms that moves in and back. `npm run simulate -- fleet` plays the same scene with thousands. */

import { expect, test } from "vitest";
import { Fleet, type Room } from "./fleet.ts";
import { playFleet } from "./scene.ts";
import { play } from "../world.ts";

test("rooms keep their writes through a move, an outage, backups and the way back", async () => {
  const { calls, phases } = await playFleet({ count: 5, seed: 1, busyPercent: 80 });
  expect(calls.unexplained).toEqual([]);
  expect(calls.acknowledged).toBeGreaterThanOrEqual(16);
  // Each of the day's two tours of the bucket reads the class's registry. The scene itself asserts that no room is called.
  expect(phases.find(({ name }) => name === "an idle day")).toMatchObject({ requests: 2, rows: 0 });
});

function withRoom(scene: (fleet: Fleet, room: Room) => Promise<void>): Promise<void> {
  return play(new Fleet(1), (fleet) => fleet.populate(1).then(() => scene(fleet, fleet.rooms[0]!)));
}

test("a move that times out advises a retry", () =>
  withRoom(async (fleet, room) => {
    fleet.deployOn(fleet.plainObjectOf(String(room.id)), "in");
    await fleet.sweep("in");
    const own = fleet.placeOf(fleet.plainObjectOf(String(room.id)));
    for (const region of fleet.regions.values()) if (region !== own) fleet.network.faults.set(region, "down");
    await expect(fleet.sweep("in")).rejects.toThrow("It is safe to retry the move.");
  }));

test("the check finds a call that the platform has delivered twice", () =>
  withRoom(async (fleet, room) => {
    fleet.repeatsCalls = true;
    await fleet.say(room, "plain");
    await expect(fleet.checkPlain()).rejects.toThrow("line 20 of room:0 is doubled");
  }));

test("the check finds the write that an outdated backup, or a rollback without a move back, has lost", () =>
  withRoom(async (fleet, room) => {
    fleet.deployOn(fleet.plainObjectOf(String(room.id)), "in");
    await fleet.sweep("in");
    await fleet.sleep(5000);
    await fleet.backUp("in");
    await fleet.checkBackups();
    await fleet.say(room, "in");
    await expect(fleet.checkBackups()).rejects.toThrow("line 20 of room:0 is lost in its backup");
    await expect(fleet.checkPlain()).rejects.toThrow("line 20 of room:0 is lost in the plain object");
  }));
