/** Tests the tables, rows and dumps of a state machine and an object through the HTTP API, on good days and on bad ones. */

import { expect, test, vi } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { concatenate } from "../../../../src/support/bytes/records.ts";
import type { RaftAdmin } from "../../../../src/client/index.ts";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { exportParts } from "../../../../src/deployment/tables/dump/export-parts.ts";
import { sqlDump } from "../../../../src/deployment/tables/dump/sql-dump.ts";
import { replicas } from "../../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../../src/classes/replicated.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import { collect } from "../../../harness/collect.ts";
import { contentOf, drawDatabase, virtualTables } from "../../../harness/drawn-tables.ts";
import { seeds } from "../../../harness/extent.ts";
import { release090 } from "../machines/released.ts";
import {
  Crashing,
  decode,
  encode,
  ids,
  inScene,
  journal,
  type NodeClass,
  nodeClassOf,
  Scene,
} from "../machines/scene.ts";
import { dump, load, operate, vars } from "./operator.ts";

/** Each command is a list of statements. */
const machine = nodeClassOf((sql: Sql) => {
  const run = (command: Uint8Array): Uint8Array => {
    for (const statement of JSON.parse(decode(command)) as string[]) sql.exec(statement);
    return encode("secret result");
  };
  return exactlyOnce(sql, { apply: (all) => all.map(({ command }) => run(command)), query: (query) => query });
});

const send = (scene: Scene, ...statements: string[]) =>
  scene.run((caller) => caller.group().propose(JSON.stringify(statements)));

const page = (scene: Scene, node?: string) => operate(scene, (admin) => admin.listRows("t", { node }));

async function dumpOf(bytes: Uint8Array): Promise<string> {
  const parts = exportParts(() => Promise.resolve(new Blob([bytes]).stream() as ReadableStream<Uint8Array>));
  return decode(concatenate(await collect(await sqlDump("An export", parts))));
}

const exported = (scene: Scene): Promise<Uint8Array> =>
  scene.run(async (caller) => concatenate(await collect(await caller.group().$admin.exportStream())));

test.each(seeds({ share: 3, all: 200 }))(
  "each kind of dump loads with the definitions and exact values of its source, seed %i",
  (seed) =>
    inScene(new Scene(seed, machine, vars), async (scene) => {
      await send(scene, ...drawDatabase(seed, 40), ...virtualTables);
      await scene.pass(1000);
      const source = await contentOf((text) => scene.node("n1").sql.exec(text).toArray().map(Object.values));
      for (const script of [await dump(scene), await dump(scene, "n2"), await dumpOf(await exported(scene))]) {
        const select = load(script);
        expect(await contentOf(select)).toEqual(source);
        expect(select("SELECT rowid FROM search('bob') UNION ALL SELECT rowid FROM notes('fox')")).toEqual([[2], [7]]);
        expect(script).not.toMatch(/replicated_calls|Warning|[^\P{Cc}\n]|\u202E/u);
      }
    }),
);

const filled = async (scene: Scene): Promise<void> => {
  await send(scene, "CREATE TABLE t (id INTEGER PRIMARY KEY, v)", "INSERT INTO t VALUES (1, 'right')");
};

test("a page has each acknowledged write, wakes no idle group, and creates none", () =>
  inScene(new Scene(1, machine, vars), async (scene) => {
    await filled(scene);
    expect(await page(scene)).toMatchObject({ rows: [[1, "right"]], warning: null, node: scene.leader(), next: null });
    await scene.pass(600_000);
    const logs = () => ids.map((id) => scene.node(id).sql.exec("SELECT * FROM raft_log").toArray());
    const before = logs();
    expect(await page(scene)).toMatchObject({ rows: [[1, "right"]], warning: null });
    expect(await operate(scene, (admin) => admin.listTables())).toMatchObject({ tables: [{ name: "t", rows: 1 }] });
    await scene.pass(60_000);
    expect(logs()).toEqual(before);
    for (const call of [(admin: RaftAdmin) => admin.listTables(), (admin: RaftAdmin) => admin.dump()]) {
      await expect(operate<unknown>(scene, call, "other")).rejects.toMatchObject({ code: "group_not_found" });
    }
    expect(scene.node("n1", "other").sql.exec("SELECT * FROM sqlite_schema").toArray()).toEqual([]);
    await expect(page(scene, "n9")).rejects.toThrow("n1, n2, n3");
  }));

