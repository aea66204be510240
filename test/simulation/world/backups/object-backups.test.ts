/** Tests the catalog, the backups and the routes of replicated objects, in a Worker without a store. */

import { hash } from "node:crypto";
import { describe, expect, test, vi } from "vitest";
import { BackupCatalog } from "../../../../src/group/backups/catalog.ts";
import { replicate, runBackups } from "../../../../src/index.ts";
import { callLibrary } from "../../../../src/classes/caller/stub.ts";
import { groupOf } from "../../../../src/classes/calls/object-names.ts";
import { residenceMethod } from "../../../../src/classes/transfer/residence.ts";
import { importMethod } from "../../../../src/classes/transfer/table-import.ts";
import { pageOf } from "../../../../src/classes/transfer/table-pages.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { Bucket, dayMs, PlainRoom, Room, Rooms } from "./backed-up-rooms.ts";
import { play } from "../world.ts";

describe.each([
  ["a Replicated class", Room],
  ["a wrapped class", replicate(PlainRoom)],
])("the objects of %s", (_, Class) => {
  test("cost one notice for many writes, and are left alone until they change", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a", "b");
      expect(await world.backUp()).toEqual(["a", "b"]);
      await world.say("2", ...Array.from({ length: 20 }, () => "a"));
      await world.lines("b");
      await world.sleep(60_000);
      expect(world.r2.calls.filter((call) => call.startsWith("put"))).toHaveLength(1);
      expect(await world.backUp()).toEqual(["a"]);
      await world.sleep(600_000);
      const { requests } = world.bill();
      await world.sleep(2 * dayMs);
      // The tour and the health check each read the registry of the class.
      expect([await world.backUp(), await world.findings(), world.bill().requests]).toEqual([[], [], requests + 2]);
      const shown = { state: "present", changed: false, quiescent: true, nodes: { length: 3 }, backups: { length: 2 } };
      for (let look = 0; look < 2; look += 1) {
        expect(await world.http("objects/ROOM/object?name=a")).toMatchObject(shown);
      }
    }));

  test("send their notice after an outage of the bucket and the loss of their leader, without another call", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a");
      await world.backUp();
      world.r2.fail(/./);
      await world.say("2", "a");
      world.network.faults.set(world.regions.get(world.leader("a")!)!, "down");
      await world.sleep(150_000);
      // The timer fires after 20, 60 and 140 s, and each of three instances that lead makes an attempt at once.
      expect(world.r2.calls.length).toBeLessThanOrEqual(3 + 3);
      world.r2.fail(null);
      await world.sleep(240_000);
      expect(await world.backUp()).toEqual(["a"]);
    }));

  test("keep a write that arrives during their export for the next backup", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a");
      world.r2.before = (call) => /^put .*backups/.test(call) && world.say("2", "a");
      await world.backUp();
      world.r2.fail(null);
      expect(await world.backUp()).toEqual(["a"]);
      await world.restore("name=a");
      expect(await world.lines("a")).toEqual(["1", "2"]);
    }));

  test("are saved before a restore, which can be repeated and undone", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a");
      expect(await world.http("objects/ROOM/backups?name=a", "POST")).toMatchObject({ status: 201 });
      world.r2.exported();
      expect(await world.backUp()).toEqual([]);
      await world.say("2", "a");
      world.r2.fail(/^put .*backups/);
      expect([(await world.restore("name=a")).status, await world.lines("a")]).toEqual([503, ["1", "2"]]);
      world.r2.fail(null);
      const { saved } = await world.restore("name=a");
      for (let repeats = 0; repeats < 2; repeats += 1) {
        expect(await world.lines("a")).toEqual(["1"]);
        expect((await world.restore("name=a")).saved).toEqual(saved);
      }
      await world.say("3", "a");
      await world.restore(`name=a&backup=${(await world.restore("name=a")).saved.id}`);
      expect(await world.lines("a")).toEqual(["1", "3"]);
      await world.restore(`name=a&backup=${saved.id}`);
      expect(await world.lines("a")).toEqual(["1", "2"]);
      await world.sleep(30_000);
      world.r2.exported();
      expect(await world.backUp()).toEqual(["a"]);
    }));

  test("are listed as deleted until a restore creates them again", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a");
      await world.backUp();
      await world.say("2", "a");
      await world.room("a", ({ $admin }) => $admin.delete());
      expect((await world.http("objects/ROOM")).objects).toMatchObject([{ state: "deleted" }]);
      expect(await world.backUp()).toEqual([]);
      expect(await world.http("objects/ROOM/object?name=a")).toMatchObject({ state: "deleted" });
      expect(await world.restore("name=a")).toMatchObject({ status: 200, saved: null });
      expect(await world.lines("a")).toEqual(["1"]);
      await world.sleep(2000);
      expect((await world.http("objects/ROOM")).objects).toMatchObject([{ state: "present" }]);
    }));

  test("are found by any name, and restored in a new deployment", async () => {
    const [bucket, names] = [new Bucket(), ["", "..", "a", "team/ü 1", "team/ü,2", "語".repeat(3000)]];
    await play(new Rooms(Class, { bucket }), async (world) => {
      await world.say("1", ...names);
      await world.sleep(30_000);
      expect(await world.backUp()).toHaveLength(names.length);
      const { objects } = await world.http("objects/ROOM?prefix=team/");
      expect(objects.map(({ name }) => name)).toEqual(["team/ü 1", "team/ü,2"]);
    });
    await play(new Rooms(Class, { bucket, id: "second" }), async (world) => {
      const first = await world.http("objects/ROOM?limit=4");
      const rest = await world.http(`objects/ROOM?after=${encodeURIComponent(first.next!)}`);
      const objects = [...first.objects, ...rest.objects];
      expect(objects.map(({ state }) => state)).toEqual(names.map(() => "absent"));
      for (const { group } of objects) expect(await world.restore(`group=${group}`)).toMatchObject({ status: 200 });
      for (const name of names) expect(await world.lines(name)).toEqual(["1"]);
    });
  });

  test("are neither listed nor backed up while a call, a move or an export has only looked for them", () =>
    play(new Rooms(Class), async (world) => {
      const names = ["exported", "probed", "refused"];
      await world.room("exported", async ({ $admin }) => await (await $admin.exportStream()).cancel());
      await world.room("probed", (room) => callLibrary(room, residenceMethod, [{ to: 0 }]));
      await expect(world.sayIfMoved("refused")).rejects.toThrow("is in its plain class");
      await world.say("1", "emptied");
      await world.room("emptied", (room) => room.clear());
      await world.sleep(dayMs);
      for (const name of [...names, "emptied"]) await expect(world.sayIfMoved(name)).rejects.toThrow("plain class");
      for (const name of names) {
        expect(await world.http(`objects/ROOM/backups?name=${name}`, "POST")).toMatchObject({ status: 404 });
        expect(await world.http(`objects/ROOM/object?name=${name}`)).toMatchObject({ status: 404 });
      }
      expect(await world.backUp()).toEqual(["emptied"]);
      expect((await world.http("objects/ROOM")).objects).toMatchObject([{ name: "emptied" }]);
      await world.lines("exported");
      await world.say("1", "probed", "refused");
      expect(await world.backUp()).toEqual(names);
    }));

  test("are neither listed nor backed up after an interrupted moveTables, until a retry has copied all rows", () =>
    play(new Rooms(Class), async (world) => {
      const send = (step: object): Promise<unknown> =>
        world.room("a", (room) => callLibrary(room, importMethod, [step]));
      const schema = [{ type: "table", name: "lines", tbl_name: "lines", sql: "CREATE TABLE lines (text)" }];
      const check = { source: "plain", tables: ["lines"], schema };
      const page = {
        source: "plain",
        ...pageOf({ name: "lines", key: ["rowid"], columns: ["rowid", "text"] }, null, null, [[1, "1"]]),
      };
      await send({ ...check, copy: 1, step: 0 });
      await send({ ...page, copy: 1, step: 1 });
      await world.sleep(dayMs);
      expect([await world.backUp(), (await world.http("objects/ROOM")).objects]).toEqual([[], []]);
      for (const [step, one] of [check, page, check].entries()) await send({ ...one, copy: 2, step });
      await world.sleep(2000);
      expect([await world.backUp(), await world.lines("a")]).toEqual([["a"], ["1"]]);
    }));

  test("serve reads, but take no write that a restore would drop after their backup, however long that takes", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a");
      await world.backUp();
      const seen: unknown[] = [];
      world.r2.before = async (call) => {
        if (!/^put .*before_restore/.test(call)) return;
        await world.sleep(90_000);
        seen.push(
          await world.say("2", "a").catch(String),
          await world.room("a", (room) => room.remind()).catch(String),
        );
        seen.push(await world.lines("a"));
      };
      expect(await world.restore("name=a")).toMatchObject({ status: 200 });
      const refused: unknown = expect.stringContaining("is being restored");
      expect(seen).toEqual([refused, refused, ["1"]]);
      await world.say("3", "a");
      expect(await world.lines("a")).toEqual(["1", "3"]);
    }));

  test("take writes again when a restore has failed or stalled, and the stalled one does not replace them", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a");
      await world.backUp();
      world.r2.fail(/^put .*backups/);
      await world.restore("name=a");
      await world.say("2", "a");
      let isSaved = false;
      // The read that follows the backup of the present state replaces the rows.
      world.r2.before = (call) => {
        isSaved ||= /^put .*before_restore/.test(call);
        return isSaved && /^get .*backups/.test(call) && world.sleep(70_000).then(() => world.say("3", "a"));
      };
      expect(JSON.stringify(await world.restore("name=a"))).toContain("has stalled");
      expect(await world.lines("a")).toEqual(["1", "2", "3"]);
    }));

  test("are not created by a request for an unknown name", () =>
    play(new Rooms(Class), async (world) => {
      await world.say("1", "a");
      for (const [path, method] of [["object"], ["backups", "POST"], ["restore", "POST"]]) {
        expect(await world.http(`objects/ROOM/${path}?name=typo`, method)).toMatchObject({ status: 404 });
      }
      expect(world.object("typo/n1").sql.exec("SELECT name FROM sqlite_schema").toArray()).toEqual([]);
    }));
});

