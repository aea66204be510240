/** Tests statements that go to the log in place of their rows: SQLite plans them by the triggers that a node has. */

import { expect, test } from "vitest";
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
