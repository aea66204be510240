/** The SQL double fails where the platform does. */

import { expect, test } from "vitest";
import { NodeSql } from "./node-sql.ts";

test("no table can be dropped while a cursor has unread rows", () => {
  const sql = new NodeSql();
  for (const name of ["kept", "dropped"]) sql.exec(`CREATE TABLE ${name} (id)`);
  sql.exec("INSERT INTO kept VALUES (1), (2)");
  const cursor = sql.exec("SELECT id FROM kept");
  const [first] = cursor;
  expect(() => sql.exec("DROP TABLE dropped")).toThrow("SQLITE_LOCKED");
  const [last] = cursor;
  sql.exec("DROP TABLE dropped");
  expect([first, last]).toEqual([{ id: 1 }, { id: 2 }]);
});
