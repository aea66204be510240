/** Tests exports and restores of a user's state machine. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { concatenate } from "../../../../src/support/bytes/records.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { allTables, exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { Random } from "../../core/random.ts";
import { extent, seeds } from "../../../harness/extent.ts";
import { type Caller, decode, encode, ids, inScene, journal, nodeClassOf, Scene } from "./scene.ts";

const confirmed = { confirm: recoveryConfirmation } as const;
const plain = nodeClassOf(journal);

/** The command `migrate` adds a column and a table. */
function migrating(sql: Sql): StateMachine {
  const inner = journal(sql);
  const isMigration = ({ command }: { readonly command: Uint8Array }): boolean => decode(command) === "migrate";
  return {
    query: inner.query,
    apply: (commands) =>
      commands.flatMap((command) => {
        if (!isMigration(command)) return inner.apply([command]);
        sql.exec("ALTER TABLE journal ADD COLUMN note");
        sql.exec("CREATE TABLE later AS SELECT 1 AS a, 2 AS b");
        return encode("migrated");
      }),
  };
}

/** Besides the journal, it changes and deletes rows, so that an export of two moments would show. */
function transferring(sql: Sql): StateMachine {
  const inner = journal(sql);
  sql.exec("CREATE TABLE IF NOT EXISTS newest (id INTEGER PRIMARY KEY AUTOINCREMENT, number INTEGER NOT NULL)");
  return {
    ...inner,
    tables: allTables(sql),
    apply: (commands) =>
      commands.flatMap((command) => {
        const results = inner.apply([command]);
        sql.exec("DELETE FROM newest");
        sql.exec("INSERT INTO newest (number) SELECT max(number) FROM journal");
        return results;
      }),
  };
}

const classes = [plain, nodeClassOf((sql) => exactlyOnce(sql, transferring(sql))), nodeClassOf(migrating)] as const;

async function exported(caller: Caller, group = "own", pauseMs = 0): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  const reader = (await caller.group(group).$admin.exportStream()).getReader();
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    chunks.push(read.value);
    if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  return concatenate(chunks);
}

async function fill(scene: Scene, count: number, bytes = 0, group = "own"): Promise<void> {
  await scene.run(async (caller) => {
    for (let at = 0; at < count; at += 1) await caller.propose(`${group} ${at}`.padEnd(bytes, "."), group);
  });
}

function restore(scene: Scene, file: Uint8Array, group = "own", options: object = confirmed): Promise<void> {
  return scene.run((caller) => caller.group(group).$admin.restore(file, options));
}

/** Expects that these are the group's voters, and that each has these rows and takes part in the next write. */
async function expectGroup(scene: Scene, rows: readonly unknown[], group = "own", members = ids): Promise<void> {
  expect(await scene.run((caller) => caller.propose("next", group))).toBe(String(rows.length + 1));
  await scene.pass(5000);
  const { nodes } = await scene.run((caller) => caller.group(group).$admin.status());
  expect(nodes.map(({ id, role }) => `${id} ${role}`).toSorted()).toEqual(members.map((id) => `${id} voter`));
  const short = (all: readonly unknown[]) => all.map((row) => String(row).replace(/\.+/, (dots) => `+${dots.length}`));
  for (const id of members) {
    expect([id, ...short(scene.rows(id, "journal", group).slice(0, -1))]).toEqual([id, ...short(rows)]);
  }
}

test.each(seeds({ share: 6, all: 60 }))(
  "an export under writes and lost responses has one moment, after all acknowledged writes (seed %i)",
  (seed) =>
    inScene(new Scene(seed, classes[seed % 3]!), async (scene) => {
      const random = new Random(seed, "losses");
      await fill(scene, 12, 300_000);
      scene.network.rules.add(({ what }) =>
        /^\/(?:ex|im)port/.test(what) && random.chance(0.2) ? { kind: "lost", noticedAfterMs: 30 } : null,
      );
      const writing = scene.begin(scene.caller(), async (caller) => {
        for (let count = 0; count < 40; count += 1) await caller.propose("meanwhile");
      });
      await scene.pass(random.between(0, 500));
      const before = scene.rows(scene.leader()!).length;
      const file = await scene.run((caller) => exported(caller, "own", 100));
      await scene.finish(writing);
      await restore(scene, file, "copy", {});
      const { length } = scene.rows("n1", "journal", "copy");
      expect(length).toBeGreaterThanOrEqual(before);
      expect(length).toBeLessThan(52);
      const newest = seed % 3 === 1 ? ids : [];
      for (const id of newest) expect(scene.rows(id, "newest", "copy")).toEqual([[length, length]]);
      await expectGroup(scene, scene.rows("n1").slice(0, length), "copy");
    }),
);

