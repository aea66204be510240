/** Tests migrations that switch foreign keys on again before they end. */

import { expect, test } from "vitest";
import { ClassNode, TestClass, write } from "../class-node.ts";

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
