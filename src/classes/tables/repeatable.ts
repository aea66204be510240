/**
 * Decides whether the log may have the statements of a class in place of the rows that they have changed.
 *
 * The log usually has the changed rows, because a statement can give other results on another node. But one `UPDATE`
 * can change more rows than the log can take. For such a call, `RowCapture` asks `repeatable` whether all its
 * statements are safe to run on every node. They are not if they use chance or the clock, or if their outcome can
 * depend on anything in which the nodes may differ.
 */

import { rebuilding } from "../../support/sql/definitions.ts";
import { folded, tokensOf } from "../../support/sql/tokens.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { changedBy, mayCascadeInOtherOrder, mayPassUnstored, readsSearch, replacedUnseen } from "./reach.ts";
import { type Change, changeOf } from "./write-set-recorder.ts";
import { withoutChecks } from "./row-edits.ts";
import {
  hasDates,
  mayVary,
  readStatements,
  type Statement,
  variesBesideDates,
  withoutClock,
} from "../../support/sql/statement.ts";
import { expressionsOf, type WatchedSchema } from "./watched-schema.ts";

/** A statement that has written, with those before it. */
export interface Written {
  /**
   * Whether the statement is a deletion. This is stored in place of its tokens, which take fifty times the memory of
   * its text.
   */
  /** Null if it has failed after it had written something. */
  readonly change: Change | null;
  readonly before: Written | null;
}

/**
 * A statement without effect that precedes the class's own statements in a record. SQLite's plan for a statement
 * depends on the triggers of its tables. So a node that meets this mark creates the triggers that the leader has.
 */
export const statementsMark = "SELECT 'raft_statements'";

/** How many checked texts are cached. A loop repeats a few of them many times. */
const maxLoopTexts = 64;

/**
 * Returns these statements if they name nothing by which a node could get other rows, and null otherwise.
 *
 * @param takesDates whether they may pass a value to a function such as `date`. That is slower, so it is for rows that the log
 * can't take
 */
export function repeatable(last: Written | null, schema: WatchedSchema, takesDates: boolean): readonly Change[] | null {
  const changes: Change[] = [];
  const texts = new BoundedMap<string, string | null>(maxLoopTexts);
  for (let written = last; written !== null; written = written.before) {
    const { change } = written;
    if (change === null) return null;
    const statement = texts.ensure(change.statement, () => textForLog(change.statement, schema, takesDates));
    if (statement === null) return null;
    changes.push(statement === change.statement ? change : { ...change, statement });
  }
  // The triggers of the class expect their full-text indexes, which a migration otherwise builds at its end.
  const builds = schema.hasTriggers ? schema.searches.map((search) => changeOf(rebuilding(search))) : [];
  return withoutChecks([changeOf(statementsMark), ...builds, ...changes.toReversed()], schema);
}

/** Returns the text of a statement as the log should have it, or null if another node could get other rows from it. */
function textForLog(text: string, schema: WatchedSchema, takesDates: boolean): string | null {
  const [statement] = readStatements(text) as [Statement];
  const mayDiffer =
    // The log has statements as UTF-8, and the platform passes a lone surrogate on to SQLite.
    !statement.text.isWellFormed() ||
    schema.hasVaryingCode ||
    (takesDates ? variesBesideDates : mayVary)(statement.tokens) ||
    mayReadSearch(statement, schema) ||
    dependsOnWording(statement, schema) ||
    mayUseVaryingDefault(statement, schema) ||
    mayCascadeInOtherOrder(statement, schema) ||
    // A node that gets the rows by a snapshot would compute other values, or refuse them.
    mayPassUnstored(statement, schema) ||
    // A node that sends a snapshot would not see these rows go.
    replacedUnseen(statement, schema).length > 0;
  return mayDiffer ? null : withoutClock(statement);
}

/**
 * Whether the statement may read a full-text index. The condition of a trigger can read one too, and so can a trigger
 * that a foreign key or a view runs.
 */
function mayReadSearch(statement: Statement, schema: WatchedSchema): boolean {
  if (schema.searches.length === 0) return false;
  const changed = changedBy(statement, schema).map(({ name }) => folded(name));
  const isSpared = (table: string): boolean =>
    !changed.includes(table) && schema.tables.some(({ name }) => folded(name) === table);
  const triggers = schema.entries.filter(({ type, tbl_name }) => type === "trigger" && !isSpared(folded(tbl_name)));
  return readsSearch([...statement.tokens, ...triggers.flatMap(({ sql }) => tokensOf(sql))], schema);
}

/**
 * Whether `withoutClock` could change what the statement does. It rewrites calls such as `date(x)`, but SQLite chooses
 * an index on an expression, and names a column of a result, by the expression's text.
 */
function dependsOnWording({ tokens }: Statement, { tables }: WatchedSchema): boolean {
  if (!hasDates(tokens)) return false;
  const namesCall = tokens.some(({ kind, value }) => kind === "quoted" && value.includes("("));
  return namesCall || tables.some((table) => hasDates(expressionsOf(table, ["as"])));
}

function mayUseVaryingDefault({ tokens }: Statement, { tables }: WatchedSchema): boolean {
  return tables.some(({ name, definition, varyingDefaults }) => {
    const at = tokens.findIndex(
      ({ value }, position) => value === folded(name) && tokens[position - 1]?.key === "into",
    );
    if (varyingDefaults.length === 0 || !tokens.some(({ value }) => value === folded(name))) return false;
    // `REPLACE` puts the default in place of a null.
    if (tokens.some(({ key }) => key === "replace") || /\bREPLACE\b/i.test(definition)) return true;
    if (at < 0) return tokens.some(({ key }, position) => key === "into" && tokens[position + 2]?.key === ".");
    const from = at + (tokens[at + 1]?.key === "as" ? 3 : 1);
    if (["select", "values", "with"].includes(tokens[from]?.key ?? "")) return false;
    if (tokens[from]?.key !== "(") return true;
    const named = tokens.slice(
      from,
      tokens.findIndex(({ key }, position) => position > at && key === ")"),
    );
    return !varyingDefaults.every((column) => named.some(({ value }) => value === folded(column)));
  });
}
