/** Tests the callbacks and returned targets of a wrapped class through drawn faults, and through a move back to its plain object. */

import { expect, test } from "vitest";
import { replicas } from "../../../../src/index.ts";
import { seeds } from "../../../harness/extent.ts";
import { Fleet, type Room } from "../fleet/fleet.ts";
import type { Pen, PlainRoom, Report } from "../fleet/room.ts";
import type { RoomsEnv } from "../fleet/rooms-world.ts";
import { play } from "../world.ts";

interface RoomStub extends Pick<PlainRoom, "sayEach" | "content"> {
  pen(): Promise<Rpc.Stub<Pen>>;
}

const stubOf = (env: RoomsEnv, { id }: Room): RoomStub => replicas(env.SAFE_ROOM, env).movingFrom(env.OLD_ROOM).get(id);

async function replicatedRoom(fleet: Fleet): Promise<Room> {
  await fleet.populate(1);
  await fleet.rollOut("plain", "in", 0);
  await fleet.sweep("in");
  return fleet.rooms[0]!;
}

/** Makes one request that lends callbacks or holds a target. The ledger takes all that the room reports to it. */
function visit(fleet: Fleet, room: Room, reported: string[]): Promise<void> {
  const [{ random }, { ledger }] = [fleet, room];
  const pause = (): Promise<void> => new Promise((resolve) => void setTimeout(resolve, random.below(300)));
  const report: Report = (line, position) => {
    reported.push(line);
    ledger.acknowledge([line], position);
    return pause();
  };
  const lines = (): string[] => Array.from({ length: 1 + random.below(4) }, () => ledger.newLine());
  return fleet.request("in", async (env) => {
    const stub = stubOf(env, room);
    if (random.chance(0.5)) return await stub.sayEach(lines(), report);
    const pen = await stub.pen();
    for (const line of lines()) await report(line, await Promise.resolve(pen.say(line)));
    return await pen.sayEach(lines(), report);
  });
}

async function strikeLeader(fleet: Fleet, { group }: Room): Promise<void> {
  const name = `${group}/${fleet.leader(group)}`;
  if (fleet.random.chance(0.4)) {
    // The callers still hear from a leader without followers, so it could report what the next leader never gets.
    const followers = fleet.nodesOf(group).filter((other) => other !== name);
    for (const follower of followers) fleet.fail(fleet.placeOf(follower), "down");
    await fleet.sleep(500);
    fleet.heal();
  }
  const fault = fleet.random.pick(["hanging", "down", "dark", "failing", "slow", "crash", "replace"] as const);
  if (fault === "crash" || fault === "replace") fleet.object(name)[fault]();
  else fleet.fail(fleet.placeOf(name), fault);
  await fleet.sleep(fleet.random.pick([500, 15_000, 15_000]));
  fleet.heal();
}

test.each(seeds({ share: 4, all: 30 }))(
  "nothing that a callback or a target has reported is lost, and no call runs twice: seed %i",
  (seed) =>
    play(new Fleet(seed), async (fleet) => {
      const [room, reported, failures] = [await replicatedRoom(fleet), [] as string[], [] as unknown[]];
      for (let round = 0; round < 8; round += 1) {
        const visits = Array.from({ length: 4 }, async () => {
          await fleet.sleep(fleet.random.below(500));
          await visit(fleet, room, reported).catch((error: unknown) => failures.push(error));
        });
        await Promise.all([
          ...visits,
          fleet.sleep(200 + fleet.random.below(800)).then(() => strikeLeader(fleet, room)),
        ]);
        await fleet.sleep(5000);
      }
      await visit(fleet, room, reported);
      room.ledger.check(await fleet.request("in", (env) => stubOf(env, room).content()), "the group");
      expect(reported).toEqual([...new Set(reported)]);
      expect(reported.length).toBeGreaterThan(20);
      expect(failures).toContainEqual(expect.objectContaining({ interrupted: true }));

      // No lost caller and no lease keeps the nodes in memory.
      await fleet.sleep(600_000);
      expect(fleet.nodesOf(room.group).filter((name) => fleet.object(name).isBusy)).toEqual([]);
    }),
);

test.each(["target", "callback"])(
  "a %s fails when its object moves back, and the plain object has all that it has reported",
  (kind) =>
    play(new Fleet(1), async (fleet) => {
      const room = await replicatedRoom(fleet);
      const lines = Array.from({ length: 2000 }, () => room.ledger.newLine());
      const begun = Promise.withResolvers<void>();
      const report: Report = (line, position) => {
        room.ledger.acknowledge([line], position);
        begun.resolve();
      };
      const held = fleet.request("in", async (env) => {
        if (kind === "callback") return await stubOf(env, room).sayEach(lines, report);
        const pen = await stubOf(env, room).pen();
        for (const line of lines) report(line, await Promise.resolve(pen.say(line)));
        return undefined;
      });
      const outcome = held.catch((error: unknown) => error);
      await begun.promise;
      // The nodes keep their instances, so only the move can end the reference.
      fleet.deployOn(fleet.plainObjectOf(String(room.id)), "back");
      // An open call defers the move, until the third attempt interrupts it.
      const moveBack = (): Promise<void> => fleet.sweep("back");
      await moveBack().catch(moveBack).catch(moveBack);
      expect(await outcome).toMatchObject({ interrupted: true });
      await fleet.checkPlain();
    }),
);