test("an object is listed and backed up once it has moved in, and keeps that backup after it has moved back", () =>
  play(new Rooms(Room), async (world) => {
    const stateAfter = async (to: number): Promise<string | undefined> => {
      await world.room("a", (room) => callLibrary(room, residenceMethod, [{ to }]));
      await world.sleep(2000);
      return (await world.http("objects/ROOM")).objects[0]?.state;
    };
    expect([await stateAfter(1), await stateAfter(2), await world.backUp()]).toEqual([undefined, "present", ["a"]]);
    await world.say("1", "a");
    expect([await stateAfter(3), await world.backUp()]).toEqual(["moved", []]);
    expect(await world.http("objects/ROOM/object?name=a")).toMatchObject({ state: "moved", backups: { length: 1 } });
    expect(await world.restore("name=a")).toMatchObject({ status: 400 });
    expect([await stateAfter(4), await world.backUp()]).toEqual(["present", ["a"]]);
  }));

test("an object that was accepted as empty in a new deployment names its earlier backup, which brings its former id back", async () => {
  const [bucket, Class] = [new Bucket(), replicate(PlainRoom)];
  await play(new Rooms(Class, { bucket }), async (world) => {
    await world.say("1", "a");
    await world.backUp();
  });
  await play(new Rooms(Class, { bucket, id: "second" }), async (world) => {
    await world.sleep(dayMs);
    await world.acceptEmpty("name=a");
    await world.say("early", "a");
    await world.backUp();
    const { unrestored } = await world.restore("name=a");
    expect(unrestored).toMatchObject({ other_deployment: true });
    expect(await world.http("objects/ROOM/object?name=a")).toMatchObject({ unrestored });
    await world.restore(`name=a&backup=${unrestored!.id}`);
    expect(await world.http("objects/ROOM/object?name=a")).toMatchObject({ unrestored: null });
    expect(await world.rooms((rooms) => rooms.get(rooms.idFromString(hash("sha256", "first a"))).lines())).toEqual([
      "1",
    ]);
  });
});

