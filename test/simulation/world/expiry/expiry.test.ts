/** Tests that deleted data leaves all nodes in time, that other data stays, and how often a quiet group wakes for it. */

import { describe, expect, test } from "vitest";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { groupTarget } from "../../../../src/group/base/target.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { isLong, seeds } from "../../../harness/extent.ts";
import { day, hour, inProject, minute, type World } from "../world.ts";
import { inRequest, type Kind, kinds, libraries, type Library, placesOf } from "./customers.ts";

/** `keepDays` of a new project, and the three days of the guarantees. */
const boundMs = 33 * day;

const nodesOf = (world: World, { group }: Kind) =>
  [...world.objects.values()].filter(({ name }) => name.startsWith(`${group}/`) && !name.includes("/_"));

function deploy(world: World, kind: Kind, library: Library, nodes = nodesOf(world, kind)): void {
  world.nodeClass = kind.nodeClass(library);
  for (const node of nodes) Object.assign(node, { nodeClass: world.nodeClass }).crash();
}

async function change(world: World, { group }: Kind, changed: object): Promise<void> {
  const request = { changes: [changed], force: true };
  await inRequest(world, (env) =>
    new ClusterClient().administer(groupTarget(env, group), internalPath.members, request),
  );
  await world.sleep(minute);
}

/** Returns on which days of this time a node of the group has started. */
async function wakesWithin(world: World, kind: Kind, days: number): Promise<number[]> {
  const starts = (): number => nodesOf(world, kind).reduce((sum, { instances }) => sum + instances, 0);
  const wakes: number[] = [];
  await world.sleep(hour);
  for (let passed = 0; passed < days; passed += 1) {
    const before = starts();
    await world.sleep(day);
    if (starts() > before) wakes.push(passed);
  }
  return wakes;
}

