/**
 * Tests the law of the backups against pairs of faults of the bucket: after a trigger, each group and each object that is in use
 * has a backup that restores, or health names it.
 */

import { describe, expect, test } from "vitest";
import { otherBackupText } from "../../../../src/store/backup/archive/archive.ts";
import type { GroupState } from "../../../../src/client/index.ts";
import { BackupCatalog } from "../../../../src/group/backups/catalog.ts";
import { replicate } from "../../../../src/index.ts";
import { FakeBucket, temporaryErrors } from "../../../store/backup/fake-bucket.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { PlainRoom, Room, Rooms } from "./backed-up-rooms.ts";
import { day, hour, inProject, minute, play, type World } from "../world.ts";

const seeds = Array.from({ length: isLong ? 20 : 2 }, (_, at) => at + 1);
const backupFile = /\/backups\/|\.gz$/;

interface BackupList {
  readonly backups: readonly { readonly until_revision: number }[];
}

/** The groups of a store, or the objects of a class. Each holds a list of lines. */
interface Subjects {
  readonly world: World;
  readonly bucket: FakeBucket;
  readonly names: readonly string[];
  append(name: string, line: string, keepsSettings?: boolean): Promise<unknown>;
  read(name: string): Promise<unknown>;
  /** Returns its error, or null. */
  trigger(): Promise<string | null>;
  /** Backs up one of them now. Returns the error, or null. */
  backUp(name: string): Promise<string | null>;
  /** Whether the bucket lists the present state. A restore can't show that, because it backs up a group first. */
  isSaved?(name: string): Promise<boolean>;
  /** Returns to the last backup before a time. */
  restore(name: string, time: string): Promise<{ readonly status: number }>;
  /** The texts of the findings about backups. */
  findings(name: string): Promise<string>;
}

/** Fails a share of the calls, but none more than twice in a row, and not all four attempts of one of two callers. */
function failSometimes(bucket: FakeBucket, random: Random, share: number): void {
  const [inARow, failedMs] = [new Map<string, number>(), new Map<string, number[]>()];
  bucket.failure = (method, key) => {
    const call = `${method} ${key}`;
    const recentMs = failedMs.get(call)?.filter((atMs) => Date.now() - atMs < 4000) ?? [];
    const failures = random.chance(share) && recentMs.length < 3 ? ((inARow.get(call) ?? 0) + 1) % 3 : 0;
    inARow.set(call, failures);
    if (failures > 0) failedMs.set(call, [...recentMs, Date.now()]);
    const when = random.pick(["before", "after"] as const);
    return failures === 0 ? undefined : { when, message: random.pick(temporaryErrors) };
  };
}

/** Loses the response to each write and deletion, but not to its repetitions within half a minute. */
function loseResponses(bucket: FakeBucket, random: Random): void {
  const lostMs = new Map<string, number>();
  bucket.failure = (method, key) => {
    if (!["put", "delete"].includes(method) || Date.now() - (lostMs.get(method + key) ?? 0) < 30_000) return undefined;
    lostMs.set(method + key, Date.now());
    return { when: "after", message: random.pick(temporaryErrors) };
  };
}

/** Damages the last file of this kind in the folder of each group. */
function damageLast(bucket: FakeBucket, kind: string): void {
  const files = bucket.keys.filter((key) => key.includes(`Z/${kind}`));
  for (const key of new Map(files.map((file) => [file.split("/")[0], file])).values()) bucket.damage(key);
}

const [lock, race] = ["a lock", "two backups that race"];
const faults: Readonly<Record<string, (bucket: FakeBucket, random: Random) => unknown>> = {
  "temporary errors": (bucket, random) => failSometimes(bucket, random, 0.2),
  "lost responses": loseResponses,
  "short pages": (bucket, random) => (bucket.pageKeys = () => random.pick([0, 1, 2, 5])),
  [lock]: (bucket, random) => {
    bucket.locks = [{ prefix: "", ageMs: random.pick([2.3 * day, Infinity]) }];
    bucket.deletesUnlocked = random.chance(0.5);
  },
  // The story plays it, because it needs writes.
  [race]: () => undefined,
  "damaged changes": (bucket) => damageLast(bucket, "since-"),
  "a damaged copy": (bucket, random) => damageLast(bucket, random.pick(["keys-", "settings"])),
  "a lifecycle rule": (bucket) => (bucket.lifecycle = [{ prefix: "", ageMs: 2.6 * day }]),
  "a repair": (bucket) =>
    Object.assign(bucket, { locks: [], lifecycle: [], failure: () => undefined, pageKeys: () => Infinity }),
  emptied: (bucket) => bucket.empty(),
  "files deleted": (bucket) => bucket.empty(backupFile),
  "notices deleted": (bucket) => bucket.empty(/\/changed\/|\/since-/),
  replaced: (bucket) => bucket.replace(),
};

