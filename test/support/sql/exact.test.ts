/** Tests the insertion of exact values. */

import { expect, test } from "vitest";
import { insertExact } from "../../../src/support/sql/exact.ts";
import { NodeSql } from "../../harness/node-sql.ts";

test.each([7, 7n])("a table with triggers takes its largest row among others, with the number %o", (number) => {
  const sql = new NodeSql();
  sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, text TEXT)");
  sql.exec("CREATE TRIGGER watch AFTER INSERT ON t BEGIN SELECT 1; END");
  const texts = ["a", "b", "€".repeat(666_664), "c"];
  const rows = texts.map((text, at) => [1000 * at, number, text]);
  insertExact(sql, { table: "t", columns: ["id", "n", "text"], insertion: "INSERT" }, rows);
  expect(sql.exec("SELECT octet_length(text) AS bytes FROM t").toArray()).toEqual(
    [1, 1, 1_999_992, 1].map((bytes) => ({ bytes })),
  );
});
