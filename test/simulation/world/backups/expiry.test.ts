/** Tests what the expiry of backups must leave alone, what it costs a quiet group, and what it does with names. */

import { describe, expect, test } from "vitest";
import { askMonitor } from "../../../../src/group/base/monitor.ts";
import { replicate } from "../../../../src/index.ts";
import { day, hour, play } from "../world.ts";
import { Bucket, PlainRoom, Rooms } from "./backed-up-rooms.ts";
import { Guests, type Kept, keysWith, kinds, lose, objectsOf, withKept } from "./kept-groups.ts";

const plan = { keepDays: 3 };

async function passDays({ world, trigger }: Kept, days: number, everyMs = day): Promise<void> {
  for (let passedMs = 0; passedMs < days * day; passedMs += everyMs) {
    await world.sleep(everyMs);
    await trigger();
  }
}

/** Leaves `GONE` in the backups of a deleted group, and `STRUCK` in the earlier ones of a group that has `KEPT`. */
async function deleteBoth(kept: Kept): Promise<void> {
  for (const name of ["ada", "bo"]) await kept.create(name);
  await kept.add("ada", "GONE");
  for (const text of ["STRUCK", "KEPT"]) await kept.add("bo", text);
  await kept.trigger();
  await kept.remove("bo", "STRUCK");
  await kept.delete("ada");
  await kept.trigger();
}

function textsIn({ bucket }: Kept): string[] {
  return ["GONE", "STRUCK", "KEPT"].filter((text) => keysWith(bucket, text).length > 0);
}

describe.each(kinds)("the backups of a %s", (kind) => {
  test("that exist at the upgrade get their keepDays from then on", () =>
    withKept(kind, plan, async (kept) => {
      await deleteBoth(kept);
      await passDays(kept, 2);
      await kept.world.sleep(100 * day);
      // Release 0.10.0 stores none of these.
      kept.bucket.empty(/^_expiry\/|\/deleted[-/]|\/run$/);
      const files = kept.bucket.keys.filter((key) => /\/backups\/|\.gz$/.test(key));
      await kept.trigger();
      await passDays(kept, 2);
      expect(kept.bucket.keys).toEqual(expect.arrayContaining(files));
      await passDays(kept, 2);
      expect(textsIn(kept)).toEqual(["KEPT"]);
    }));

  test("are made under an invalid plan, and none expires", () =>
    withKept(kind, { keepDays: "3", classes: [], groups: [] }, async (kept) => {
      await deleteBoth(kept);
      await passDays(kept, 120, 40 * day);
      expect(await kept.trigger()).toMatch(/keepDays must be a number.*no backup expires/);
      expect(textsIn(kept)).toEqual(["GONE", "STRUCK", "KEPT"]);
    }));

  test("keep the last one of a lost group that its callers go on calling", () =>
    withKept(kind, plan, async (kept) => {
      await deleteBoth(kept);
      lose(kept, "bo");
      for (let round = 0; round < 4; round += 1) {
        await kept.read("bo").catch(() => undefined);
        await kept.add("bo", `LATER${round}`).catch(() => undefined);
        await passDays(kept, 2, 2 * day);
      }
      expect(textsIn(kept)).toContain("KEPT");
    }));

  test("keep the last one of a group that no call reaches", () =>
    withKept(kind, plan, async (kept) => {
      await deleteBoth(kept);
      for (const object of kept.world.objects.values()) if (object.name.startsWith("bo/")) object.suspend();
      await passDays(kept, 20, 5 * day);
      expect(textsIn(kept)).toContain("KEPT");
      expect(textsIn(kept)).not.toContain("GONE");
    }));
});

test("a quiet group of the store gets one more copy after a deletion, and none after mere additions", () =>
  withKept("store", plan, async (kept) => {
    await deleteBoth(kept);
    await kept.create("cy");
    for (const text of ["FIRST", "SECOND"]) await kept.add("cy", text).then(kept.trigger);
    const copies = new Set<string>();
    for (let round = 0; round < 6; round += 1) {
      await passDays(kept, 1);
      for (const key of kept.bucket.keys) if (/^(?:bo|cy)\/.*keys-/.test(key)) copies.add(key);
    }
    expect([[...copies].map((key) => key.slice(0, 2)).toSorted(), textsIn(kept)]).toEqual([
      ["bo", "bo", "cy"],
      ["KEPT"],
    ]);
  }));

