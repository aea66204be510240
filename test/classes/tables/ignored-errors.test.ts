/** Tests classes that ignore the errors of their statements. */

import { expect, test } from "vitest";
import { ClassNode, TestClass, write } from "../class-node.ts";

class Ignoring extends TestClass {
  statement = "";

  create(): void {
    this.sql.exec("CREATE TABLE a (n); CREATE TABLE b (n); INSERT INTO a VALUES (1)");
  }

  override migrate(): void {
    try {
      this.sql.exec(this.statement);
    } catch {
      // It has run before.
    }
    this.sql.exec("DELETE FROM a");
  }
}

test.each([
  ["migration", "CREATE TABLE c AS SELECT n, random() FROM a", "threw", 1],
  ["migration", "INSERT OR ROLLBACK INTO b SELECT n FROM a", "threw", 1],
  ["method", "INSERT OR ROLLBACK INTO b SELECT n FROM a", "threw", 1],
  ["method", "CREATE INDEX IF NOT EXISTS i ON b (n); INSERT INTO b SELECT n FROM a", "threw", 1],
  ["method", "ALTER TABLE a ADD COLUMN m; UPDATE a SET m = n", "threw", 1],
  ["method", "DROP TABLE b", "threw", 1],
  ["method", "PRAGMA case_sensitive_like = ON", "threw", 1],
  ["method", "ALTER TABLE a ADD n; UPDATE a SET n = 0", "returned", 0],
  ["migration", "ALTER TABLE a ADD n", "returned", 0],
  ["method", "INSERT INTO missing VALUES (1)", "returned", 0],
])("a %s can ignore only what fails in a plain object, too: %s", (place, statement, kind, rows) => {
  const { sql } = new ClassNode(new Ignoring());
  const node = new ClassNode(Object.assign(new Ignoring(), { statement }), {
    sql,
    version: place === "method" ? 1 : 2,
  });
  expect([node.apply(write("migrate")).kind, sql.exec("SELECT n FROM a").toArray().length]).toEqual([kind, rows]);
});
