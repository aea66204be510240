/** Rows that are inserted together: they must be the same as if each had a statement of its own. */

import { array, assert, constantFrom, integer, property, tuple } from "fast-check";
import { expect, test } from "vitest";
import { AppendedRows } from "../../../../src/support/sql/insert-rows.ts";
import type { Sql, SqlCursor, SqlRow, SqlValue } from "../../../../src/support/sql/sql.ts";
import { NodeSql } from "../../../harness/node-sql.ts";

const columns = ["position", "revision", "value"];
/** The most parameters of a statement in a Durable Object. */
const maxParameters = 100;

class LimitedSql implements Sql {
  readonly sql = new NodeSql();

  exec<Row extends SqlRow>(statement: string, ...bindings: (SqlValue | Uint8Array)[]): SqlCursor<Row> {
    if (bindings.length > maxParameters) throw new Error("too many parameters");
    return this.sql.exec(statement, ...bindings);
  }
}

function openRows(): AppendedRows {
  const sql = new LimitedSql();
  sql.exec("CREATE TABLE numbers (position INTEGER PRIMARY KEY, revision INTEGER NOT NULL, value TEXT NOT NULL)");
  return new AppendedRows(sql, "numbers", columns);
}

test("rows have their own values, whatever the rows before them have", async () => {
  const rowsOf = array(tuple(integer({ min: 0, max: 3 }), constantFrom("a", "b")), { maxLength: 300 });
  await assert(
    property(rowsOf, (steps) => {
      const rows = openRows();
      let revision = 0;
      const appended = steps.map(([step, value], at) => ({ position: at + 1, revision: (revision += step), value }));
      for (const row of appended) rows.append([row.position, row.revision, row.value]);
      expect(rows.exec("SELECT * FROM numbers ORDER BY position").toArray()).toEqual(appended);
    }),
  );
});

test("a statement on another table does not insert them", () => {
  const rows = openRows();
  rows.append([1, 1, "a"]);
  const count = "SELECT count(*) AS count FROM numbers";
  expect(rows.others.exec(count).toArray()).toEqual([{ count: 0 }]);
  expect(rows.exec(count).toArray()).toEqual([{ count: 1 }]);
});