describe.each(Object.entries(kinds))("in a group of the kind %s", (_, kind) => {
  const inNewProject = (seed: number, scene: (world: World) => Promise<void>, library = libraries.today) =>
    inProject(
      { seed, nodeClass: kind.nodeClass(library), vars: { RAFT_BACKUPS: undefined, RAFT_REPAIR: undefined } },
      scene,
    );

  test.each(seeds({ share: 2, all: 60 }))("a deleted customer leaves every table in time, seed %i", (seed) =>
    inNewProject(seed, async (world) => {
      const { random } = world;
      const customers = kind.open(world);
      const [present, dueMs, members] = [[] as string[], new Map<string, number>(), ["n1", "n2", "n3"]];
      let count = 0;
      const add = async (): Promise<void> => {
        present.push(`c${(count += 1)}@example.com`);
        await customers.add(present.at(-1)!);
      };
      const remove = async (): Promise<void> => {
        const [name] = present.splice(random.between(0, present.length - 1), 1);
        if (name === undefined) return;
        await customers.remove(name);
        dueMs.set(name, world.nowMs + boundMs);
      };
      const pass = async (durationMs: number): Promise<void> => {
        const endMs = world.nowMs + durationMs;
        for (const [name, atMs] of dueMs) {
          if (atMs > endMs) break;
          await world.sleep(Math.max(0, atMs - world.nowMs));
          expect(placesOf(world, name)).toEqual([]);
          dueMs.delete(name);
        }
        await world.sleep(Math.max(0, endMs - world.nowMs));
      };
      const whileAway = async (work: (id: string) => Promise<void>): Promise<void> => {
        const id = random.pick(members);
        const node = world.object(`${kind.group}/${id}`);
        node.isDown = true;
        node.suspend();
        await work(id);
        await world.sleep(5 * minute);
        world.heal();
      };
      const replace = async (id = random.pick(members)): Promise<void> => {
        const added = `new${(count += 1)}`;
        await change(world, kind, { action: "add", id: added, role: "voter", promote: false, locationHint: "weur" });
        await change(world, kind, { action: "remove", id });
        members.splice(members.indexOf(id), 1, added);
      };
      const trickle = async (): Promise<void> => {
        for (let calls = random.between(4, 60); calls > 0; calls -= 1) {
          await (present.length > 3 ? remove() : add());
          await pass(0.7 * day);
        }
      };
      const steps = [
        add,
        remove,
        remove,
        trickle,
        replace,
        () => whileAway(remove),
        () => whileAway(replace),
        () => world.deploy(),
      ];
      for (let first = 0; first < 3; first += 1) await add();
      for (let step = 0; step < 6; step += 1) {
        await random.pick(steps)();
        await pass(random.pick([minute, day, 12 * day, 31.5 * day, 50 * day]));
      }
      await random.pick([remove, () => whileAway(remove)])();
      await pass(boundMs);

      expect(await wakesWithin(world, kind, 100)).toEqual([]);
      expect(nodesOf(world, kind).filter(({ alarmAtMs }) => alarmAtMs !== null)).toEqual([]);
      for (const name of present) {
        const holders = placesOf(world, name).map((place) => place.split(/[/ ]/)[1]);
        expect(new Set(holders)).toEqual(new Set(members));
      }
      expect((await customers.list()).toSorted()).toEqual(present.toSorted());
    }),
  );

  test("a group that is never called again wakes once", () =>
    inNewProject(1, async (world) => {
      const customers = kind.open(world);
      for (const name of ["ada@example.com", "bob@example.com"]) await customers.add(name);
      await customers.remove("ada@example.com");
      expect(await wakesWithin(world, kind, 100)).toHaveLength(1);
      expect(placesOf(world, "ada@example.com")).toEqual([]);
    }));

  test("a follower that is away for longer deletes the customer within a day of its return", () =>
    inNewProject(1, async (world) => {
      const customers = kind.open(world);
      await customers.add("ada@example.com");
      await world.sleep(40 * day);
      const away = nodesOf(world, kind).find(({ name }) => !name.endsWith(`/${world.leader(kind.group)}`))!;
      away.isDown = true;
      await customers.remove("ada@example.com");
      await world.sleep(35 * day);
      world.heal();
      await world.sleep(day);
      expect(placesOf(world, "ada@example.com")).toEqual([]);
    }));

  test("a group that went idle under the previous release deletes the customer once it is touched, and can go back", () =>
    inNewProject(
      1,
      async (world) => {
        const customers = kind.open(world);
        for (const name of ["ada@example.com", "bob@example.com"]) await customers.add(name);
        await customers.remove("ada@example.com");
        await world.sleep(100 * day);
        deploy(world, kind, libraries.today);
        expect(placesOf(world, "ada@example.com")).not.toEqual([]);
        await customers.list();
        await world.sleep(hour);
        expect(placesOf(world, "ada@example.com")).toEqual([]);
        deploy(world, kind, libraries.previous);
        await customers.add("eve@example.com");
        expect(await customers.list()).toEqual(["bob@example.com", "eve@example.com"]);
      },
      libraries.previous,
    ));

  test.each(isLong ? [1, 2] : [1])("with %i nodes of the previous release, no node differs or stops", (old) =>
    inNewProject(old, async (world) => {
      const customers = kind.open(world);
      const events: unknown[] = [];
      world.onLog = ({ event }) => void events.push(event);
      await customers.add("bob@example.com");
      deploy(world, kind, libraries.previous, nodesOf(world, kind).slice(-old));
      for (let call = 0; call < 24; call += 1) {
        await customers.add(`c${call}@example.com`);
        await world.sleep(0.7 * day);
        await customers.remove(`c${call}@example.com`);
        await world.sleep(0.7 * day);
      }
      expect(events.filter((event) => /diver|paused|abort|failed/.test(String(event)))).toEqual([]);
      deploy(world, kind, libraries.today);
      expect(await customers.list()).toEqual(["bob@example.com"]);
      await world.sleep(boundMs);
      expect(placesOf(world, "@example.com")).toEqual(placesOf(world, "bob@example.com"));
      expect(placesOf(world, "c23@example.com")).toEqual([]);
    }),
  );
});
