/**
 * A store that counts the rows which its statements return, because each of those takes memory and time in JavaScript.
 *
 * The platform bills more: all rows that a statement passes. `countRows` in `test/harness/row-meter.ts` counts those.
 */

import type { SqlCursor, SqlRow } from "../../../src/support/sql/sql.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { StoreOver } from "./store-over.ts";

export function countedStore(): { store: StoreOver; rowsOf: (work: () => unknown) => number } {
  const sql = new NodeSql();
  let rows = 0;
  const counting = {
    exec: <Row extends SqlRow>(...call: Parameters<NodeSql["exec"]>): SqlCursor<Row> => {
      const cursor = sql.exec<Row>(...call);
      const toArray = (): Row[] => {
        const found = cursor.toArray();
        rows += found.length;
        return found;
      };
      return { toArray, [Symbol.iterator]: () => toArray().values(), rowsWritten: 0 } as never;
    },
  };
  const store = new StoreOver({ sql: counting, transaction: (body) => sql.transaction(body) }, {});
  const rowsOf = (work: () => unknown): number => {
    const before = rows;
    work();
    return rows - before;
  };
  return { store, rowsOf };
}
