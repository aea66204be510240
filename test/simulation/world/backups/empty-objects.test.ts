/** Tests the law that an empty object or state machine never passes for one whose data is in the bucket. */

import { describe, expect, test } from "vitest";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { raftGroup, replicate } from "../../../../src/index.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { decode, journal, nodeClassOf } from "../machines/scene.ts";
import { play } from "../world.ts";
import { Bucket, dayMs, PlainRoom, Room, Rooms } from "./backed-up-rooms.ts";

class ReadRoom extends Room {
  static override readonly reads = ["lines"];
}

/** Each group has a list, whose length a read returns. */
class Lists extends Rooms {
  readonly names: readonly string[] = ["a", "team/ü 1"];

  add(name: string): Promise<unknown> {
    return this.room(name, (room) => room.say("x"));
  }

  async count(name: string): Promise<number> {
    return (await this.lines(name)).length;
  }

  admin<Result>(name: string, work: (admin: Admin) => Promise<Result>): Promise<Result> {
    return this.room(name, ({ $admin }) => work($admin));
  }
}

interface Admin {
  delete(): Promise<void>;
  create(): Promise<void>;
  acceptEmpty(): Promise<void>;
  exportStream(): Promise<ReadableStream>;
}

class Journals extends Lists {
  override readonly names = ["a", "b"];

  override envOf(from: string): Env {
    const env = super.envOf(from);
    // The simulated ids can't show a node its binding.
    return from.includes("/") ? { ...env, RAFT_NODE: Reflect.get(env, "ROOM") as never } : env;
  }

  override add(name: string): Promise<unknown> {
    return this.group(name, (group) => group.propose("x"));
  }

  override async count(name: string): Promise<number> {
    return Number(decode(await this.group(name, (group) => group.query())));
  }

  override admin<Result>(name: string, work: (admin: Admin) => Promise<Result>): Promise<Result> {
    return this.group(name, ({ $admin }) => work($admin));
  }

  private group<Result>(name: string, work: (group: ReturnType<typeof raftGroup>) => Promise<Result>): Promise<Result> {
    return this.withEnv((env) => work(raftGroup(Reflect.get(env, "ROOM") as never, name, { env })));
  }
}

const failureOf = (call: Promise<unknown>): Promise<(Error & { code?: string; ambiguous?: boolean }) | null> =>
  call.then(
    () => null,
    (error: unknown) => error as Error,
  );

const outages: readonly ((bucket: Bucket) => unknown)[] = [
  (bucket) => bucket.fail(/^/),
  (bucket) => (bucket.fake.delayMs = () => 60_000),
];

function heal(bucket: Bucket): void {
  bucket.fail(null);
  bucket.fake.delayMs = () => 0;
}

