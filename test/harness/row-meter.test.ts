/** The meter counts the rows that the platform bills. */

import { expect, test } from "vitest";
import { NodeSql } from "./node-sql.ts";
import { countRows } from "./row-meter.ts";

function numbers(): NodeSql {
  const sql = new NodeSql();
  sql.exec("CREATE TABLE numbers (id INTEGER PRIMARY KEY, name BLOB UNIQUE, square)");
  for (let id = 1; id <= 100; id += 1) sql.exec("INSERT INTO numbers VALUES (?, ?, ?)", id, Uint8Array.of(id), id * id);
  return sql;
}

const scan = "SELECT id FROM numbers WHERE square = 49";

test("a statement reads the rows that it passes, and writes those of its indexes", () => {
  const sql = numbers();
  const [lookup, insert] = ["SELECT id FROM numbers WHERE name = ?", "INSERT INTO numbers (name) VALUES (x'00')"];
  const { byStatement } = countRows(sql, () => [sql.exec(scan), sql.exec(lookup, Uint8Array.of(7)), sql.exec(insert)]);
  expect([...byStatement.values()]).toMatchObject([{ read: 100, written: 0 }, { read: 1 }, { written: 2 }]);
});

test("the copy follows a database whose transaction is undone, or whose pages are replaced", () => {
  const sql = numbers();
  const pages = sql.serialize();
  const failing = (): void => {
    sql.exec("DELETE FROM numbers WHERE id > 10");
    throw new Error("undone");
  };
  const { byStatement } = countRows(sql, () => {
    sql.transaction(() => {
      sql.exec("DELETE FROM numbers WHERE id > 50");
      expect(() => sql.transaction(failing)).toThrow("undone");
    });
    sql.exec(scan);
    sql.deserialize(pages);
    sql.exec(scan);
  });
  expect(byStatement.get(scan)).toEqual({ read: 50 + 100, written: 0 });
});
