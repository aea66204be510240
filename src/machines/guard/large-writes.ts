/**
 * Lets a write that has ended an instance with `SQLITE_TOOBIG` fail without that from then on.
 *
 * A write of one row has no journal, so that error ends the transaction, and workerd resets the object (2027-01). Each
 * further append to a full row would do so again. With `RETURNING` and a function, SQLite undoes only the statement.
 */

import { messageOf } from "../../node/base/refusals.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { detachedText } from "../../support/memory/detached-text.ts";
import { explain } from "../../support/sql/explain.ts";
import type { Sql, SqlCursor, SqlRow } from "../../support/sql/sql.ts";
import type { Statement } from "../../support/sql/statement.ts";
import { readSchema, type SchemaEntry } from "../../support/sql/table-shape.ts";
import { type Bindings, isNodeError, RefusedUse } from "./machine-sql.ts";

/** Such writes in this isolate, which outlives the reset, each with its schemas. Another one can give it a journal. */
const fatal = new BoundedMap<string, BoundedMap<string, true>>(16);
const keyOf = (schema: readonly SchemaEntry[]): string => JSON.stringify(schema.map(({ sql }) => sql));
const isTooBig = (error: unknown): boolean => messageOf(error).endsWith(": SQLITE_TOOBIG");

/** Call it when an error of a statement has ended the transaction. */
export function noteLargeWrite({ kind, text }: Statement, error: unknown, schema: readonly SchemaEntry[]): void {
  if (kind !== "write" || !isTooBig(error)) return;
  const schemas = fatal.get(text) ?? new BoundedMap<string, true>(4);
  schemas.set(keyOf(schema), true);
  fatal.set(detachedText(text), schemas);
}

/** Runs such a write. Returns null if it has changed nothing, and must run as it is. */
export function runLargeWrite<Row extends SqlRow>(
  sql: Sql,
  { text, tokens }: Statement,
  bindings: Bindings,
): SqlCursor<Row> | null {
  if (fatal.size === 0 || fatal.get(text)?.has(keyOf(readSchema(sql))) !== true) return null;
  const end = tokens.findLast(({ key }) => key !== ";")?.end;
  try {
    const cursor = sql.exec<Row>(`${text.slice(0, end)} RETURNING abs(0)`, ...bindings);
    cursor.toArray();
    return cursor;
  } catch (error) {
    if (isNodeError(error) || /\bSQLITE_(?:CONSTRAINT|NOMEM)/.test(messageOf(error))) throw error;
    // A value that is too large to be bound ends no transaction.
    if (!isTooBig(error) || explain(sql, text, bindings) === null) return null;
    // The command fails on the nodes that lose their transaction, even if it catches the error.
    throw new RefusedUse(messageOf(error), { cause: error });
  }
}
