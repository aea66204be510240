/** Hashes the state of a key-value store, to compare nodes. */

import { createHash } from "node:crypto";
import { storeTables } from "../../src/store/machine/schema.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import { stateRows } from "./store-content.ts";

const decoder = new TextDecoder("latin1");

export function storeHash(sql: Sql): string {
  const tables = storeTables.map((table) => [...stateRows(sql, table)]);
  // One call for all values, because a call for each would take most of a run's time.
  const text = JSON.stringify(tables, (_, value: unknown) => {
    return value instanceof ArrayBuffer ? decoder.decode(value) : value;
  });
  return createHash("sha1").update(text).digest("hex").slice(0, 8);
}