/** Each fault occurs in each story. Half of the stories pair it with a lock, which changes how all other faults end. */
function drawPairs(random: Random, seed: number): (readonly [string, string])[] {
  const all = Object.keys(faults);
  return random
    .shuffle(all.filter((fault) => fault !== lock))
    .map((fault) => [fault, seed % 2 === 1 ? lock : random.pick(all)]);
}

/**
 * A trigger and a manual backup with a later state both send their files before either arrives. Returns what violates the law,
 * or null. The manual one may give way, but must not report a state that the bucket has refused.
 */
async function raceBackups(subjects: Subjects, name: string, write: () => Promise<void>): Promise<unknown> {
  const { world, bucket } = subjects;
  const delayFiles = (delayMs: number): void => {
    bucket.delayMs = (method, key) => (method === "put" && backupFile.test(key) ? delayMs : 0);
  };
  // A new copy would hide the outcome of the race. One is due after a day, and for new settings under a lock.
  await subjects.trigger();
  for (const laterDelayMs of [20_000, 0]) {
    await write();
    delayFiles(20_000);
    const earlier = subjects.trigger();
    await world.sleep(10_000);
    await write();
    delayFiles(laterDelayMs);
    const errors = await Promise.all([earlier, subjects.backUp(name)]);
    delayFiles(0);
    if (errors[0] !== null || (errors[1] !== null && errors[1] !== otherBackupText)) return errors;
    if (errors[1] === null && (await subjects.isSaved?.(name)) === false) return "the reported backup is missing";
    await world.sleep(minute);
  }
  return null;
}

