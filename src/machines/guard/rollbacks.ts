/**
 * Turns the `ROLLBACK` of a user's SQL into `ABORT`, and recognizes the errors that were meant to end the transaction.
 *
 * A real rollback would undo the node's whole turn, and workerd would reset the object. After such an error, the guard
 * fails the command instead. What this file can't rewrite has the same outcome, at the price of a restart (`Undoing`).
 */

import { type KeyedSchema, type KeyedTable, withTriggers, writtenTable } from "../../support/sql/key-actions.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { createsTrigger, type Statement } from "../../support/sql/statement.ts";
import { quoted, readSchema } from "../../support/sql/table-shape.ts";
import { folded, type Token, tokensOf } from "../../support/sql/tokens.ts";

export interface Aborting {
  /** The statement to run. */
  readonly text: string;
  /** The beginnings of the case-folded errors of its conflicts that would have been resolved with `ROLLBACK`. */
  readonly conflicts: readonly string[];
}

/** Ends the message of a trigger's `RAISE` that has been rewritten. */
const marker = " [ROLLBACK]";
const marked = / \[ROLLBACK\](?=: SQLITE_CONSTRAINT(?: \(extended: \w+\))?$)/;
const [unique, notNull, check] = ["unique", "not null", "check"].map((kind) => `${kind} constraint failed: `) as [
  string,
  string,
  string,
];

export function withoutRollback(statement: Statement, schema: () => KeyedSchema): Aborting {
  const { text, tokens, kind } = statement;
  if (createsTrigger(tokens)) return { text: withoutRaise(text), conflicts: [] };
  const verb = kind === "write" ? verbOf(tokens) : -1;
  const [head, clause] = [tokens[verb], resolutionOf(tokens)];
  if (head === undefined || (clause !== undefined && clause !== "rollback")) return { text, conflicts: [] };
  const conflicts = clause === undefined ? reachedConflicts(statement, schema()) : [unique, notNull, check];
  const rest = text.slice(tokens[clause === undefined ? verb : verb + 2]?.end);
  return { text: conflicts.length === 0 ? text : `${text.slice(0, head.end)} OR ABORT${rest}`, conflicts };
}

/** Returns the message that a plain object would get, if it would also lose its transaction. Otherwise returns null. */
export function rollbackMessage(message: string, { conflicts }: Aborting): string | null {
  if (marked.test(message)) return message.replace(marked, "");
  return conflicts.some((start) => folded(message).startsWith(start)) ? message : null;
}

/** Rewrites the triggers that an earlier release has stored, or that have arrived from one. */
export function rewriteStoredTriggers(sql: Sql): void {
  const triggers = readSchema(sql).filter(({ type }) => type === "trigger");
  for (const ofTable of Map.groupBy(triggers, ({ tbl_name: table }) => folded(table)).values()) {
    if (ofTable.every((trigger) => withoutRaise(trigger.sql) === trigger.sql)) continue;
    // The order of their creation decides in which order they run.
    for (const trigger of ofTable) sql.exec(`DROP TRIGGER ${quoted(trigger.name)}; ${withoutRaise(trigger.sql)}`);
  }
}

function withoutRaise(trigger: string): string {
  if (!/rollback/i.test(trigger)) return trigger;
  const tokens = tokensOf(trigger);
  let text = trigger;
  for (const [at, { key, depth }] of [...tokens.entries()].toReversed()) {
    const [word, first] = [tokens[at + 2], tokens[at + 4]];
    if (key !== "raise" || tokens[at + 1]?.key !== "(" || word?.key !== "rollback") continue;
    const end = tokens.findIndex((token, position) => position > at + 4 && token.depth === depth);
    const last = tokens[end - 1];
    if (first === undefined || last === undefined) continue;
    const given = text.slice(first.start, last.end);
    const isLiteral = first === last && first.kind === "string";
    const message = isLiteral ? `${given.slice(0, -1)}${marker}'` : `ifnull(${given}, '') || '${marker}'`;
    text = `${text.slice(0, word.start)}ABORT${text.slice(word.end, first.start)}${message}${text.slice(last.end)}`;
  }
  return text;
}

/**
 * The clause of a statement overrides those of all constraints and triggers that it reaches. So this returns none if one
 * of them has a third resolution, which `OR ABORT` would change.
 */
function reachedConflicts(statement: Statement, schema: KeyedSchema): readonly string[] {
  const found: string[] = [];
  for (const tokens of withTriggers(statement, schema)) {
    const [name, clause] = [writtenTable(tokens), resolutionOf(tokens)];
    if (clause !== undefined && clause !== "rollback") return [];
    const table = schema.tables.find((one) => folded(one.name) === name);
    if (table === undefined) continue;
    const own = tokensOf(table.definition);
    if (own.some(({ key }, at) => own[at - 1]?.key === "conflict" && ["ignore", "replace", "fail"].includes(key))) {
      return [];
    }
    const checks = own.some(({ key }) => key === "check") ? [check] : [];
    found.push(
      ...(clause === undefined ? conflictsOf(table, own) : [`${unique}${name}.`, `${notNull}${name}.`, ...checks]),
    );
  }
  return found;
}

/** Returns the errors of the table's constraints that have `ON CONFLICT ROLLBACK`. */
function conflictsOf({ name }: KeyedTable, tokens: readonly Token[]): readonly string[] {
  const begins = (at: number, depth: number): boolean =>
    tokens[at]?.depth === depth && (tokens[at - 1]?.depth === depth - 1 || tokens[at - 1]?.key === ",");
  return tokens.flatMap(({ key }, at) => {
    if (key !== "rollback" || tokens[at - 1]?.key !== "conflict") return [];
    const before = tokens.slice(0, at);
    const kind = before.findLastIndex((one) => one.depth === 1 && ["unique", "key", "null", "check"].includes(one.key));
    // SQLite ignores the clause of a check.
    if (tokens[kind]?.key === "check") return [];
    const columns =
      tokens[kind + 1]?.key === "("
        ? before.filter((_, position) => position > kind && begins(position, 2))
        : before.filter((_, position) => begins(position, 1)).slice(-1);
    const names = columns.map(({ value }) => `${folded(name)}.${value}`).join(", ");
    return `${tokens[kind]?.key === "null" ? notNull : unique}${names}: `;
  });
}

/** The position of `INSERT` or `UPDATE`, or -1 for a statement that takes no clause. */
function verbOf(tokens: readonly Token[]): number {
  const at = tokens.findIndex(({ key, depth }) => depth === 0 && ["insert", "update", "into", "delete"].includes(key));
  return ["insert", "update"].includes(tokens[at]?.key ?? "") ? at : -1;
}

function resolutionOf(tokens: readonly Token[]): string | undefined {
  const verb = verbOf(tokens);
  if (verb < 0) return tokens[0]?.key === "replace" ? "replace" : undefined;
  return tokens[verb + 1]?.key === "or" ? tokens[verb + 2]?.key : undefined;
}