test.each(seeds({ share: 12, all: 400 }))(
  "an interrupted restore leaves the former or the restored state, and its repetition three equal voters (seed %i)",
  (seed) =>
    inScene(new Scene(seed, classes[seed % 3]!), async (scene) => {
      const random = new Random(seed, "interruptions");
      await fill(scene, 4, random.pick([0, 400_000]));
      const file = await scene.run(exported);
      const saved = scene.rows(scene.leader()!);
      await fill(scene, 2);
      for (let count = 1 + random.below(2); count > 0; count -= 1) {
        const caller = scene.caller();
        const first = scene.begin(caller, () => caller.group().$admin.restore(file, confirmed));
        const outcome = first.then(() => null).catch((error: unknown) => error);
        await scene.pass(random.between(0, 1500));
        const id = random.chance(0.5) ? (scene.leader() ?? "n1") : random.pick(ids);
        const fault = random.pick(["caller", "crash", "stop", "deploy", "caller and stop"]);
        if (fault.includes("caller")) caller.actor.alive = false;
        if (fault.includes("stop")) scene.stop(id);
        if (fault === "crash") scene.node(id).crash();
        if (fault === "deploy") scene.deploy(scene.nodeClass);
        const told = caller.actor.alive ? await scene.finish(outcome) : null;
        expect([null, expect.any(ApiError)]).toContainEqual(told);
        await scene.pass(random.pick([0, 3000, 60_000]));
        scene.heal();
        expect(["4", "6"]).toContain(decode(await scene.run((other) => other.group().query())));
      }
      await restore(scene, file);
      await expectGroup(scene, saved);
    }),
);

const messageFaults = {
  lost: { kind: "lost", noticedAfterMs: 30 },
  "lost in silence": { kind: "lost", noticedAfterMs: null },
  late: { kind: "arrives", afterMs: 3000, givenUpAfterMs: 30 },
} as const;

test.each(Object.entries(messageFaults))(
  "a restore succeeds although any one of its messages is %s",
  async (_, delivery) => {
    const step = extent({ share: 4, all: 1 });
    for (let [position, isReached] = [0, true]; isReached; position += step) {
      isReached = await inScene(new Scene(position + 1, plain), async (scene) => {
        await fill(scene, 2);
        const [file, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
        await fill(scene, 1);
        const caller = scene.caller();
        let seen = 0;
        scene.network.rules.add(({ from, to }) =>
          [from, to].includes(caller.actor.name) && seen++ === position ? delivery : null,
        );
        const restoring = scene.run(() => caller.group().$admin.restore(file, confirmed), caller);
        await expect(restoring).resolves.toBeUndefined();
        await scene.pass(5000);
        await expectGroup(scene, rows);
        return seen > position;
      });
    }
  },
);

test("a late removal of members does not reach the group that a restore has made since", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 2);
    const [file, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
    let seen = 0;
    scene.network.rules.add(({ what }) => (what === "/change-members" && seen++ === 0 ? messageFaults.late : null));
    await restore(scene, file);
    expect(seen).toBeGreaterThan(2);
    await scene.pass(5000);
    await expectGroup(scene, rows);
  }));

