/** Tests calls and migrations that switch foreign keys off. */

import { expect, test } from "vitest";
import { readStatements } from "../../../src/support/sql/statement.ts";
import { Random } from "../../simulation/core/random.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { exactRows } from "../copies.ts";

class Family extends TestClass {
  create(): void {
    this.sql
      .exec(`CREATE TABLE users (id INTEGER PRIMARY KEY); CREATE TABLE posts (author INTEGER REFERENCES users ON DELETE CASCADE);
      INSERT INTO users VALUES (1), (2); INSERT INTO posts VALUES (1), (2)`);
  }

  override migrate(): void {
    this.sql.exec(`PRAGMA foreign_keys = OFF; PRAGMA foreign_keys = ON;
      CREATE TABLE next (id INTEGER PRIMARY KEY); INSERT INTO next SELECT id FROM users; DROP TABLE users; ALTER TABLE next RENAME TO users;
      DELETE FROM users WHERE id = 2`);
  }

  switchWithin(): unknown {
    this.sql.exec("PRAGMA foreign_keys = OFF");
    return this.scope.attempt(() => this.sql.exec("PRAGMA foreign_keys = ON; PRAGMA foreign_keys").toArray());
  }
}

test("a later rebuild keeps the children on every node, and a later deletion cascades", () => {
  const nodes = [1, 2].map(() => new ClassNode(new Family(), { version: 2, sql: new ClassNode(new Family()).sql }));
  nodes[0]!.apply(nodes[0]!.machine.timerCommand(), {}, nodes.slice(1));
  expect(nodes.flatMap(({ sql }) => sql.exec("SELECT author FROM posts").toArray())).toEqual([
    { author: 1 },
    { author: 1 },
  ]);
});

test("a transaction that begins without foreign keys stays so", () => {
  expect(new ClassNode(new Family()).apply(write("switchWithin"))).toMatchObject({ value: [{ foreign_keys: 0 }] });
});

class Tree extends TestClass {
  schema = "";

  create(): void {
    this.sql.exec(this.schema);
  }

  withoutKeys(text: string): void {
    this.sql.exec(`PRAGMA foreign_keys = OFF; ${text}`);
  }
}

function drawTree(random: Random): { schema: string; text: string } {
  const action = (): string => random.pick(["CASCADE", "SET NULL"]);
  const actions = (): string => `ON DELETE ${action()} ON UPDATE ${action()}`;
  const id = (): number => random.pick([1, 2, 3, 4, 5]);
  const schema = `CREATE TABLE users (id INTEGER PRIMARY KEY);
    CREATE TABLE posts (id INTEGER PRIMARY KEY, up INTEGER REFERENCES posts ${actions()}, user INTEGER REFERENCES users (id) ${actions()});
    CREATE TRIGGER farewell AFTER DELETE ON users BEGIN INSERT INTO posts VALUES (NULL, 1, NULL); END;
    INSERT INTO users VALUES (1), (2), (3), (4), (5);
    INSERT INTO posts VALUES (1, NULL, ${id()}), (2, 1, ${id()}), (3, ${random.pick([1, 2])}, NULL), (4, ${random.pick([2, 3])}, ${id()})`;
  const text = random.pick([
    `DELETE FROM posts WHERE id = ${id()}`,
    `DELETE FROM users WHERE id = ${id()}`,
    `REPLACE INTO posts VALUES (${id()}, NULL, ${id()})`,
    `UPDATE posts SET id = id + 10 WHERE id = ${id()}`,
  ]);
  return { schema, text };
}

test.for([false, true])(
  "a write without foreign keys is refused exactly if an action would change a row (wrapped: %s)",
  (isWrapped) => {
    const refusals = Array.from({ length: 30 }, (_, seed) => {
      const { schema, text } = drawTree(new Random(seed, "tree"));
      const [before, off, on] = ["", `PRAGMA foreign_keys = OFF; ${text}`, text].map((more) => {
        const plain = new NodeSql();
        for (const { text: one } of readStatements(`${schema}; ${more}`)) plain.exec(one);
        return exactRows(plain);
      });
      const nodes = [1, 2].map(() => new ClassNode(Object.assign(new Tree(), { schema })));
      for (const { object } of nodes) Object.assign(object, { isWrapped });
      const result = nodes[0]!.apply(write("withoutKeys", text), {}, nodes.slice(1));
      const acts = String(on) !== String(off);
      const outcome = result.kind === "threw" ? String(result.error) : result.kind;
      expect(`${text}: ${outcome}`).toMatch(acts ? /the rows that refer to/ : /: returned$/);
      for (const { sql } of nodes) expect(exactRows(sql)).toEqual(acts ? before : off);
      return acts;
    });
    expect(new Set(refusals).size).toBe(2);
  },
);

const resetTables = ["a", "b", "c", "d"];

/** Returns tables with rows, which refer to some of the earlier tables and to themselves. */
function drawReferringTables(random: Random): string {
  const action = (): string => random.pick(["CASCADE", "CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT", "NO ACTION"]);
  const key = (parent: string): string => (random.chance(0.6) ? `REFERENCES ${parent} ON DELETE ${action()}` : "");
  const tables = resetTables.map((name, at) => {
    const columns = resetTables.slice(0, at + 1).map((parent) => `to_${parent} INTEGER DEFAULT 1 ${key(parent)}`);
    return `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, ${columns.join(", ")}); INSERT INTO ${name} (id) VALUES (1), (2)`;
  });
  return tables.join("; ");
}

test("without foreign keys, all tables are dropped in any order, or the error names an order that works", () => {
  const drops = (names: readonly string[]): string => names.map((name) => `DROP TABLE ${name}`).join("; ");
  const kinds = Array.from({ length: 12 }, (_, seed) => {
    const random = new Random(seed, "reset");
    const schema = drawReferringTables(random);
    const nodes = [1, 2].map(() => new ClassNode(Object.assign(new Tree(), { schema })));
    for (const { object } of nodes) Object.assign(object, { isWrapped: true });
    const reset = (names: readonly string[]) => nodes[0]!.apply(write("withoutKeys", drops(names)), {}, nodes.slice(1));
    const result = reset(random.shuffle(resetTables));
    const isAdvised =
      result.kind === "threw" && String(result.error).includes("drop a table before those that it refers");
    expect(isAdvised ? reset(resetTables.toReversed()) : result).toMatchObject({ kind: "returned" });
    for (const { sql } of nodes) expect(exactRows(sql)).toEqual(exactRows(new NodeSql()));
    return result.kind;
  });
  expect(new Set(kinds)).toEqual(new Set(["returned", "threw"]));
});

test("the error for dropping a missing table advises no order", () => {
  const node = new ClassNode(Object.assign(new Tree(), { schema: "CREATE TABLE a (id)" }));
  Object.assign(node.object, { isWrapped: true });
  const result = node.apply(write("withoutKeys", "DROP TABLE main.B"));
  expect(result).toMatchObject({ error: { message: expect.stringMatching(/^no such table/) as unknown } });
});
