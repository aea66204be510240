/** Tests inserts of many rows. */

import { expect, test } from "vitest";
import { insertRows } from "../../../src/support/sql/insert-rows.ts";
import { NodeSql } from "../../harness/node-sql.ts";

test("tables with the same name can have other columns in another database", () => {
  const stored = [
    ["id", "note"],
    ["note", "id"],
  ].map((columns) => {
    const sql = new NodeSql();
    sql.exec("CREATE TABLE items (id TEXT, note TEXT)");
    insertRows(sql, { table: "items", columns, insertion: "INSERT" }, [["a", "b"]]);
    return sql.exec("SELECT id, note FROM items").toArray();
  });
  expect(stored).toEqual([[{ id: "a", note: "b" }], [{ id: "b", note: "a" }]]);
});

test.each([[[0, -0]], [[-0, 1]]])("zeros keep their signs in %o", (values) => {
  const sql = new NodeSql();
  sql.exec("CREATE TABLE items (value)");
  insertRows(
    sql,
    { table: "items", columns: ["value"], insertion: "INSERT" },
    values.map((value) => [value]),
  );
  expect(Array.from(sql.exec("SELECT value FROM items"), (row) => row["value"])).toEqual(values);
});
