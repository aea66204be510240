/** Tests the tables, rows and dumps of replicated objects against the runtime's own SQLite. */

import { runInDurableObject } from "cloudflare:test";
import { env as bindings } from "cloudflare:workers";
import { expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import { connect, RaftAdmin } from "../../../src/client/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import type { RowFilter } from "../../../src/node/protocol/tables.ts";
import { copyRows, readRowsPage } from "../../../src/node/tables/row-pages.ts";
import { maxExaminedRows } from "../../../src/node/tables/row-scan.ts";
import { DataSize } from "../../../src/classes/tables/data-size.ts";
import { exportedTables } from "../../../src/classes/transfer/table-export.ts";
import { listTables } from "../../../src/node/tables/shown-tables.ts";
import { machineTables, readDefinitions } from "../../../src/support/sql/definitions.ts";
import { readFirstRows } from "../../../src/support/sql/key-ranges.ts";
import { readShape, toRead } from "../../../src/support/sql/table-shape.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { collect } from "../../harness/collect.ts";
import { virtualTables } from "../../harness/drawn-tables.ts";
import { lab } from "./lab.ts";

const env = { ...bindings, RAFT_OPEN: "loopback" } as unknown as Env;
const app = createApp();
const fetch = async (input: string | URL | Request, init?: RequestInit) =>
  await app.fetch(new Request(input, init), env);
const adminOf = (group: string) => new RaftAdmin(connect({ url: "http://localhost", group, fetch }));

test("an object shows its rows and stored values, and none of its private tables", async () => {
  const object = lab("shown", "CREATE TABLE t (id INTEGER PRIMARY KEY, v)");
  await object.exec("INSERT INTO t VALUES (9007199254740993, x'00ff'), (1, 'a' || char(0) || 'b'), (2, NULL)");
  await object.run(({ storage }) => storage.kv.put("cart", { items: new Map([["tea", 2n]]), at: new Date(0) }));
  const admin = adminOf("LAB/shown");
  expect((await admin.listTables()).tables.map(({ name }) => name)).toEqual(["replicated_values", "t"]);
  expect(await admin.listRows("t")).toMatchObject({
    warning: null,
    rows: [
      [1, "a\0b"],
      [2, null],
      [
        { type: "integer", text: "9007199254740993" },
        { type: "blob", text: "00ff" },
      ],
    ],
  });
  const json = '{"items":[["tea","2"]],"at":"1970-01-01T00:00:00.000Z"}';
  const values = await admin.listRows("replicated_values", { column: "value", operator: "~", value: "tea" });
  const literal = '{"items":Map([["tea",2n]]),"at":Date("1970-01-01T00:00:00.000Z")}';
  expect(values.rows).toEqual([["cart", { type: "stored", text: json, literal }]]);
  await expect(admin.listRows("replicated_values", { column: "value", value: "tea" })).rejects.toThrow("must be ~");
  await expect(admin.listRows("replicated_calls")).rejects.toThrow("The tables are: replicated_values, t.");
  await expect(admin.listRows("raft_log")).rejects.toThrow("There is no table");
  expect((await collect(await admin.dump())).join("")).toContain(json);
  for (const group of ["default", "_system", "RAFT_NODE/_system"]) {
    await expect(adminOf(group).listRows("kv_meta")).rejects.toMatchObject({
      code: expect.stringMatching(/group/) as unknown,
    });
  }
});

test("a page never has the rows of a method that awaits and then throws", async () => {
  const object = lab("undone", "CREATE TABLE t (v)");
  await object.exec("SELECT 1");
  const failing = Array.from({ length: 10 }, async () => {
    const call = object.wait(async ({ sql, storage }) => {
      sql.exec("INSERT INTO t VALUES ('uncommitted')");
      for (let step = 0; step < 50; step += 1) await storage.get("x");
      throw new Error("undone");
    });
    await expect(call).rejects.toThrow("undone");
    return (await adminOf("LAB/undone").listRows("t")).rows;
  });
  expect((await Promise.all(failing)).flat()).toEqual([]);
});

test("SQLite reads a bounded number of rows for any page, however large the table is", async () => {
  await runInDurableObject(env.RAFT_NODE.getByName("row-pages/n1"), (_, { storage }) => {
    const numbers = "WITH RECURSIVE k (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k WHERE i < 60000)";
    storage.sql.exec(`CREATE TABLE t (a, b, c, d, PRIMARY KEY (a, b DESC)) WITHOUT ROWID; CREATE INDEX i ON t (c);
      ${numbers} INSERT INTO t SELECT 1, i, 1, i % 4999 FROM k; ${virtualTables.slice(1).join(";")}`);
    const cursors: { readonly rowsRead: number }[] = [];
    const exec = (text: string, ...values: unknown[]) => cursors[cursors.push(storage.sql.exec(text, ...values)) - 1];
    const filters: [RowFilter, number][] = [
      [{ column: "d", operator: "=", value: "0" }, 12],
      [{ column: "b", operator: "<", value: "3" }, 2],
      [{ column: "c", operator: "=", value: "1" }, 60_000],
    ];
    for (const [filter, matches] of filters) {
      let [found, after]: [number, string | undefined] = [0, undefined];
      do {
        const page = readRowsPage({ exec } as unknown as Sql, {
          table: "t",
          filter,
          after,
          limit: 1000,
          valueBytes: 9,
        });
        [found, after] = [found + page.rows.length, page.next ?? undefined];
        expect(cursors.splice(0).reduce((sum, { rowsRead }) => sum + rowsRead, 0)).toBeLessThan(8 * maxExaminedRows);
      } while (after !== undefined);
      expect(found).toBe(matches);
    }
    for (const table of ["notes", "places"]) {
      expect(readRowsPage(storage.sql, { table, limit: 9, valueBytes: 9 }).rows).toHaveLength(2);
    }
  });
});

const readers: Record<string, (sql: Sql) => unknown> = {
  "a list of the tables": listTables,
  "the definitions of a dump": (sql) => readDefinitions(sql, machineTables(sql)),
  "the rows of a dump": (sql) =>
    expect(copyRows(sql, machineTables(sql)).blocks).toHaveLength(machineTables(sql).length),
  "the tables of an export": (sql) => exportedTables(sql),
  databaseSize: (sql) => new DataSize(Object.assign(sql, { databaseSize: 0 })).bytes,
};

test.each(Object.entries(readers))("ten times the tables make %s read ten times the rows", async (name, read) => {
  await runInDurableObject(env.RAFT_NODE.getByName(`${name}/n1`), (_, { storage }) => {
    const cursors: { readonly rowsRead: number }[] = [];
    const exec = (text: string, ...values: unknown[]) => cursors[cursors.push(storage.sql.exec(text, ...values)) - 1];
    const rowsWith = (tables: number): number => {
      for (let at = 0; at < tables; at += 1) {
        storage.sql.exec(`CREATE TABLE IF NOT EXISTS t${at} (a PRIMARY KEY); REPLACE INTO t${at} VALUES (1)`);
      }
      read({ exec } as unknown as Sql);
      return cursors.splice(0).reduce((sum, { rowsRead }) => sum + rowsRead, 0);
    };
    const few = rowsWith(10);
    expect(rowsWith(100)).toBeLessThan(11 * few);
  });
});

test("a slice of large rows measures few of those that follow", async () => {
  await runInDurableObject(env.RAFT_NODE.getByName("slices/n1"), (_, { storage: { sql } }) => {
    const numbers = "WITH RECURSIVE k (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k LIMIT 300)";
    sql.exec(`CREATE TABLE t (v); ${numbers} INSERT INTO t SELECT zeroblob(30000) FROM k`);
    const cursors: { readonly rowsRead: number }[] = [];
    const exec = (text: string, ...values: unknown[]) => cursors[cursors.push(sql.exec(text, ...values)) - 1];
    const shape = readShape(sql, "t");
    const { rows, hasMore } = readFirstRows({ exec } as unknown as Sql, shape, null, null, toRead(shape, shape.key));
    expect([rows.length, hasMore]).toEqual([6, true]);
    expect(cursors.reduce((sum, { rowsRead }) => sum + rowsRead, 0)).toBeLessThan(60);
  });
});
