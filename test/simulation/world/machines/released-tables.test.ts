/** Tests the tables of a user's state machine beside nodes of the previous release, and over what 0.9.0 has stored. */

import { expect, test } from "vitest";
import { concatenate } from "../../../../src/support/bytes/records.ts";
import { allTables, exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { ReplicatedObject } from "../../../../src/machines/replicated-object.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import { loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { release090 } from "./released.ts";
import { decode, encode, ids, inScene, nodeClassOf, Scene } from "./scene.ts";

const present = { allTables, exactlyOnce, ReplicatedObject };
const released = (await loadReplicated("524590e7")) as unknown as typeof present;
const previous = (await loadReplicated(previousRelease)) as unknown as typeof present;
const shortLog = { RAFT_LOG: { keepEntries: 5, maxEntries: 10 } };

/** Commands are statements. @param list what the program passes as `tables` */
function program(library: typeof present, schema: readonly string[], list: "all" | "none" | readonly string[]) {
  return nodeClassOf((sql: Sql) => {
    for (const statement of schema) sql.exec(statement);
    const run = (text: Uint8Array) => encode(JSON.stringify(sql.exec(decode(text)).toArray()));
    const tables = list === "all" ? library.allTables(sql) : list === "none" ? undefined : list;
    return library.exactlyOnce(sql, { tables, apply: (all) => all.map(({ command }) => run(command)), query: run });
  }, library.ReplicatedObject);
}

const table = (definition: string): string => `CREATE TABLE IF NOT EXISTS ${definition}`;
/** Nodes of 0.9.0 need its own callers. */
const send = (scene: Scene, text = "SELECT 1", group = "own") => {
  const isOld = scene.node("n1", group).nodeClass.prototype instanceof released.ReplicatedObject;
  return scene.run((caller) => (isOld ? release090.groupOf(caller, group) : caller.group(group)).propose(text));
};
const rowsOf = (scene: Scene, id: string, name: string, group = "own"): string =>
  String(scene.node(id, group).sql.exec(`SELECT v FROM ${name} ORDER BY 1`).toArray().flatMap(Object.values));

async function write(scene: Scene, count = 24): Promise<void> {
  for (let sent = 0; sent < count; sent += 1) await send(scene);
}

/** Sends the commands while a node is down, and so many more that it then needs a snapshot. */
async function miss(scene: Scene, id: string, ...commands: string[]): Promise<void> {
  scene.stop(id);
  for (const command of commands) await send(scene, command);
  await write(scene);
  scene.heal();
  await write(scene, 1);
  await scene.pass(20_000);
}

function exported(scene: Scene): Promise<Uint8Array> {
  return scene.run(async (caller) => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of await caller.group().$admin.exportStream()) chunks.push(chunk);
    return concatenate(chunks);
  });
}

function restore(scene: Scene, file: Uint8Array, group = "own"): Promise<void> {
  return scene.run((caller) => caller.group(group).$admin.restore(file, { confirm: recoveryConfirmation }));
}

const schemas = [
  [table("a (id INTEGER PRIMARY KEY, v)"), table("b (v)"), "CREATE INDEX IF NOT EXISTS by_v ON b (v)"],
  [
    table("a (id INTEGER PRIMARY KEY AUTOINCREMENT, v)"),
    table("b (v, parent REFERENCES a ON DELETE SET NULL)"),
    "CREATE VIRTUAL TABLE IF NOT EXISTS search USING fts5(v, content = 'a')",
    "CREATE TRIGGER IF NOT EXISTS logs AFTER DELETE ON a BEGIN INSERT INTO b (v) VALUES (-OLD.v); END",
  ],
];

test.each(seeds({ share: 4, all: 120 }))(
  "snapshots go both ways during a deploy and its rollback (seed %i)",
  (seed) => {
    const schema = schemas[seed % 2]!;
    const list = seed % 4 < 2 ? "all" : "none";
    const codes = [program(previous, schema, list), program(present, schema, list)] as const;
    return inScene(new Scene(seed, codes[0], shortLog), async (scene) => {
      const random = new Random(seed, "deploy");
      await send(scene);
      for (const [step, id] of [...random.shuffle(ids), ...random.shuffle(ids), ...ids].entries()) {
        scene.deploy(codes[Math.floor(step / 3) === 1 ? 0 : 1], [id]);
        const commands = [`INSERT INTO a (v) VALUES (${step})`, `INSERT INTO b (v) VALUES (${step})`];
        await miss(scene, random.pick(ids), ...commands, `DELETE FROM a WHERE v = ${step - 2}`);
        const states = ids.map((one) => [rowsOf(scene, one, "a"), rowsOf(scene, one, "b")]);
        expect(states).toEqual(ids.map(() => [step === 0 ? "0" : `${step - 1},${step}`, states[0]![1]]));
      }
    });
  },
);

const growing = [table("a (k TEXT PRIMARY KEY, v)"), table("b (v)"), "INSERT OR IGNORE INTO a VALUES ('user', 0)"];

/** Each command adds more rows than its check compares. */
async function grow(scene: Scene, commands: number): Promise<void> {
  for (let sent = 0; sent < commands; sent += 1) {
    const rows =
      "SELECT 'line ' || (1000 + (SELECT count(*) FROM a) + key), 0 FROM json_each('[0,0,0,0,0,0,0,0,0,0,0,0]')";
    await send(scene, `INSERT INTO a ${rows}`);
    await scene.pass(1100);
  }
}