describe("a move with backup and restore --all-groups", () => {
  test("takes every acknowledged write twice in a row, keeps callers out, and leaves a deleted object deleted", async () => {
    const bucket = new Bucket();
    await play(new Rooms(Room, { bucket }), async (world) => {
      await world.say("1", "a", "gone");
      await world.backUp();
      await world.say("2", "a", "late one");
      await world.room("gone", (room) => room.$admin.delete());
      world.closeFor("all");
      await expect(world.say("refused", "a")).rejects.toMatchObject({ code: "unavailable", ambiguous: false });
      expect(await world.room("a", (room) => room.$admin.status())).toHaveProperty("leader");
      expect(await world.raftctl("backup --all-groups")).toMatch(/PLAIN is left out.*ROOM: 2 objects saved.*exit 0/s);
    });
    for (const [at, id] of ["second", "third"].entries()) {
      await play(new Rooms(Room, { bucket, id }), async (world) => {
        await world.sleep((at + 1) * dayMs);
        world.closeFor("all");
        await expect(world.lines("a")).rejects.toThrow("RAFT_MAINTENANCE");
        expect(await world.raftctl("restore --all-groups --dry-run")).toContain("2 objects would be restored");
        expect(await world.findings()).toContain("awaits_restore");
        expect(await world.raftctl("restore --all-groups --yes")).toMatch(/ROOM: 2 objects restored\nexit 0$/);
        await world.sleep(2000);
        expect(await world.raftctl("backup --all-groups")).toMatch(/^PLAIN.*\nROOM: 2 objects saved.*\nexit 0$/);
        world.closeFor("false");
        expect(await world.findings()).toEqual([]);
        expect([await world.lines("a"), await world.lines("late one")]).toEqual([
          ["1", "2", ...(at > 0 ? ["second"] : [])],
          ["2"],
        ]);
        await world.say(id, "a");
        await world.backUp();
      });
    }
  });

  test("takes pending effects along, whether they were added before or after the last backup", async () => {
    const [bucket, mails] = [new Bucket(), [] as string[]];
    let isDown = true;
    const send = (text: string) => (isDown ? Promise.reject(new Error("down")) : Promise.resolve(mails.push(text)));
    const vars = { MAIL: { send } };
    await play(new Rooms(Room, { bucket, vars }), async (world) => {
      await world.say("1", "a", "b");
      for (const text of ["a1", "a2"]) await world.room("a", (room) => room.mail(text));
      await world.backUp();
      await world.room("b", (room) => room.mail("b1"));
      await world.sleep(20_000);
      world.closeFor("all");
      isDown = false;
      expect(await world.raftctl("backup --all-groups")).toContain("2 objects saved");
      await world.sleep(90_000);
    });
    await play(new Rooms(Room, { bucket, vars, id: "second" }), async (world) => {
      await world.sleep(600_000);
      world.closeFor("all");
      expect(await world.raftctl("restore --all-groups --yes")).toMatch(/2 objects restored\nexit 0$/);
      await world.sleep(120_000);
      expect([mails, await world.findings()]).toEqual([[], ["maintenance"]]);
      world.closeFor("false");
      await world.sleep(120_000);
      expect(Object.groupBy(mails, (text) => text.charAt(0))).toEqual({ a: ["a1", "a2"], b: ["b1"] });
    });
  });

  test("names the writes that open objects have taken on either side, and health misses an object for 30 days", async () => {
    const bucket = new Bucket();
    await play(new Rooms(Room, { bucket }), async (world) => {
      world.closeFor("true");
      await world.say("1", "a", "b");
      expect(await world.backUp()).toEqual(["a", "b"]);
      expect(await world.raftctl("backup --all-groups")).toContain('set RAFT_MAINTENANCE to "all"');
      await world.say("2", "a", "late");
    });
    await play(new Rooms(Room, { bucket, id: "second" }), async (world) => {
      await world.sleep(dayMs);
      await world.acceptEmpty("name=b");
      await world.say("early", "b");
      await world.backUp();
      const said = await world.raftctl("restore --all-groups --yes");
      expect(said).toMatch(/"b" has failed. It was called before its restore.*--backup \d+-manual.*exit 6/s);
      for (const text of [said, await world.raftctl("status --all")]) {
        expect(text).toMatch(/"a" has changed in an earlier deployment.* in no backup/);
        expect(text).toMatch(/"late" is not restored.* in no backup/);
      }
      expect([await world.lines("a"), await world.lines("b")]).toEqual([["1"], ["early"]]);
      await world.backUp();
      expect(await world.findings()).toEqual(["awaits_restore"]);
      await world.sleep(31 * dayMs);
      expect(await world.findings()).toEqual([]);
    });
  });

  test("names an object whose backup fails, and saves the others", () =>
    play(new Rooms(Room), async (world) => {
      await world.say("1", "a", "b");
      world.r2.fail(/^put .*\/backups\/a\//);
      expect(await world.raftctl("backup --all-groups")).toMatch(/"a" has failed.*1 object saved.*exit 6/s);
    }));

  test("fails for a class outside the plan", () =>
    play(new Rooms(Room, { vars: { RAFT_BACKUP_PLAN: { classes: [] } } }), async (world) => {
      await world.say("1", "a");
      expect(await world.raftctl("backup --all-groups")).toMatch(/ROOM is left out.*RAFT_BACKUP_PLAN.*exit 6/s);
      expect(await world.backUp()).toEqual([]);
    }));
});

test("the error for an unknown class suggests no binding of a plain one", () =>
  play(new Rooms(Room), async (world) => {
    expect(JSON.stringify(await world.http("objects/Room"))).toContain("This Worker has: ROOM.");
  }));

test("an id that an object has left without a backup is not listed", () =>
  play(new Rooms(Room), async (world) => {
    for (const [to, rows] of [
      [1, 0],
      [2, 1],
      [3, 0],
    ] as const) {
      await world.room("3f".repeat(32), (room) => callLibrary(room, residenceMethod, [{ to }]));
      await world.sleep(2000);
      expect((await world.http("objects/ROOM")).objects).toHaveLength(rows);
    }
  }));

test("an interrupted restore shows as unavailable, and its retry clears that and names the state before it", () =>
  play(new Rooms(Room), async (world) => {
    await world.say("x".repeat(400_000), ...Array.from({ length: 12 }, () => "a"));
    await world.backUp();
    const { binding } = world.r2;
    const get = binding.get.bind(binding);
    let reads = 0;
    // The third read of the backup replaces the rows.
    const broken = vi.spyOn(binding, "get").mockImplementation(async (key) => {
      const stored = await get(key);
      if (!key.includes("/backups/") || (reads += 1) < 3) return stored;
      return new Response((await stored!.arrayBuffer()).slice(0, -1)) as never;
    });
    await world.restore("name=a");
    broken.mockRestore();
    await expect(world.backUp()).rejects.toThrow("interrupted");
    const shown = await world.http("objects/ROOM/object?name=a");
    expect(shown).toMatchObject({ health: { available: false, findings: [{ code: "awaits_restore" }] } });
    await expect(world.say("2", "a")).rejects.toThrow("interrupted");
    await world.sleep(2000);
    const named = { group: "ROOM/a", code: "awaits_restore" };
    expect((await world.http("deployment/health")).findings).toContainEqual(expect.objectContaining(named));
    expect((await world.restore("name=a")).saved).toEqual({ ...shown.backups[0], reason: "before_restore" });
    await world.sleep(2000);
    expect(await world.http("objects/ROOM/object?name=a")).toMatchObject({ health: { available: true, findings: [] } });
    expect((await world.http("deployment/health")).findings).not.toContainEqual(expect.objectContaining(named));
    expect((await world.restore("name=a")).saved).toEqual(shown.backups[0]);
    await world.backUp();
    expect(await world.http("objects/ROOM/object?name=a")).toMatchObject({ changed: false, backups: { length: 3 } });
  }));

test("a restore names the backup of an earlier one, and takes the hash that health shows in place of a name", () =>
  play(new Rooms(Room), async (world) => {
    await world.say("1", "user:1");
    await world.backUp();
    await world.say("precious", "user:1");
    const first = await world.restore(`name=${await groupOf("user:1")}`);
    expect(first).toMatchObject({ status: 200, name: "user:1" });
    expect(first).not.toHaveProperty("saved_earlier");
    await world.say("2", "user:1");
    expect(await world.restore("name=user:1")).toMatchObject({ saved_earlier: first.saved });
    expect(await world.lines("user:1")).toEqual(["1"]);
  }));

test("with a mistyped plan, the classes are listed and health names the field", () =>
  play(new Rooms(Room, { vars: { RAFT_BACKUP_PLAN: { class: ["ROOM"] } } }), async (world) => {
    await world.say("1", "a");
    expect(await world.http("objects")).toMatchObject({ has_store: false, classes: [{ planned: true }] });
    expect((await world.http("deployment/health")).findings).toMatchObject([
      { text: expect.stringMatching(/\bclass\b/) as unknown },
    ]);
  }));

test("a notice that a backup deletes before its confirmation does not hide later writes", () =>
  play(new Rooms(Room), async (world) => {
    const { binding } = world.r2;
    const put = binding.put.bind(binding);
    const slow = vi.spyOn(binding, "put").mockImplementation(async (key, ...rest) => {
      const stored = await put(key, ...rest);
      if (key.includes("/changed/")) await new Promise((resolve) => setTimeout(resolve, 10_000));
      return stored;
    });
    await world.say("1", "a");
    slow.mockRestore();
    expect(await world.backUp()).toEqual(["a"]);
    await world.say("2", "a");
    await world.sleep(60_000);
    expect(await world.backUp()).toEqual(["a"]);
  }));

test("a failed backup spares the other objects, shows in health and is announced once, until a retry succeeds", () =>
  play(new Rooms(Room, { vars: { RAFT_ALERT_WEBHOOK: "https://alerts.example/" } }), async (world) => {
    using posts = vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response());
    await world.say("1", "a", "b", "c");
    world.r2.fail(/^put .*backups\/a/);
    for (const tried of [["a", "b", "c"], ["a"]]) {
      await expect(world.backUp()).rejects.toThrow("1 object of ROOM, such as a: R2 is down");
      expect(world.r2.exported()).toEqual(tried);
    }
    expect([await world.findings(), posts.mock.calls.length]).toEqual([["backup_failed"], 1]);
    const last_run = { failed: 1, waiting: 0, failures: [{ name: "a", reason: "R2 is down" }] };
    expect(await world.http("objects")).toMatchObject({ has_store: false, classes: [{ class: "ROOM", last_run }] });
    world.r2.fail(null);
    expect([await world.backUp(), await world.findings(), posts.mock.calls.length]).toEqual([["a"], [], 2]);
  }));

