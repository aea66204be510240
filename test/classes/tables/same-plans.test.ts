/** Tests statements that go to the log in place of their rows: SQLite plans them by the triggers that a node has. */

import { expect, test } from "vitest";
import { encodeLogRecord } from "../../../src/classes/machine/log-record.ts";
import { changeOf } from "../../../src/classes/tables/write-set-recorder.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { exactRows } from "../copies.ts";

class Tables extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE one (name TEXT PRIMARY KEY); CREATE TABLE other (name TEXT PRIMARY KEY)");
  }

  override migrate(): void {
    this.run(copy);
  }

  run(statement: string): void {
    this.sql.exec(statement);
  }
}

const fill = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10100)
  INSERT INTO one (rowid, name) SELECT 2 * i, i FROM n`;
/** Without a trigger on its target, SQLite copies the rowids, too. */
const copy = "INSERT INTO other SELECT * FROM one";

test.each(["call", "migration"])("a node that has never led gets the rowids of a large copy in a %s", (way) => {
  let nodes = [0, 1].map(() => new ClassNode(new Tables(), { isEmpty: true }));
  const run = (statement: string): unknown => nodes[0]?.apply(write("run", statement), {}, nodes.slice(1)).kind;
  expect(run(fill)).toBe("returned");
  nodes = nodes.map(({ sql, index }) =>
    Object.assign(new ClassNode(new Tables(), { sql, version: way === "call" ? 1 : 2 }), { index }),
  );
  expect(run(way === "call" ? copy : "SELECT 1")).toBe("returned");
  const [leader, follower] = nodes.map(({ sql }) => exactRows(sql).at(-1));
  expect([leader, follower]).toEqual([expect.stringMatching(/^other: 10100 /), leader]);
});

/** Without a trigger, SQLite updates the rows in the order of the index, and with one in that of their rowids. */
const renumber =
  "UPDATE items SET place = 1 + ifnull((SELECT place FROM items AS o WHERE o.id = items.id - 1), 0) WHERE list = 1";

class Items extends Tables {
  override create(): void {
    this.run("CREATE TABLE items (id INTEGER PRIMARY KEY, list INTEGER, age INTEGER, place INTEGER)");
    this.run("CREATE INDEX by_list ON items (list, age)");
  }
}

/** A node that has led, and the same tables without triggers, as 0.2.0 had them. */
function withAndWithoutTriggers(): readonly [ClassNode, Sql] {
  const [node, earlier] = [
    new ClassNode(new Items(), { isEmpty: true }),
    new ClassNode(new Items(), { isEmpty: true }),
  ];
  const insert = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3)
    INSERT INTO items SELECT i, 1, -i, 0 FROM n`;
  node.apply(write("run", "SELECT 1"), {}, [earlier]);
  node.apply(write("run", insert));
  earlier.sql.exec(insert);
  return [node, earlier.sql];
}

test.each([false, true])(
  "a former leader repeats the stored statements of 0.2.0 as that release did (restarted: %s)",
  (restarts) => {
    const [led, earlier] = withAndWithoutTriggers();
    const node = restarts ? new ClassNode(new Items(), { sql: led.sql }) : led;
    const record = { timeMs: 0, kept: null, result: new Uint8Array(), changes: [changeOf(renumber)] };
    for (const command of encodeLogRecord({ kind: "command", ...record })) {
      node.commit({ index: led.index + 1, term: 2, timeMs: 0, command, rules: 1 });
    }
    earlier.exec(renumber);
    expect(exactRows(node.sql)).toEqual(exactRows(earlier));
  },
);

test("a node with the statistics of an earlier release plans a large copy like one without", () => {
  const tables = [0, 1].map(() => new ClassNode(new Items()).sql);
  for (const sql of tables) {
    sql.exec("CREATE INDEX by_place ON items (place, age DESC)");
    sql.exec("CREATE TABLE ages (age)");
    sql.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 14000)
      INSERT INTO items SELECT i, iif(i <= 10100, 1, i), i, 0 FROM n`);
  }
  tables[1]?.exec("ANALYZE");
  const nodes = tables.map((sql) => new ClassNode(new Items(), { sql }));
  const insert = "INSERT INTO ages SELECT age FROM items WHERE list = 1 AND place = 0";
  expect(nodes[0]?.apply(write("run", insert), {}, nodes.slice(1)).kind).toBe("returned");
  const [leader, follower] = tables.map((sql) => sql.exec("SELECT age FROM ages LIMIT 1").toArray());
  expect(follower).toEqual(leader);
});