describe.each(["class", "machine"] as const)("a group of a %s", (kind) => {
  test("is not called while its backups expire, nor afterwards", () =>
    withKept(kind, { keepDays: 10 }, async (kept) => {
      await deleteBoth(kept);
      // A state machine deletes its kept results, which leads to one more backup.
      await passDays(kept, 3);
      let calls = 0;
      const onNote = kept.world.onNote;
      kept.world.onNote = (name, line) => {
        if (name.startsWith("bo/") && /worker/.test(line)) calls += 1;
        onNote?.(name, line);
      };
      await passDays(kept, 24, 4 * day);
      expect([calls, textsIn(kept)]).toEqual([0, ["KEPT"]]);
      await kept.read("bo");
      expect(calls).toBeGreaterThan(0);
    }));

  test("is saved although it has been idle since before the bucket was bound", () =>
    withKept(kind, { classes: ["ROOM"] }, async (kept) => {
      const world = kept.world as Rooms;
      for (const name of ["ada", "bo"]) await kept.add(name, `OF-${name}`);
      await world.sleep(hour);
      kept.bucket.replace();
      expect(await world.raftctl("backup --all-groups")).toMatch(/ROOM: 2 objects saved.*exit 0/s);
      await world.sleep(hour);
      kept.bucket.replace();
      expect(await kept.trigger()).toBeNull();
      for (const name of ["ada", "bo"]) expect(keysWith(kept.bucket, `OF-${name}`)).toHaveLength(1);
    }));

  test("keeps what a restore has brought back after its deletion", () =>
    withKept(kind, plan, async (kept) => {
      await deleteBoth(kept);
      await passDays(kept, 2);
      expect(await kept.restore("ada")).toMatchObject({ status: 200 });
      // Its notice is lost, so the bucket has only the backup from before the deletion.
      await kept.world.sleep(hour);
      kept.bucket.empty(/\/changed\//);
      for (let round = 0; round < 8; round += 1) {
        await passDays(kept, 1);
        expect(textsIn(kept)).toContain("GONE");
      }
    }));

  test.each([true, false])("keeps that also if it is lost before its next backup (notices arrive: %s)", (arrive) =>
    withKept(kind, plan, async (kept) => {
      await deleteBoth(kept);
      await passDays(kept, 1);
      // The bucket fails for the nodes, and not for the Worker.
      kept.bucket.failure = (method) =>
        !arrive && method === "put" && kept.world.timeline.current.name.includes("/")
          ? { when: "before", message: "R2 is down" }
          : undefined;
      expect(await kept.restore("ada")).toMatchObject({ status: 200 });
      await kept.world.sleep(60_000);
      lose(kept, "ada");
      kept.bucket.failure = () => undefined;
      await passDays(kept, 6);
      expect(await kept.restore("ada")).toMatchObject({ status: 200 });
      expect(await kept.read("ada")).toEqual(["GONE"]);
    }),
  );

  test.each([true, false])("that is created again without data loses its former backups (it is read: %s)", (isRead) =>
    withKept(kind, plan, async (kept) => {
      await deleteBoth(kept);
      await kept.create("ada");
      if (isRead) await kept.read("ada");
      await passDays(kept, 4);
      expect(textsIn(kept)).toEqual(["KEPT"]);
    }),
  );
});

test("a state machine whose restore has erased its nodes and ended keeps its backups", () =>
  withKept("machine", plan, async (kept) => {
    await kept.add("ada", "KEPT");
    await kept.trigger();
    expect(await kept.restore("ada")).toMatchObject({ status: 200 });
    // Such an erasure is not recorded in the bucket.
    kept.bucket.failure = () => ({ when: "before", message: "R2 is down" });
    await kept.delete("ada");
    kept.bucket.failure = () => undefined;
    await passDays(kept, 20, 5 * day);
    expect(textsIn(kept)).toEqual(["KEPT"]);
  }));

test("the name of a deleted object leaves the bucket, the health registry and the index of ids", () =>
  play(new Rooms(replicate(PlainRoom), { vars: { RAFT_BACKUP_PLAN: plan } }), async (world) => {
    const [kept, name] = [objectsOf(world), "ada@example.com"];
    const id = await world.rooms((rooms) => Promise.resolve(String(rooms.idFromName(name))));
    const inIndex = (): unknown[] =>
      [...world.objects.values()]
        .filter((object) => /^sha256\.0{55}.\/n\d$/.test(object.name))
        .flatMap(({ sql }) => sql.exec("SELECT name FROM replicated_marks WHERE instr(name, ?)", id).toArray());
    await kept.add(name, "GONE");
    await kept.trigger();
    expect([inIndex().length, keysWith(kept.bucket, "example.com").length]).toEqual([3, 2]);
    await kept.delete(name);
    await passDays(kept, 4);
    expect([inIndex(), kept.bucket.keys.filter((key) => key.includes("sha256"))]).toEqual([[], []]);
    expect(await world.http("deployment/groups")).toMatchObject({ groups: [] });
  }));

test("a deployment deletes no file of another one, and no foreign key", async () => {
  const bucket = new Bucket();
  await play(new Rooms(Guests, { bucket, id: "other" }), (world) => deleteBoth(objectsOf(world)));
  const keys = bucket.fake.keys.filter((key) => !key.includes("/ada"));
  await play(new Rooms(Guests, { bucket, vars: { RAFT_BACKUP_PLAN: plan } }), async (world) => {
    const kept = objectsOf(world);
    await kept.add("cy", "OWN");
    await kept.trigger();
    const foreign = keysWith(bucket.fake, "OWN").flatMap((key) => [
      `${key}.bak`,
      key.replace("/cy/", "/cy/keep/"),
      key.replace("/cy/", "/my copy/"),
    ]);
    for (const key of foreign) await bucket.binding.put(key, "");
    await kept.delete("cy");
    await passDays(kept, 90, 30 * day);
    expect(bucket.fake.keys).toEqual(expect.arrayContaining([...keys, ...foreign]));
    expect([textsIn(kept), keysWith(bucket.fake, "OWN")]).toEqual([["GONE", "STRUCK", "KEPT"], []]);
  });
});

test("a deployment neither follows nor removes another one's record of a deleted group", async () => {
  const inDeployment = (id: string, scene: (kept: Kept) => Promise<void>) =>
    withKept("store", plan, async (kept) => {
      const envOf = kept.world.envOf.bind(kept.world);
      kept.world.envOf = (from) => {
        const env = envOf(from);
        const idFromName = env.RAFT_NODE.idFromName.bind(env.RAFT_NODE);
        env.RAFT_NODE.idFromName = (name) =>
          Object.assign(idFromName(name), name === "deployment" && { toString: () => id });
        return env;
      };
      await scene(kept);
    });
  let records: readonly string[] = [];
  await inDeployment("other", async (kept) => {
    await kept.world.sleep(hour);
    await deleteBoth(kept);
    records = kept.bucket.keys.filter((key) => key.startsWith("ada/deleted/"));
  });
  expect(records).toHaveLength(1);
  await inDeployment("own", async (kept) => {
    await kept.create("ada");
    await kept.add("ada", "GONE");
    await kept.trigger();
    await passDays(kept, 2);
    for (const key of records) await kept.bucket.binding.put(key, "");
    await kept.delete("ada");
    await passDays(kept, 3);
    expect(textsIn(kept)).toEqual(["GONE"]);
    await passDays(kept, 2);
    expect(kept.bucket.keys.filter((key) => key.startsWith("ada/"))).toEqual(records);
  });
});

test("a tour that takes longer than a trigger continues in the next one", () =>
  withKept("class", plan, async (kept) => {
    const [bucket, world] = [kept.bucket, kept.world as Rooms];
    await kept.add("ada", "KEPT");
    await kept.trigger();
    const folder = keysWith(bucket, "KEPT")[0]!.replace(/ada\/.*/, "");
    const names = Array.from({ length: 700 }, (_, at) => `room-${at}`);
    for (const name of names) {
      for (const age of [3, 2, 1]) {
        await bucket.binding.put(`${folder}${name}/${Math.floor(Date.now()) - age}-plan-a`, "");
      }
    }
    const reports = names.map((group) => ({ group, state: "served", step: 2, kind: "object" }) as const);
    await world.inWorker((env) =>
      askMonitor({ ...env, RAFT_NODE: Reflect.get(env, "ROOM") as never }, { kind: "reports", reports }),
    );
    bucket.delayMs = (method, key) => (method === "list" && key === folder ? 7 * 60_000 : 0);
    await world.sleep(4 * day);
    const counts: number[] = [];
    for (let run = 0; run < 3; run += 1) {
      await passDays(kept, 1 / 24, hour);
      counts.push(bucket.keys.filter((key) => key.startsWith(`${folder}room-`)).length);
    }
    expect(counts[0]).toBeGreaterThan(names.length);
    expect(counts[2]).toBe(names.length);
  }));
