/**
 * Lets a query that exceeds SQLite's limit for one allocation fail without ending the node's transaction.
 *
 * After `SQLITE_NOMEM`, SQLite undoes only the statement if that has a journal of its own, and otherwise the whole
 * transaction. workerd then resets the object (2027-01). A query has no journal. So one that is likely to get this error
 * first runs within a statement that has one.
 */

import { BoundedMap } from "../memory/bounded-map.ts";
import type { Value } from "./insert-rows.ts";
import type { Sql } from "./sql.ts";
import type { Statement } from "./statement.ts";

/** These functions check the size of their result only at the end. */
const unbounded = /jsonb_group_/i;
/** The other queries that have got the error in this isolate. It outlives the reset, so a retry causes no second one. */
const failed = new BoundedMap<string, true>(16);

export function isOutOfMemory(error: unknown): boolean {
  return error instanceof Error && error.message.endsWith(": SQLITE_NOMEM");
}

/** Call it when a statement has thrown. */
export function noteLargeRead({ kind, text }: Statement, error: unknown): void {
  if (kind === "read" && isOutOfMemory(error)) failed.set(text, true);
}

/**
 * Throws the `SQLITE_NOMEM` that this query is going to get, if it is a likely one. That doubles its work.
 *
 * @param isRepeated whether each node runs it, so that the memory of this isolate must have no say
 */
export function tryLargeRead(sql: Sql, { kind, text }: Statement, values: readonly Value[], isRepeated = false): void {
  if (kind !== "read" || !(unbounded.test(text) || (failed.size > 0 && !isRepeated && failed.has(text)))) return;
  try {
    // The invalid JSON fails it in the end, so it leaves no table. Unlike an `INSERT`, it keeps the value of `changes()`.
    sql.exec(
      `CREATE TABLE raft_watch_trial AS WITH raft_watch_rows AS MATERIALIZED (${text})
        SELECT json(count(*) || '!') FROM raft_watch_rows`,
      ...values,
    );
  } catch (error) {
    if (isOutOfMemory(error)) throw error;
  }
}