describe.each([
  ["a Replicated class", Lists, ReadRoom],
  ["a wrapped class", Lists, replicate(PlainRoom)],
  ["a state machine", Journals, nodeClassOf((sql) => exactlyOnce(sql, journal(sql)))],
])("the groups of %s", (_, Kind, Class) => {
  /** The first deployment saves two entries in each group, and deletes `gone`. With the same id, the second has lost its nodes. */
  async function afterLoss(id: "first" | "renamed", scene: (world: Lists) => Promise<void>): Promise<void> {
    const bucket = new Bucket();
    const endMs = await play(new Kind(Class, { bucket }), async (world) => {
      for (const name of [...world.names, ...world.names, "gone"]) await world.add(name);
      await world.sleep(2000);
      await world.backUp();
      await world.admin("gone", (admin) => admin.delete());
      await world.sleep(2000);
      await world.backUp();
      return world.nowMs;
    });
    await play(new Kind(Class, { bucket, id }), async (world) => {
      await world.sleep(endMs + 60_000);
      await scene(world);
    });
  }

  /** Runs the command that a refusal names. */
  async function follow(world: Lists, name: string, remedy: RegExp): Promise<void> {
    const refusal = await failureOf(world.count(name));
    expect(refusal).toMatchObject({ code: "awaits_restore", ambiguous: false });
    const commands = [...refusal!.message.matchAll(/`raftctl ([^`]+)`/g)].map(([, line]) => line!);
    expect(await world.raftctl(`${commands.find((line) => remedy.test(line))} --yes`)).toMatch(/exit 0$/);
  }

  test.each(seeds({ share: 2, all: 40 }))(
    "refuse each call until they are restored, whatever the bucket does (seed %i)",
    (seed) =>
      afterLoss(seed % 2 === 0 ? "first" : "renamed", async (world) => {
        const random = new Random(seed, "calls");
        const exportOf = (name: string) =>
          world.admin(name, async (admin) => await (await admin.exportStream()).cancel());
        const calls = [
          (name: string) => world.add(name),
          (name: string) => world.count(name),
          exportOf,
          (name: string) => world.admin(name, (admin) => admin.create()).then(() => world.count(name)),
        ];
        for (let step = 0; step < 12; step += 1) {
          if (random.chance(0.3)) random.pick(outages)(world.r2);
          const [call, name] = [random.pick(calls), random.pick(world.names)];
          const failure = await failureOf(call(name));
          // An export does not start a state machine, so it finds none before the first other call.
          const mayBeUnknown = world instanceof Journals && call === exportOf;
          expect(failure?.message).toMatch(mayBeUnknown ? /accept-empty|There is no group/ : /accept-empty/);
          heal(world.r2);
          if (random.chance(0.2)) await world.deploy();
          if (random.chance(0.2)) await world.sleep(40 * dayMs).then(() => world.backUp());
        }
        await world.sleep(60_000);
        for (const name of world.names) {
          await follow(world, name, /restore/);
          expect(await world.count(name)).toBe(2);
        }
        expect([await world.count("gone"), await world.count("new")]).toEqual([0, 0]);
      }),
  );

  test.each([/restore/, /accept-empty.*--all/])("are named by health from their first refusal until %s", (remedy) =>
    afterLoss("first", async (world) => {
      const awaiting = async (): Promise<unknown[]> =>
        (await world.http("deployment/health")).findings.filter(({ code }) => code === "awaits_restore");
      await failureOf(world.add("a"));
      await world.add("new");
      for (const waitMs of [5000, dayMs]) {
        await world.sleep(waitMs);
        expect(await awaiting()).toMatchObject([{ group: "ROOM/a", advice: expect.stringMatching(remedy) as unknown }]);
      }
      expect(await world.raftctl("status --once --group ROOM/a")).toContain("refuses calls");
      await follow(world, "a", remedy);
      await world.sleep(50_000);
      expect(await awaiting()).toEqual([]);
    }),
  );

  test.each(seeds({ share: 4, all: 40 }))(
    "lose no write, and get no deleted data back, however often all groups are restored (seed %i)",
    (seed) =>
      afterLoss(seed % 2 === 0 ? "first" : "renamed", async (world) => {
        const random = new Random(seed, "repetitions");
        const counts = new Map([...world.names.map((name) => [name, 2] as const), ["new", 0], ["gone", 0]]);
        const restore = `restore --all-groups --yes${seed % 4 < 2 ? "" : " --keep-existing"}`;
        for (let round = 0; round < 3; round += 1) {
          for (const [name, count] of counts) {
            if ((await failureOf(world.add(name))) === null) counts.set(name, count + 1);
          }
          await world.sleep(2000);
          if (random.chance(0.5)) await world.backUp();
          expect(await world.raftctl(restore)).toMatch(/exit 0$/);
          for (const [name, count] of counts) expect([name, await world.count(name)]).toEqual([name, count]);
        }
        expect(await world.raftctl("restore --all-groups --dry-run")).toContain("0 objects would be restored");
      }),
  );

  test("start empty once they are accepted, alone or with their class, and a refusal lists only once", () =>
    afterLoss("renamed", async (world) => {
      const [one = "", other = ""] = world.names;
      await failureOf(world.count(other));
      world.r2.calls.length = 0;
      for (let round = 0; round < 4; round += 1) await failureOf(world.count(other)).then(() => world.sleep(12_000));
      expect(world.r2.calls.filter((call) => call.startsWith("list"))).toEqual([]);
      await follow(world, one, /accept-empty(?!.*--all)/);
      await world.deploy();
      // One finding is about the class, and one about the object that was refused.
      expect([await world.count(one), await world.findings()]).toEqual([0, ["awaits_restore", "awaits_restore"]]);
      await follow(world, other, /accept-empty.*--all/);
      await world.add(other);
      await world.sleep(2000);
      expect([await world.count(other), await world.findings()]).toEqual([1, []]);
    }));

  test("need no bucket once they have data, are deleted or are accepted", () =>
    play(new Kind(Class), async (world) => {
      for (const name of ["used", "deleted"]) await world.add(name);
      await world.sleep(2000);
      await world.backUp();
      world.r2.fail(/^/);
      await world.admin("deleted", (admin) => admin.delete().then(() => admin.create()));
      await world.deploy();
      expect((await failureOf(world.add("new")))?.message).toMatch(/bucket has not responded.*acceptEmpty/);
      await world.admin("new", (admin) => admin.acceptEmpty());
      for (const name of ["used", "deleted", "new"]) await world.add(name);
      expect([await world.count("used"), await world.count("deleted"), await world.count("new")]).toEqual([2, 1, 1]);
    }));
});