test("triggers that use up their subrequests reach every object, while the first ones keep changing", () =>
  play(new Rooms(Room), async (world) => {
    const names = Array.from({ length: 18 }, (_, at) => `r${10 + at}`);
    await world.say("1", ...names);
    const saved = new Set<string>();
    for (let triggers = 0; triggers < 3; triggers += 1) {
      let left = 45;
      world.r2.before = () => (left -= 1) < 0 && Promise.reject(new Error("Too many subrequests."));
      await expect(world.backUp()).rejects.toThrow("bucket");
      world.r2.fail(null);
      for (const name of world.r2.exported()) saved.add(name);
      await world.say("2", ...saved);
    }
    expect((await world.http("objects/ROOM")).objects).toMatchObject(
      names.map(() => ({ last_backup: { reason: "plan" } })),
    );
  }));

test("backups expire after keepDays, except the one with the state at that time", () =>
  play(new Rooms(Room), async (world) => {
    for (const text of ["1", "2", "3"]) {
      await world.say(text, "a");
      await world.backUp();
      await world.sleep(20 * dayMs);
    }
    await world.backUp();
    const { backups } = await world.http("objects/ROOM/object?name=a");
    expect(backups).toHaveLength(2);
    await world.restore(`name=a&time=${backups[1]!.time}`);
    expect(await world.lines("a")).toEqual(["1", "2"]);
  }));

