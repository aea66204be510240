/**
 * Tests the law of the backups against a bucket that fails, is locked, expires keys, and is emptied or replaced: after a trigger,
 * each group and each object that is in use has a backup that restores, or health names it.
 */

import { describe, expect, test } from "vitest";
import type { GroupState } from "../../../src/client/index.ts";
import { replicate } from "../../../src/index.ts";
import { FakeBucket, temporaryErrors } from "../../backup/fake-bucket.ts";
import { Random } from "../../sim/random.ts";
import { isLong } from "../../support/extent.ts";
import { PlainRoom, Room, Rooms } from "./backed-up-rooms.ts";
import { day, hour, inProject, minute, play, type World } from "../world.ts";

const seeds = Array.from({ length: isLong ? 20 : 2 }, (_, at) => at + 1);
const rounds = 8;

/** The groups of a store, or the objects of a class. Each holds a list of lines. */
interface Subjects {
  readonly world: World;
  readonly bucket: FakeBucket;
  readonly names: readonly string[];
  append(name: string, line: string): Promise<unknown>;
  read(name: string): Promise<unknown>;
  /** Returns its error, or null. */
  trigger(): Promise<string | null>;
  /** Returns to the last backup before a time. */
  restore(name: string, time: string): Promise<{ readonly status: number }>;
  /** The texts of the findings about backups. */
  findings(name: string): Promise<string>;
}

/** Fails a share of the calls, but none more than twice in a row. */
function failSometimes(bucket: FakeBucket, random: Random, share: number): void {
  const inARow = new Map<string, number>();
  bucket.failure = (method, key) => {
    const call = `${method} ${key}`;
    const failures = random.chance(share) ? ((inARow.get(call) ?? 0) + 1) % 3 : 0;
    inARow.set(call, failures);
    // A lock refuses the repetition of a write that has taken effect, which is a failure that names the lock.
    const when = bucket.locks.length > 0 ? "before" : random.pick(["before", "after"] as const);
    return failures === 0 ? undefined : { when, message: random.pick(temporaryErrors) };
  };
}

const faults: Readonly<Record<string, (bucket: FakeBucket, random: Random) => unknown>> = {
  "temporary errors": (bucket, random) => failSometimes(bucket, random, 0.2),
  "a lock": (bucket, random) => (bucket.locks = [{ prefix: "", ageMs: random.pick([2.3 * day, Infinity]) }]),
  "a lifecycle rule": (bucket) => (bucket.lifecycle = [{ prefix: "", ageMs: 2.6 * day }]),
  "no rules": (bucket) => ([bucket.locks, bucket.lifecycle] = [[], []]),
  emptied: (bucket) => bucket.empty(),
  "files deleted": (bucket) => bucket.empty(/\/backups\/|\.gz$/),
  "notices deleted": (bucket) => bucket.empty(/\/changed\/|\/since-/),
  replaced: (bucket) => bucket.replace(),
};