test("a node without a majority shows only its committed rows, and says that it may be behind", () =>
  inScene(new Scene(1, machine, vars), async (scene) => {
    await filled(scene);
    const leader = scene.leader()!;
    for (const id of ids) if (id !== leader) scene.stop(id);
    await expect(send(scene, "INSERT INTO t VALUES (2, 'uncommitted')")).rejects.toThrow(/./);
    const warning = expect.stringContaining("No majority") as unknown;
    expect(await page(scene)).toMatchObject({ rows: [[1, "right"]], node: leader, warning });
    const script = await dump(scene);
    expect([script.includes("-- Warning: No majority"), load(script)("SELECT v FROM t")]).toEqual([true, [["right"]]]);
  }));

test("in a dispute, each node shows its own rows", () =>
  inScene(new Scene(1, machine, vars, true), async (scene) => {
    await filled(scene);
    await scene.pass(60_000);
    for (const id of ids) scene.node(id).sql.exec(`UPDATE t SET v = 'of ${id}'`);
    for (let sent = 0; sent < 50 && (await send(scene).catch(() => null)) !== null; sent += 1) await scene.pass(100);
    await scene.pass(2000);
    for (const id of ids) {
      const warning = expect.stringContaining(`differs. This is that of ${id}`) as unknown;
      expect(await page(scene, id)).toMatchObject({ rows: [[1, `of ${id}`]], warning });
      expect(load(await dump(scene, id))("SELECT v FROM t")).toEqual([[`of ${id}`]]);
    }
    expect(await dump(scene)).toContain("-- Warning: The data of");
  }));

test("a state machine that can't start shows its tables as they were", () =>
  inScene(new Crashing(1, machine, vars), async (scene) => {
    await filled(scene);
    await scene.pass(5000);
    scene.deploy(
      nodeClassOf((sql) => {
        sql.exec("UPDATE t SET v = 'half migrated'");
        throw new Error("a bad migration");
      }),
    );
    expect(await page(scene)).toMatchObject({ rows: [[1, "right"]], warning: null });
    for (const id of ["n2", "n3"]) scene.stop(id);
    expect(await page(scene)).toMatchObject({
      rows: [[1, "right"]],
      warning: expect.stringContaining("can't start") as unknown,
    });
    expect(load(await dump(scene))("SELECT v FROM t")).toEqual([["right"]]);
  }));

test("a state machine that has stopped at an entry shows its state before that entry", () =>
  inScene(new Crashing(1, machine, vars), async (scene) => {
    await filled(scene);
    // One node applies the entry, so the others must not pass it.
    await scene.pass(5000);
    const [away = "", ...rest] = ids.toSorted((id) => (id === scene.leader() ? 1 : -1));
    scene.stop(away);
    await send(scene, "UPDATE t SET v = 'later'");
    const throwing = nodeClassOf(() => ({
      apply: () => {
        throw new Error("no");
      },
      // Otherwise the exception would be the command's result.
      predictResult: ({ command }) => command,
      query: (query) => query,
    }));
    scene.deploy(throwing, [away]);
    scene.heal();
    await send(scene);
    await scene.pass(5000);
    expect(await page(scene, away)).toMatchObject({
      warning: expect.stringMatching(/stopped|up to entry/) as unknown,
      rows: [[1, "right"]],
    });
    const current = await page(scene);
    expect([current.rows, current.warning, rest.includes(current.node)]).toEqual([[[1, "later"]], null, true]);
  }));