test("a write a day later replaces a notice that was deleted from the bucket, and health shows its age", () =>
  play(new Rooms(Room), async (world) => {
    await world.say("1", "a");
    const { binding } = world.r2;
    await binding.delete((await binding.list({})).objects.map(({ key }) => key));
    await world.sleep(2 * dayMs);
    await world.say("2", "a");
    expect([await world.findings(), await world.backUp()]).toEqual([["backup_old"], ["a"]]);
  }));

test("the later backups of a copy of the Worker are neither listed as objects nor restored by default", async () => {
  const bucket = new Bucket();
  for (const [at, id] of ["first", "preview"].entries()) {
    await play(new Rooms(Room, { bucket, id }), async (world) => {
      await world.sleep(at * dayMs);
      await world.acceptEmpty();
      await world.say(id, "a", id);
      await world.backUp();
    });
  }
  await play(new Rooms(Room, { bucket }), async (world) => {
    expect((await world.http("objects/ROOM")).objects.map(({ name }) => name)).toEqual(["a", "first"]);
    await world.restore("name=a");
    expect(await world.lines("a")).toEqual(["first"]);
  });
});

test.each([
  [{ RAFT_BACKUPS: undefined, RAFT_CLASSES: ["ROOM"] }, "misconfigured", "RAFT_BACKUPS"],
  [{ RAFT_BACKUP_PLAN: { classes: ["Room"] } }, "backup_unmatched", "no such binding"],
])("with %o, objects serve, and health and the trigger name the mistake", (vars, code, text) =>
  play(new Rooms(Room, { vars }), async (world) => {
    await world.say("1", "a");
    expect(await world.findings()).toEqual([code]);
    await expect(world.backUp()).rejects.toThrow(text);
  }),
);