/** Plays a generated story. Returns it up to the first violation of the law, or null. */
async function findViolation(subjects: Subjects, seed: number): Promise<string | null> {
  const { world, bucket, names } = subjects;
  const random = new Random(seed, "bucket");
  const lines = new Map(names.map((name) => [name, [] as string[]]));
  const story: string[] = [];
  const append = async (name: string, keepsSettings = false): Promise<void> => {
    lines.get(name)!.push(String(story.push(`write ${name}`)));
    await subjects.append(name, String(story.length), keepsSettings);
  };
  const violation = (seen: unknown): string => `${story.join("; ")}: ${JSON.stringify(seen)}`;
  const some = (): string[] => names.filter(() => random.chance(0.5));
  bucket.writeIntervalMs = 1000;
  for (const name of names) await append(name);
  for (const pair of drawPairs(random, seed)) {
    for (const name of some()) await append(name);
    await world.sleep(minute);
    story.push(pair.join(" and "));
    for (const fault of pair) faults[fault]!(bucket, random);
    if (pair.includes(race)) {
      const name = random.pick(names);
      const seen = await raceBackups(subjects, name, () => append(name, true));
      if (seen !== null) return violation(seen);
    }
    await world.sleep(random.pick([hour, 3 * day]));
    const used = [...new Set([random.pick(names), ...some()])];
    for (const name of used) await (random.chance(0.7) ? subjects.read(name) : append(name));
    await world.sleep(minute);

    const isRefused = random.chance(0.15);
    const { failure } = bucket;
    if (isRefused) {
      bucket.failure = (method, key) =>
        method === "put" && backupFile.test(key) ? { when: "before", message: temporaryErrors[0] } : undefined;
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
      if ((await subjects.isSaved?.(name)) === false) return violation(`${name} has no backup of its present state`);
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
    async backUp(name) {
      const response = await world.http(`objects/ROOM/backups?name=${name}`, "POST");
      return response.status === 201 ? null : JSON.stringify(response);
    },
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
    async append(group, line, keepsSettings) {
      await world.ask("weur", "PUT", `groups/${group}/kv/lines`, { body: [...(await read(group)), line].join() });
      if (keepsSettings === true) return;
      // A backup also has the settings.
      await world.ask("weur", "PUT", `groups/${group}`, { body: JSON.stringify({ max_bytes: (maxBytes += 1) }) });
    },
    read,
    trigger: () => world.trigger(),
    async backUp(group) {
      const reply = await world.ask("weur", "POST", `groups/${group}/backups`);
      return (reply.json as { error?: { message: string } }).error?.message ?? null;
    },
    async isSaved(group) {
      const { backups } = (await world.ask("weur", "GET", `groups/${group}/backups`)).json as BackupList;
      const { revision } = (await world.ask("weur", "GET", `groups/${group}/kv?limit=1`)).json as { revision: number };
      return backups[0]?.until_revision === revision;
    },
    // As with raftctl, the key makes the restore store its progress.
    restore: (group, time) =>
      world.ask("weur", "POST", `groups/${group}/restore?into=${group}&exact=true&time=${time}`, {
        headers: { "Idempotency-Key": `${group}-${time}` },
      }),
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

describe.each([false, true])(
  "a lock outlasts keepDays, and a refused call deletes its unlocked keys: %s",
  (deletes) => {
    const [keepDays, lockMs] = [1, 3.2 * day];

    /** Backs up and restores twice a day. Returns the keys that have outlived their locks by two days. */
    async function findOverdue(subjects: Subjects, prefix: string, check = (): void => {}): Promise<readonly string[]> {
      const { world, bucket, names } = subjects;
      Object.assign(bucket, { locks: [{ prefix, ageMs: lockMs }], deletesUnlocked: deletes });
      for (let round = 0; round < 14; round += 1) {
        await world.sleep(day / 2);
        await subjects.append(names[0]!, String(round));
        expect(await subjects.trigger()).toBeNull();
        expect(await subjects.restore(names[0]!, new Date(Date.now()).toISOString())).toMatchObject({ status: 200 });
        check();
      }
      return bucket.keys.filter((key) => key.startsWith(prefix) && bucket.ageMs(key) > lockMs + 2 * day);
    }

    test("a group's backup stays whole until its last file is unlocked, and then goes", () => {
      const bucket = new FakeBucket();
      const vars = { RAFT_ACCESS: undefined, RAFT_BACKUPS: bucket.binding, RAFT_BACKUP_PLAN: { keepDays } };
      const seen = new Set<string>();
      const folderOf = (key: string): string => key.slice(0, key.lastIndexOf("/"));
      const requireWhole = (): void => {
        const files = bucket.keys.filter((key) => /^default\/\d/.test(key));
        for (const key of files) seen.add(key);
        const folders = new Set(files.map(folderOf));
        expect(files).toEqual([...seen].filter((key) => folders.has(folderOf(key))).toSorted());
      };
      return inProject({ vars }, async (project) => {
        expect(await findOverdue(groupsOf(project, bucket), "default/", requireWhole)).toEqual([]);
      });
    });

    test("each backup of an object goes after its own lock", () =>
      play(new Rooms(Room, { vars: { RAFT_BACKUP_PLAN: { classes: ["ROOM"], keepDays } } }), async (world) => {
        await world.say("0", "a");
        const prefix = world.r2.fake.keys[0]!.replace(/changed\/.*/, "backups/");
        expect(await findOverdue(objectsOf(world), prefix)).toEqual([]);
      }));
  },
);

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

  test("are searched for lost files in turn, a hundred in each trigger, also while many others have changed", () =>
    play(new Rooms(Room), async (world) => {
      const { fake, binding } = world.r2;
      await world.say("1", "z");
      await world.backUp();
      // These stand for 249 idle objects with older backups.
      const catalog = new BackupCatalog(binding, fake.keys.find((key) => backupFile.test(key))!.split("/")[1]!);
      for (let at = 0; at < 249; at += 1) {
        const [group, lastBackup] = [`idle${at}`, { ...catalog.newBackup("plan"), timeMs: at, bytes: 0 }];
        await binding.put(catalog.backupKey(group, lastBackup), "");
        await catalog.register({ group, name: group, state: "present", lastBackup });
      }
      world.r2.exported();
      for (const notices of [0, 1000]) {
        fake.empty(/\/backups\/z\//);
        const exported = [];
        for (let trigger = 0; trigger < 3; trigger += 1) {
          for (let at = 0; at < notices; at += 1) await catalog.addNotice(catalog.noticeOf("blank", at, 0));
          exported.push(await world.backUp());
        }
        expect(exported).toEqual([[], [], ["z"]]);
      }
    }));

  test.each(["read", "written"])(
    "are saved again after a loss of the bucket, which is reported for a week once one is %s",
    (use) =>
      play(new Rooms(Room), async (world) => {
        await world.say("1", "idle", "used");
        await world.backUp();
        world.r2.fake.replace();
        await world.sleep(hour);
        await (use === "read" ? world.lines("used") : world.say("2", "used"));
        await world.sleep(2000);
        expect([await world.backUp(), await world.findings()]).toEqual([["idle", "used"], ["backup_failed"]]);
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