test("a restore whose caller has left brings back members that RAFT_MEMBERS does not list", () =>
  inScene(new Scene(1, plain), async (scene) => {
    const members = ["m1", "m2", "m3", "m4", "m5"];
    await fill(scene, 2);
    const [file, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
    await scene.run((caller) => caller.group().$admin.setNodes(members.map((id) => ({ id, locationHint: "weur" }))));
    const caller = scene.caller();
    void scene.begin(caller, () => caller.group().$admin.restore(file, confirmed));
    await scene.timeline.run(scene.nowMs + 60_000, () => scene.logs.some((line) => line.includes('"recovery"')));
    caller.actor.alive = false;
    await scene.pass(60_000);
    expect((await scene.run((other) => other.group().$admin.status())).nodes).toHaveLength(members.length);
    await expectGroup(scene, rows, "own", members);
  }));

test("all nodes of a restored group have the export's definitions, although the code now creates other ones", () =>
  inScene(
    new Scene(1, withTables(`${journalTable}; CREATE TABLE seats (seat UNIQUE, price DEFAULT 1)`)),
    async (scene) => {
      await fill(scene, 1);
      const file = await scene.run(exported);
      scene.nodeClass = withTables(`${journalTable}; CREATE TABLE seats (seat, price DEFAULT 2)`);
      await restore(scene, file, "copy");
      await scene.run((caller) => caller.group("copy").$admin.replaceNode("n1", { id: "n4" }));
      for (const id of ["n2", "n3", "n4"]) {
        const [row] = scene.node(id, "copy").sql.exec("SELECT sql FROM sqlite_schema WHERE name = 'seats'").toArray();
        expect(row?.["sql"]).toContain("seat UNIQUE, price DEFAULT 1");
      }
    },
  ));

test("an export that lacks a column is restored if createStateMachine adds it, and refused otherwise", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 2);
    const [file, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
    scene.nodeClass = withTables("CREATE TABLE journal (number INTEGER PRIMARY KEY, text TEXT NOT NULL, note)");
    await expect(restore(scene, file, "other")).rejects.toThrow(/^Nothing was restored.*not note, number, text/);
    scene.nodeClass = nodeClassOf((sql) => {
      const machine = journal(sql);
      const isMissing =
        sql.exec("SELECT 1 FROM pragma_table_info('journal') WHERE name = 'note'").toArray().length === 0;
      if (isMissing) sql.exec("ALTER TABLE journal ADD COLUMN note DEFAULT 'none'");
      return machine;
    });
    await restore(scene, file, "copy");
    await expectGroup(
      scene,
      rows.map((row) => [...row, "none"]),
      "copy",
    );
  }));

test("a foreign or damaged export leaves a deleted group deleted", () =>
  inScene(new Scene(1, withTables("CREATE TABLE seats (a)")), async (scene) => {
    await fill(scene, 1, 0, "other");
    const file = await scene.run((caller) => exported(caller, "other"));
    scene.nodeClass = plain;
    await fill(scene, 1);
    await scene.run((caller) => caller.group().$admin.delete());
    await expect(restore(scene, file.subarray(0, -1))).rejects.toThrow("cut off");
    await expect(restore(scene, file)).rejects.toThrow("from another state machine");
    await expect(fill(scene, 1)).rejects.toMatchObject({ code: "group_deleted" });
  }));

test("a restore needs the confirmation if the group has taken a command, but not to repeat itself", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 2);
    const early = await scene.run(exported);
    await fill(scene, 1);
    const late = await scene.run(exported);
    const rows = scene.rows(scene.leader()!);
    const refusal = { code: "not_confirmed", ambiguous: false };
    for (const options of [{}, { confirm: true }]) {
      await expect(restore(scene, early, "own", options)).rejects.toMatchObject(refusal);
    }
    await expectGroup(scene, rows);
    await scene.run((caller) => caller.group("new").query());
    for (const _ of [1, 2]) await restore(scene, late, "new", {});
    await expect(restore(scene, early, "new", {})).rejects.toMatchObject(refusal);
    await expectGroup(scene, rows, "new");
    await expect(restore(scene, late, "new", {})).rejects.toMatchObject(refusal);
    await scene.run((caller) => caller.group().$admin.delete());
    await restore(scene, early, "own", {});
    await expectGroup(scene, rows.slice(0, 2));
  }));

test("a file with any flipped bit, cut or appendix is named, and no node is called", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 2);
    const file = await scene.run(exported);
    await scene.pass(60_000);
    scene.onCall = (from) => expect(from).not.toContain("worker");
    const causeOf = async (bytes: Uint8Array): Promise<string> => String(await restore(scene, bytes).catch(String));
    for (let at = 1; at < file.length; at += 1) {
      expect(await causeOf(file.with(at, file[at]! ^ (1 << (at % 8))))).toMatch(
        /^ApiError: Nothing was restored.* damaged/,
      );
      expect(await causeOf(file.subarray(0, at))).toContain("cut off");
    }
    expect(await causeOf(concatenate([file, file]))).toContain("damaged");
    expect(await causeOf(new Uint8Array())).toContain("empty");
    expect(await causeOf(encode('{"key":"a"}'))).toContain("not the export of a state machine");
    expect(await causeOf(file.with(0, 2))).toContain("replicated object");
  }));

function withTables(statements: string, more: Partial<StateMachine> = {}): ReturnType<typeof nodeClassOf> {
  return nodeClassOf((sql) => {
    for (const statement of statements.split("; ")) sql.exec(statement.replace("TABLE", "TABLE IF NOT EXISTS"));
    return { tables: allTables(sql), apply: (all) => all.map(() => encode("")), query: () => encode(""), ...more };
  });
}

const journalTable = "CREATE TABLE journal (number INTEGER PRIMARY KEY, text TEXT NOT NULL)";