/** Plays a generated story. Returns it up to the first violation of the law, or null. */
async function findViolation(subjects: Subjects, seed: number): Promise<string | null> {
  const { world, bucket, names } = subjects;
  const random = new Random(seed, "bucket");
  const lines = new Map(names.map((name) => [name, [] as string[]]));
  const story: string[] = [];
  const append = async (name: string): Promise<void> => {
    lines.get(name)!.push(String(story.push(`write ${name}`)));
    await subjects.append(name, String(story.length));
  };
  const violation = (seen: unknown): string => `${story.join("; ")}: ${JSON.stringify(seen)}`;
  const some = (): string[] => names.filter(() => random.chance(0.5));
  bucket.writeIntervalMs = 1000;
  for (const name of names) await append(name);
  for (let round = 0; round < rounds; round += 1) {
    for (const name of some()) await append(name);
    await world.sleep(minute);
    const fault = random.pick(Object.keys(faults));
    story.push(fault);
    faults[fault]!(bucket, random);
    await world.sleep(random.pick([hour, 3 * day]));
    const used = some();
    for (const name of used) await (random.chance(0.7) ? subjects.read(name) : append(name));
    await world.sleep(minute);

    const isRefused = random.chance(0.15);
    const { failure } = bucket;
    if (isRefused) {
      bucket.failure = (method, key) =>
        method === "put" && /\/backups\/|\.gz$/.test(key) ? { when: "before", message: temporaryErrors[0] } : undefined;
    }
    const second = random.chance(0.5) ? [world.sleep(random.next() * 800).then(() => subjects.trigger())] : [];
    story.push(`use ${used.join()}`, `${1 + second.length} triggers${isRefused ? " that can store no file" : ""}`);
    const errors = await Promise.all([subjects.trigger(), ...second]);
    bucket.failure = failure;
    if (!isRefused && errors.some(Boolean)) return violation(errors);

    for (const name of used) {
      const said = await subjects.findings(name);
      if (isRefused && said.includes("backup failed")) continue;
      // A lock also keeps the record of an earlier failure.
      if (said.includes("backup failed") && !said.includes("lock")) return violation(said);
      const time = new Date(Date.now()).toISOString();
      await world.sleep(5000);
      await subjects.append(name, "a mistake");
      story.push(`restore ${name}`);
      const restored = await subjects.restore(name, time);
      if (restored.status !== 200) return violation(restored);
      const read = await subjects.read(name);
      if (JSON.stringify(read) !== JSON.stringify(lines.get(name))) return violation(read);
    }
    if (random.chance(0.7)) {
      await world.sleep(minute);
      await subjects.trigger();
    }
  }
  return null;
}

function objectsOf(world: Rooms): Subjects {
  return {
    world,
    bucket: world.r2.fake,
    names: ["a", "b", "team:c"],
    append: (name, line) => world.say(line, name),
    read: (name) => world.lines(name),
    trigger: () => world.backUp().then(() => null, String),
    restore: (name, time) => world.restore(`name=${name}&time=${time}`),
    findings: async () => (await world.http("deployment/health")).findings.map(({ text }) => text).join(" "),
  };
}

function groupsOf(world: World, bucket: FakeBucket): Subjects {
  const read = async (group: string): Promise<string[]> => {
    const { status, text } = await world.ask("weur", "GET", `groups/${group}/kv/lines`);
    return status === 200 ? text.split(",") : [];
  };
  let maxBytes = 1_000_000_000;
  return {
    world,
    bucket,
    names: ["default", "shop"],
    async append(group, line) {
      await world.ask("weur", "PUT", `groups/${group}/kv/lines`, { body: [...(await read(group)), line].join() });
      // A backup also has the settings.
      await world.ask("weur", "PUT", `groups/${group}`, { body: JSON.stringify({ max_bytes: (maxBytes += 1) }) });
    },
    read,
    trigger: () => world.trigger(),
    restore: (group, time) =>
      world.ask("weur", "POST", `groups/${group}/restore?into=${group}&exact=true&time=${time}`),
    async findings(group) {
      const { health } = (await world.ask("weur", "GET", `groups/${group}/cluster`)).json as GroupState;
      return JSON.stringify(health?.findings);
    },
  };
}

describe("whatever happens to the bucket, a backup restores or health reports the failure", () => {
  test.each(seeds)("for each group, with seed %i", (seed) => {
    const bucket = new FakeBucket();
    return inProject({ vars: { RAFT_ACCESS: undefined, RAFT_BACKUPS: bucket.binding } }, async (project) => {
      expect(await findViolation(groupsOf(project, bucket), seed)).toBeNull();
    });
  });

  test.each(seeds)("for each object that is in use, with seed %i", (seed) =>
    play(new Rooms(seed % 2 === 0 ? Room : replicate(PlainRoom)), async (world) => {
      expect(await findViolation(objectsOf(world), seed)).toBeNull();
    }),
  );
});

