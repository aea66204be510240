/**
 * Finds out whether a write that has failed beside a cut fails alike on the nodes that have none.
 *
 * The triggers of a cut can cause an error. They also make SQLite undo a failed statement whose first rows it would
 * otherwise keep, because it journals only a statement whose program can abort.
 */

import { explain } from "../../support/sql/explain.ts";
import type { Sql, SqlRow } from "../../support/sql/sql.ts";
import { mayFail, readSchema } from "../../support/sql/table-shape.ts";
import type { Bindings } from "../guard/machine-sql.ts";

/** The errors that the triggers can cause in any table. */
const limit = /nested too deep|trigger recursion|\bSQLITE_(?:TOOBIG|NOMEM|LOCKED)/;
/** The errors of a statement that does not compile on any node. With triggers, SQLite also checks further foreign keys. */
const invalid = /syntax error|no such |already exists|has no column|\bvalues\b|binding/;
/** Those of `sqlite3VdbeAssertMayAbort`. */
const aborting = ["Function", "PureFunc", "VUpdate", "VCreate", "VDestroy", "VRename", "Destroy", "ParseSchema"];
/** `OE_Abort`. */
const abort = 2;

/** If this returns false, the statement has left no rows, and can be repeated without the cut. */
export function failsAlike(sql: Sql, text: string, bindings: Bindings, reason: string): boolean {
  if (limit.test(reason)) return false;
  const program = explain(sql, text, bindings);
  if (program === null) return invalid.test(reason);
  // The triggers call a function, so such a statement has not reached them.
  if (!program.some(mayAbort)) return true;
  const end = program.findIndex(({ addr }, at) => addr !== at);
  return program.slice(0, end < 0 ? undefined : end).some(mayAbort) && !computesEarly(sql);
}

function mayAbort({ opcode, p1, p2 }: SqlRow): boolean {
  const halts = opcode === "Halt" || opcode === "HaltIfNull";
  return halts ? p1 !== 0 && p2 === abort : aborting.includes(opcode as string);
}

/** The triggers compute unique keys and generated columns, also for a row that a constraint then ignores. */
function computesEarly(sql: Sql): boolean {
  return readSchema(sql).some(({ type, sql: created }) => {
    const computes = type === "table" ? /\bAS\s*\(/i.test(created) : /^CREATE UNIQUE/i.test(created);
    return computes && mayFail.test(created);
  });
}