test.each([
  [
    "other tables, all empty",
    withTables("CREATE TABLE seats (a)"),
    plain,
    "has the tables seats, and this one has journal",
  ],
  ["other tables, for one that changes its own", withTables("CREATE TABLE seats (a)"), classes[2], "the tables seats"],
  ["newer rules", withTables(journalTable, { rules: 7 }), plain, "rules 7, and the deployed state machine only 0"],
])("the export of a state machine with %s changes nothing", (_, other, own, cause) =>
  inScene(new Scene(1, other), async (scene) => {
    await fill(scene, 2, 0, "other");
    const file = await scene.run((caller) => exported(caller, "other"));
    scene.nodeClass = own;
    await fill(scene, 2);
    const [rows, configuration] = [scene.rows(scene.leader()!), scene.node("n1").node?.driver.raft.configuration];
    const restoring = restore(scene, file);
    await expect(restoring).rejects.toThrow(cause);
    await expect(restoring).rejects.toMatchObject({ code: "invalid_body", ambiguous: false });
    expect(scene.node("n1").node?.driver.raft.configuration).toEqual(configuration);
    await expectGroup(scene, rows);
  }),
);

test("the export of a state machine with other columns leaves the state as it is", () =>
  inScene(new Scene(1, withTables("CREATE TABLE journal (id INTEGER PRIMARY KEY, cents)")), async (scene) => {
    await fill(scene, 2, 0, "other");
    const file = await scene.run((caller) => exported(caller, "other"));
    scene.nodeClass = plain;
    await fill(scene, 2);
    const rows = scene.rows(scene.leader()!);
    await expect(restore(scene, file)).rejects.toThrow(/^Nothing was restored.*columns cents, id/);
    await expectGroup(scene, rows);
  }));

test("an export from before a deploy that has renamed a column is restored, and migrated again", () =>
  inScene(new Scene(1, withTables(`${journalTable}; CREATE TABLE seats (v)`)), async (scene) => {
    await fill(scene, 1);
    const file = await scene.run(exported);
    scene.nodeClass = nodeClassOf((sql) => {
      const isOld = sql.exec("SELECT 1 FROM pragma_table_info('seats') WHERE name = 'v'").toArray().length > 0;
      sql.exec(isOld ? "ALTER TABLE seats RENAME v TO title" : "CREATE TABLE IF NOT EXISTS seats (title)");
      return journal(sql);
    });
    scene.deploy(scene.nodeClass);
    await restore(scene, file);
    for (const id of ids) expect(scene.node(id).sql.exec("SELECT title FROM seats").toArray()).toEqual([]);
  }));

test("an export with which the state machine can't start changes nothing", () =>
  inScene(new Scene(1, plain), async (scene) => {
    for (const _ of [1, 2]) await fill(scene, 1, 0, "twice");
    const file = await scene.run((caller) => exported(caller, "twice"));
    scene.nodeClass = nodeClassOf((sql) => {
      const machine = journal(sql);
      sql.exec("CREATE UNIQUE INDEX IF NOT EXISTS texts ON journal (text)");
      return machine;
    });
    await fill(scene, 3);
    const rows = scene.rows(scene.leader()!);
    await expect(restore(scene, file)).rejects.toThrow(/^Nothing was restored.*UNIQUE constraint failed/);
    await expectGroup(scene, rows);
  }));

test("an export from before a migration takes the tables back, and one from after it brings them along", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 2);
    const [before, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
    scene.nodeClass = classes[2];
    scene.deploy(classes[2]);
    await scene.run((caller) => caller.propose("migrate"));
    await restore(scene, await scene.run(exported), "copy");
    for (const id of ids) expect(scene.rows(id, "later", "copy")).toEqual([[1, 2]]);
    await restore(scene, before);
    await expectGroup(scene, rows);
    for (const id of ids) expect(allTables(scene.node(id).sql)).toEqual(["journal"]);
  }));

test("a restore is refused while a node stays down, and keeps the node that has replaced it", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 2);
    const [file, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
    await fill(scene, 1);
    scene.stop("n2");
    await expect(restore(scene, file)).rejects.toThrow(/^Nothing was restored.* n2 does not respond.*replaceNode/);
    await scene.run((caller) => caller.group().$admin.replaceNode("n2", { id: "n4", locationHint: "wnam" }));
    await restore(scene, file);
    await expectGroup(scene, rows, "own", ["n1", "n3", "n4"]);
  }));