test("nodes of both releases agree about a growing table, and go on from each other's positions", () => {
  const [old, next] = [program(previous, growing, "none"), program(present, growing, "none")];
  return inScene(new Scene(1, next, {}, false), async (scene) => {
    await grow(scene, 2);
    for (const code of [old, next]) {
      for (const id of ids) {
        scene.deploy(code, [id]);
        await grow(scene, 3);
      }
    }
    expect(new Set(ids.map((id) => rowsOf(scene, id, "a"))).size).toBe(1);
  });
});

test("the comparison finds a difference behind a table that has grown since the previous release", () =>
  inScene(new Scene(1, program(previous, growing, "none"), {}, true), async (scene) => {
    await send(scene, "INSERT INTO b VALUES (1)");
    await grow(scene, 4);
    scene.node("n3", "own").sql.exec("UPDATE b SET v = 2");
    scene.deploy(program(present, growing, "none"), ids);
    await grow(scene, 20);
    expect(ids.map((id) => rowsOf(scene, id, "b"))).toEqual(["1", "1", "1"]);
  }));

const plain = [table("a (v)"), table("b (v)")];
const searching = [table("a (v)"), "CREATE VIRTUAL TABLE IF NOT EXISTS b USING fts5(v)"];
const kinds = [
  ["an unlisted table", plain, ["a"]],
  ["an unlisted table, once `tables` is deleted", plain, "none"],
  ["a full-text table", searching, "all"],
  ["a full-text table, once `tables` is deleted", searching, "none"],
] as const;

/** Leaves the row `x` of the table `b` on n1 alone. */
async function loseRows(scene: Scene): Promise<void> {
  await send(scene);
  await miss(scene, "n2", "INSERT INTO b VALUES ('x')");
  await miss(scene, "n3");
  scene.node("n3").sql.exec("DELETE FROM b");
  expect(ids.map((id) => rowsOf(scene, id, "b"))).toEqual(["x", "", ""]);
}

test.each(kinds)("the last whole copy of %s outlasts the comparison, and can be chosen", (_, schema, list) =>
  inScene(new Scene(1, program(released, schema, ["a"]), shortLog, true), async (scene) => {
    await loseRows(scene);
    scene.deploy(program(present, schema, list));
    const outcome = await write(scene, 100).catch((error: unknown) => (error as { code: string }).code);
    expect([outcome, rowsOf(scene, "n1", "b")]).toEqual([list === "none" ? "data_disputed" : undefined, "x"]);
    await scene.run((caller) => caller.group().$admin.chooseNode("n1"));
    await miss(scene, "n1", "INSERT INTO b VALUES ('y')");
    expect(ids.map((id) => rowsOf(scene, id, "b"))).toEqual(["x,y", "x,y", "x,y"]);
  }),
);

const receivers = kinds.flatMap(([name, ...kind]) =>
  Object.entries({ previous, present }).map(([release, library]) => [name, release, ...kind, library] as const),
);

test.each(receivers)(
  "the last whole copy of %s outlasts a snapshot, at a node of the %s release",
  (_, __, schema, list, library) =>
    inScene(new Scene(1, program(released, schema, ["a"]), shortLog, true), async (scene) => {
      await loseRows(scene);
      scene.deploy(program(library === present ? previous : present, schema, list));
      scene.deploy(program(library, schema, list), ["n1"]);
      await miss(scene, "n1", "INSERT INTO a VALUES ('later')");
      expect([rowsOf(scene, "n1", "a"), rowsOf(scene, "n1", "b")]).toEqual(["later", "x"]);
    }),
);

test("the last whole copy outlasts a snapshot after a rollback has lost the others", () =>
  inScene(new Scene(1, program(present, plain, ["a"]), shortLog, true), async (scene) => {
    await scene.run((caller) => release090.groupOf(caller).propose("SELECT 1"));
    scene.deploy(program(released, plain, ["a"]));
    await loseRows(scene);
    scene.deploy(program(present, plain, ["a"]));
    await miss(scene, "n1");
    expect(rowsOf(scene, "n1", "b")).toBe("x");
  }));

test("a node that 0.9.0 has left without rows is outvoted by two whole ones", () =>
  inScene(new Scene(1, program(released, plain, ["a"]), shortLog, true), async (scene) => {
    await send(scene);
    await miss(scene, "n2", "INSERT INTO b VALUES ('x')");
    scene.deploy(program(present, plain, "none"));
    await write(scene, 100);
    expect(ids.map((id) => rowsOf(scene, id, "b"))).toEqual(["x", "x", "x"]);
  }));

test.each(kinds)("an export of 0.9.0 does not erase the last whole copy of %s", (_, schema, list) =>
  inScene(new Scene(1, program(released, schema, ["a"]), shortLog, true), async (scene) => {
    await send(scene, "INSERT INTO a VALUES ('saved')");
    await scene.pass(5000);
    const file = await exported(scene);
    await loseRows(scene);
    scene.nodeClass = program(present, schema, list);
    scene.deploy(scene.nodeClass);
    await restore(scene, file, "copy");
    expect(rowsOf(scene, "n3", "a", "copy")).toBe("saved");
    // A restore keeps only what the leader has.
    scene.stop("n1");
    await scene.run((caller) => caller.group().query("SELECT 1"));
    const refusal = /^Nothing was restored.*without the table b.*chooseNode/;
    await expect(restore(scene, file)).rejects.toThrow(refusal);
    scene.heal();
    await expect(restore(scene, file)).rejects.toThrow(refusal);
    expect(rowsOf(scene, "n1", "b")).toBe("x");
    await scene.run((caller) => caller.group().$admin.chooseNode("n1"));
    scene.deploy(program(present, schema, ["a"]));
    await restore(scene, file);
    expect(ids.map((id) => rowsOf(scene, id, "b"))).toEqual(["x", "x", "x"]);
  }),
);