test("runBackups saves the planned classes of a Worker without a store", () =>
  play(new Rooms(Room), async (world) => {
    await world.say("1", "a");
    expect(await world.backUp(runBackups)).toEqual(["a"]);
  }));

test("a Worker without a store requires its token, and has no routes for keys", () =>
  play(new Rooms(Room, { vars: { API_TOKEN: "secret" } }), async (world) => {
    const statuses = { objects: 200, "deployment/report": 200, "kv/a": 404, tokens: 404 };
    for (const [path, status] of Object.entries(statuses)) {
      expect(await world.http(path)).toMatchObject({ status: 401 });
      expect(await world.http(path, "GET", { authorization: "Bearer secret" })).toMatchObject({ status });
    }
  }));

test("an object that has registered with and without its name at once is listed once after its backup", async () => {
  const catalog = new BackupCatalog(fakeBucket(), "class");
  const object = { group: `sha256.${"a".repeat(56)}`, name: "team:5", state: "present" } as const;
  await Promise.all([catalog.register(object), catalog.register({ ...object, name: null })]);
  await catalog.register({ ...object, lastBackup: { ...catalog.newBackup("plan"), bytes: 1 } });
  expect((await catalog.entries(10)).map(([, { name }]) => name)).toEqual(["team:5"]);
});