test("an export outlasts a reader's pauses of 20 seconds, and an abandoned one lets the group rest", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 8, 300_000);
    await restore(scene, await scene.run((caller) => exported(caller, "own", 20_000)), "copy");
    await scene.run((caller) => caller.group().$admin.exportStream());
    await scene.pass(90_000);
    expect(ids.map((id) => scene.node(id).evict())).toEqual([true, true, true]);
    await expectGroup(scene, scene.rows("n1"), "copy");
  }));

test("an export fails aloud if its node restarts or a command changes the tables", () =>
  inScene(new Scene(1, classes[2]), async (scene) => {
    await fill(scene, 8, 300_000);
    const events = [async () => scene.deploy(scene.nodeClass), () => scene.run((caller) => caller.propose("migrate"))];
    for (const event of events) {
      const reading = scene.begin(scene.caller(), (caller) => exported(caller, "own", 1000)).catch(String);
      await scene.pass(1000);
      await event();
      expect(await scene.finish(reading)).toContain("The export has failed");
    }
  }));

test("a table that a command has created outside of `tables` is exported", () => {
  const create = (sql: Sql): StateMachine => {
    const inner = journal(sql);
    const apply: StateMachine["apply"] = (commands) => {
      sql.exec("CREATE TABLE IF NOT EXISTS waitlist AS SELECT 'ada' AS guest, 1 AS seats");
      return inner.apply(commands);
    };
    return { ...inner, tables: allTables(sql), apply };
  };
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    await fill(scene, 1);
    await restore(scene, await scene.run(exported), "copy");
    for (const id of ids) expect(scene.rows(id, "waitlist", "copy")).toEqual([["ada", 1]]);
  });
});

test("a full group is exported, and is restored although the export does not fit beside its state", () =>
  inScene(new Scene(1, plain, { RAFT_STORE: { maxBytes: 8_000_000 } }), async (scene) => {
    await expect(fill(scene, 200, 50_000)).rejects.toMatchObject({ code: "store_full" });
    const [file, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
    await expect(restore(scene, file, "own", {})).rejects.toMatchObject({ code: "not_confirmed" });
    expect(decode(await scene.run((caller) => caller.group().query()))).toBe(String(rows.length));
    await restore(scene, file);
    for (const id of ids) expect(scene.rows(id).length).toBe(rows.length);
  }));

test("a restore waits for a deploy that raises the rules to reach every node", () =>
  inScene(new Scene(1, plain), async (scene) => {
    await fill(scene, 2);
    const [file, rows] = [await scene.run(exported), scene.rows(scene.leader()!)];
    const raised = nodeClassOf((sql) => ({ ...journal(sql), rules: 6 }));
    scene.deploy(raised, ["n1", "n3"]);
    scene.stop("n2");
    await fill(scene, 1);
    scene.heal();
    await expect(restore(scene, file)).rejects.toThrow(/^Nothing was restored.*rules 6 to every node/);
    scene.deploy(raised, ["n2"]);
    await restore(scene, file);
    await expectGroup(scene, rows);
  }));

test("a restored state machine is told of the recovery, and its time does not go back", () => {
  const create = (sql: Sql): StateMachine => ({
    ...journal(sql),
    apply: (all) => journal(sql).apply(all.map((one) => ({ ...one, command: encode(String(one.timeMs)) }))),
    recovered: () => void sql.exec("UPDATE journal SET number = number + 100"),
  });
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    await fill(scene, 1);
    await scene.pass(3_600_000);
    await fill(scene, 1);
    await restore(scene, await scene.run(exported), "copy");
    await fill(scene, 1, 0, "copy");
    const rows = scene.rows(scene.leader("copy")!, "journal", "copy").map((row) => row.map(Number));
    expect(rows.map(([number]) => number)).toEqual([101, 102, 103]);
    expect(rows[2]![1]).toBeGreaterThanOrEqual(Math.max(rows[1]![1]!, 3_000_000));
  });
});

test("the nodes of the store refuse to be exported as a state machine", () =>
  inScene(new Scene(1, KeyValueNode), async (scene) => {
    await scene.run((caller) => caller.group().$admin.status());
    await expect(scene.run(exported)).rejects.toThrow("backups of their own");
  }));

test("a recorded export of format 3 is restored with the results of its keys", () =>
  inScene(new Scene(1, classes[1]), async (scene) => {
    const path = `${import.meta.dirname}/export-format-3.bin`;
    await restore(scene, readFileSync(path));
    expect(decode(await scene.run((caller) => caller.group().propose("größe", { key: "second" })))).toBe("2");
    await expectGroup(scene, [
      [1, "first"],
      [2, "größe"],
    ]);
  }));