describe("the objects of a class", () => {
  const large = Array.from({ length: 14 }, () => "a");

  test("are stored once for each change in a locked bucket, and health names the lock until it ends", () =>
    play(new Rooms(Room), async (world) => {
      world.r2.fake.locks = [{ prefix: "", ageMs: Infinity }];
      for (const text of ["1", "2"]) {
        await world.say(text, "a");
        expect([await world.backUp(), await world.backUp()]).toEqual([["a"], []]);
        await world.sleep(2 * day);
        await world.lines("a");
        expect(await world.backUp()).toEqual([]);
      }
      const { findings } = await world.http("deployment/health");
      expect(findings).toMatchObject([{ code: "backup_failed", text: expect.stringContaining("lock") as unknown }]);
      world.r2.fake.locks = [];
      expect([await world.backUp(), await world.findings()]).toEqual([[], []]);
      const { backups } = await world.http("objects/ROOM/object?name=a");
      expect((await world.http("objects/ROOM")).objects).toMatchObject([{ last_backup: backups[0] }]);
    }));

  test("keep their expired backups while only those are locked, without a finding", () =>
    play(new Rooms(Room), async (world) => {
      await world.say("0", "a");
      const prefix = world.r2.fake.keys[0]!.replace(/changed\/.*/, "backups/");
      world.r2.fake.locks = [{ prefix, ageMs: Infinity }];
      for (const text of ["1", "2", "3"]) {
        await world.sleep(40 * day);
        await world.say(text, "a");
        expect([await world.backUp(), await world.findings()]).toEqual([["a"], []]);
      }
      expect((await world.http("objects/ROOM/object?name=a")).backups).toHaveLength(3);
    }));

  test("get a new backup without a call when their files are gone", () =>
    play(new Rooms(Room), async (world) => {
      await world.say("1", "a", "b", "c");
      await world.backUp();
      world.r2.fake.empty(/\/backups\/[ac]\//);
      expect([await world.backUp(), await world.backUp()]).toEqual([["a", "c"], []]);
    }));

  test.each(["read", "written"])("report for a week that idle ones may be lost, once one of them is %s", (use) =>
    play(new Rooms(Room), async (world) => {
      await world.say("1", "idle", "used");
      await world.backUp();
      world.r2.fake.replace();
      await world.sleep(hour);
      await (use === "read" ? world.lines("used") : world.say("2", "used"));
      await world.sleep(2000);
      expect([await world.backUp(), await world.findings()]).toEqual([["used"], ["backup_failed"]]);
      await world.sleep(7 * day);
      expect(await world.findings()).toEqual([]);
    }),
  );

  test("report that a lifecycle rule has deleted an idle one, while only another one is called", () =>
    play(new Rooms(Room), async (world) => {
      world.r2.fake.lifecycle = [{ prefix: "", ageMs: 2.5 * day }];
      await world.say("0", "idle");
      const found = [];
      for (const text of ["1", "2", "3", "4"]) {
        await world.say(text, "busy");
        await world.backUp();
        found.push(await world.findings());
        await world.sleep(day);
      }
      expect(found).toEqual([[], [], [], ["backup_failed"]]);
    }));

  test("are stored in parts and restored although each call fails once, also after it has taken effect", () =>
    play(new Rooms(Room), async (world) => {
      await world.say("x".repeat(400_000), ...large);
      const failed = new Set<string>();
      world.r2.fake.failure = (method, key) => {
        if (failed.delete(method + key)) return undefined;
        failed.add(method + key);
        return { when: "after", message: temporaryErrors[2] };
      };
      expect(await world.http("objects/ROOM/backups?name=a", "POST")).toMatchObject({ status: 201 });
      expect(world.r2.calls.filter((call) => call.startsWith("uploadPart"))).toHaveLength(4);
      await world.room("a", (room) => room.clear());
      expect(await world.restore("name=a")).toMatchObject({ status: 200 });
    }));

  test("are saved without a failure by two triggers at once, although a large one has one export at a time", () =>
    play(new Rooms(Room), async (world) => {
      await world.say("x".repeat(400_000), ...large);
      world.r2.before = (call) => {
        if (!call.startsWith("createMultipartUpload")) return undefined;
        world.r2.fail(null);
        return world.backUp();
      };
      await world.backUp();
      expect([await world.findings(), await world.backUp()]).toEqual([[], []]);
      expect((await world.http("objects/ROOM/object?name=a")).backups).toHaveLength(1);
    }));
});
