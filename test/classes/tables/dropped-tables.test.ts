/** Tests that an erasure and a restore drop the tables of any schema, on every node. */

import { expect, test } from "vitest";
import { importMethod } from "../../../src/classes/transfer/table-import.ts";
import { pageOf } from "../../../src/classes/transfer/table-pages.ts";
import { Random } from "../../simulation/core/random.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { exactRows } from "../copies.ts";

const names = ["accounts", "Projects", "tasks", "order", "a b", 'z"', "Été"].map(
  (name) => `"${name.replace('"', '""')}"`,
);
const actions = ["CASCADE", "CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT", "NO ACTION"];
const seeds = Array.from({ length: 20 }, (_, seed) => seed);

/** Any table can refer to any other and to itself, and each has rows that do. */
function drawSchema(seed: number): string {
  const random = new Random(seed, "schema");
  const tables = [...new Set(names.map(() => random.pick(names)))];
  const reference = (column: string): string =>
    `${column} INTEGER ${random.pick(["", "NOT NULL"])} DEFAULT 1 REFERENCES ${random.pick(tables)} ${random.pick(["", "(id)", "(code)"])}
      ON DELETE ${random.pick(actions)} ON UPDATE ${random.pick(actions)}`;
  const definitions = tables.map((table) => {
    const columns = ["a", "b", "c"].filter(() => random.chance(0.6)).map(reference);
    const key = `id INTEGER PRIMARY KEY ${random.pick(["", "AUTOINCREMENT"])}`;
    return `CREATE TABLE ${table} (${[key, "code INTEGER UNIQUE", ...columns].join(", ")})`;
  });
  const rows = tables.map((table) => `INSERT INTO ${table} (id, code) VALUES (1, 1), (2, 2)`);
  const dependents = tables.flatMap((table, at) =>
    [
      `CREATE VIEW view${at} AS SELECT * FROM ${table}`,
      `CREATE TRIGGER keep${at} BEFORE DELETE ON ${table} BEGIN SELECT RAISE(ABORT, 'kept'); END`,
      `CREATE TRIGGER copy${at} AFTER DELETE ON ${table} BEGIN INSERT INTO ${random.pick(tables)} (code) VALUES (NULL); END`,
      `CREATE VIRTUAL TABLE search${at} USING fts5(text); INSERT INTO search${at} VALUES ('word')`,
    ].filter(() => random.chance(0.2)),
  );
  return ["PRAGMA defer_foreign_keys = ON", ...definitions, ...rows, ...dependents].join(";");
}

class Drawn extends TestClass {
  schema = "SELECT 1";

  create(): void {
    this.scope.parts.values.create();
    this.sql.exec(this.schema);
  }

  run(text: string): void {
    this.sql.exec(text);
  }

  erase(): void {
    this.scope.deleteAll();
  }
}

function group(schema: string, isWrapped: boolean) {
  const nodes = [1, 2].map(() => new ClassNode(Object.assign(new Drawn(), { schema }), { isEmpty: true }));
  const [leader, follower] = nodes as [ClassNode, ClassNode];
  leader.apply(leader.machine.timerCommand(), {}, [follower]);
  for (const { object } of nodes) Object.assign(object, { isWrapped });
  const call = (method: string, ...args: unknown[]): void => {
    const result = leader.apply(write(method, ...args), {}, [follower]);
    if (result.kind === "threw") throw result.error;
    expect(result.kind).toBe("returned");
  };
  return { nodes, call };
}

function definitionsOf({ sql }: ClassNode): unknown[] {
  const select = `SELECT name FROM sqlite_schema WHERE name GLOB 'raft_staged_*'
    OR NOT (name GLOB 'raft_*' OR tbl_name GLOB 'replicated_*' OR name GLOB 'sqlite_*') ORDER BY name`;
  return sql
    .exec(select)
    .toArray()
    .map(({ name }) => name);
}

test.for(seeds)("deleteAll() gives a class the tables of a new object again, with schema %i", (seed) => {
  const { nodes, call } = group(drawSchema(seed), false);
  const before = nodes.map((node) => [definitionsOf(node), exactRows(node.sql).toSorted()]);
  call("erase");
  call("run", "SELECT 1");
  expect(nodes.map((node) => [definitionsOf(node), exactRows(node.sql).toSorted()])).toEqual(before);
});

test.for(seeds)("deleteAll() leaves a wrapped class nothing, with schema %i", (seed) => {
  const { nodes, call } = group(drawSchema(seed), true);
  call("erase");
  expect(nodes.map(definitionsOf)).toEqual([[], []]);
});

test.for(seeds)("a restore leaves a wrapped class only the tables of the export, with schema %i", (seed) => {
  const { nodes, call } = group(drawSchema(seed), true);
  const schema = [{ type: "table", name: "tasks", tbl_name: "tasks", sql: "CREATE TABLE tasks (text)" }];
  const page = pageOf({ name: "tasks", columns: ["rowid", "text"], key: ["rowid"] }, null, null, []);
  call(importMethod, { ...page, copy: 1, step: 0, version: 1, schema });
  expect(nodes.map(definitionsOf)).toEqual([["tasks"], ["tasks"]]);
});

test.for([false, true])("deleteAll() removes a chain that is too long to cascade (wrapped: %s)", (isWrapped) => {
  const { nodes, call } = group(
    "CREATE TABLE posts (id INTEGER PRIMARY KEY, up INTEGER REFERENCES posts ON DELETE CASCADE)",
    isWrapped,
  );
  call(
    "run",
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 50) INSERT INTO posts SELECT i, nullif(i - 1, 0) FROM n`,
  );
  call("erase");
  expect(nodes.map(({ sql }) => exactRows(sql))).toEqual([[], []]);
});

test("deleteAll() drops a tree whose action would fail", () => {
  const { nodes, call } = group(
    `CREATE TABLE tree (id INTEGER PRIMARY KEY, up INTEGER REFERENCES tree ON DELETE SET NULL,
    size AS (json(iif(up IS NULL, 'none', 1)))); INSERT INTO tree VALUES (1, 2), (2, 1)`,
    true,
  );
  call("erase");
  expect(nodes.map(definitionsOf)).toEqual([[], []]);
});