test("a dump has one moment of a busy group, or else fails to load", () =>
  inScene(new Scene(1, machine, vars), async (scene) => {
    await filled(scene);
    const numbers = "WITH RECURSIVE k (i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM k WHERE i < 40)";
    await send(scene, `${numbers} INSERT INTO t SELECT i, printf('%.*c', 100000, 'a') FROM k`);
    const interrupted = (node?: string) =>
      scene.run(async (caller) => {
        const app = createApp();
        const response = await app.fetch(
          new Request(`http://localhost/v1/groups/RAFT_NODE%2Fown/dump${node === undefined ? "" : `?node=${node}`}`),
          caller.env,
        );
        await caller.group().propose(JSON.stringify(["UPDATE t SET v = v || 'b'"]));
        return await response.text();
      });
    expect(load(await interrupted())("SELECT count(*), sum(instr(v, 'b')) FROM t")).toEqual([[40, 0]]);
    const script = await interrupted(scene.leader());
    expect(script).toMatch(/has applied further entries during the dump.*\n$/);
    expect(() => load(script)).toThrow("This dump is incomplete");
  }));

test("the tables of a dump share requests, wherever an answer ends", () =>
  inScene(new Scene(1, machine, vars), async (scene) => {
    const counts = Array.from({ length: 40 }, (_, at) => [0, 1, 7, 2500][at % 4 === 3 && at > 20 ? 1 : at % 4]!);
    const numbers = (count: number) =>
      `WITH RECURSIVE k (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k LIMIT ${count})`;
    await send(scene, ...counts.map((count, at) => `CREATE TABLE t${at} AS ${numbers(count)} SELECT i FROM k`));
    await scene.pass(1000);
    const { sql } = scene.node("n2");
    const exec = vi.spyOn(sql, "exec");
    const select = load(await dump(scene, "n2"));
    const scans = exec.mock.calls.filter(([text]) => text.includes("tbl_name, sql FROM sqlite_schema")).length;
    exec.mockRestore();
    expect(counts.map((_, at) => select(`SELECT count(DISTINCT i), count(*) FROM t${at}`)[0])).toEqual(
      counts.map((count) => [count, count]),
    );
    expect(scans).toBeGreaterThan(0);
    expect(scans).toBeLessThan(counts.length / 2);
  }));

test("an export of 0.9.0 has a dump, and a damaged one has none that loads", () =>
  inScene(new Scene(1, release090.wrapping(journal), vars), async (scene) => {
    await scene.run((caller) => release090.groupOf(caller).propose("it's"));
    const bytes = await exported(scene);
    expect(load(await dumpOf(bytes))("SELECT * FROM journal")).toEqual([[1, "it's"]]);
    const script = await dumpOf(bytes.subarray(0, -1));
    expect(() => load(script)).toThrow("This dump is incomplete");
  }));

class First extends Replicated {
  override onCreate(): void {
    this.sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, v)");
  }

  add(): void {
    this.sql.exec("INSERT INTO t (v) VALUES ('right')");
  }
}

test.each(["damages", "throws"])("an object whose migration %s is not migrated by a look, and shows its rows", (what) =>
  inScene(new Scene(1, First as unknown as NodeClass, vars), async (scene) => {
    class Second extends First {
      static override readonly version = 2;

      override onMigrate(): void {
        this.sql.exec("UPDATE t SET v = 'damaged'");
        if (what === "throws") throw new Error("a bad migration");
      }
    }
    const add = () =>
      scene.run(({ env }) =>
        replicas<First>(env.RAFT_NODE as never, env)
          .get("own")
          .add(),
      );
    await add();
    await scene.pass(600_000);
    scene.deploy(Second as unknown as NodeClass);
    for (let look = 0; look < 2; look += 1) {
      expect(await page(scene)).toMatchObject({ rows: [[1, "right"]], warning: null });
      expect(load(await dump(scene))("SELECT v FROM t")).toEqual([["right"]]);
      await scene.pass(60_000);
    }
    await add().catch(() => undefined);
    const expected = what === "throws" ? "right" : "damaged";
    expect((await page(scene)).rows[0]).toEqual([1, expected]);
    expect(load(await dump(scene))("SELECT v FROM t LIMIT 1")).toEqual([[expected]]);
  }),
);
