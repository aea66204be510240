/**
 * Keeps the SQL of a class away from its node, which shares a database and a transaction with it.
 *
 * The Raft log is in the same SQLite database as a user's tables. A `DROP TABLE` with one of our names would destroy
 * it, `OR ROLLBACK` would undo other calls, and some pragmas would stay with the node's connection. So each statement
 * of a class passes `withinFence`, which refuses those. It also rewrites two kinds: a query of the schema finds only
 * the class's tables, and a trigger of the class gets a condition that keeps it from running when a node applies the
 * log.
 */

import { isReservedName } from "../../support/sql/reserved-names.ts";
import { connectionSettings } from "../../support/sql/pragmas.ts";
import { literal } from "../../support/sql/table-shape.ts";
import { type Token, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { withClassTablesOnly } from "./user-schema.ts";
import { beginOf, createsTrigger, type Statement } from "../../support/sql/statement.ts";

/**
 * This table has a row while a node applies changes from the log, which switches the class's triggers off. Its columns
 * `deleting` and `indexes` are explained in `watched-schema.ts`.
 */
export const modeTable = "raft_watch_mode";
const isLive = `WHEN NOT EXISTS (SELECT 1 FROM ${modeTable})`;

/**
 * The words that can precede the name of something that a statement changes. SQLite also takes a string as such a name.
 */
const beforeNames = new Set(
  "into update from table index trigger view on to references exists . replace ignore fail abort rollback".split(" "),
);
const checks = new Set(["pragma_quick_check", "pragma_foreign_key_check", "pragma_table_list"]);
const beforeSources = new Set(["from", "join", "in", ",", ".", "("]);
const fenced = new WeakMap<Statement, Statement>();

export function createFence(sql: Sql): void {
  sql.exec(`CREATE TABLE IF NOT EXISTS ${modeTable} (deleting INTEGER, indexes INTEGER NOT NULL)`);
}

/** Returns the statement to run in place of this one. Throws an error for one that a class must not run. */
export function withinFence(statement: Statement): Statement {
  const known = fenced.get(statement);
  if (known !== undefined) return known;
  refuseStatistics(statement);
  if (statement.kind === "pragma") refuseSettings(statement);
  else if (statement.kind !== "read") refuseChanges(statement);
  // The log and snapshots have definitions as UTF-8, so the leader must run that text, too.
  const text =
    statement.kind === "define" ? withQuietTrigger(statement).toWellFormed() : withClassTablesOnly(statement);
  const found = text === statement.text ? statement : { text, tokens: tokensOf(text), kind: statement.kind };
  fenced.set(statement, found);
  return found;
}

/** Throws an error if the statement uses `pragma_optimize`, the one function by which a query can write. */
export function refuseStatistics({ tokens }: Statement): void {
  if (!tokens.some(({ value }, at) => value === "pragma_optimize" && isSource(tokens, at))) return;
  throw new Error("pragma_optimize would change the query plans of one node only. Remove it.");
}

/** Whether this token may name a table to read. */
function isSource(tokens: readonly Token[], at: number): boolean {
  return beforeSources.has(tokens[at - 1]?.key ?? "");
}

function refuseChanges({ tokens }: Statement): void {
  for (const [at, { kind, key, value }] of tokens.entries()) {
    const before = tokens[at - 1]?.key ?? "";
    if (key === "rollback" && (before === "or" || before === "conflict" || tokens[at - 2]?.key === "raise")) {
      throw new Error("ROLLBACK would undo other calls, too. Use ABORT, or throw an error to undo this call.");
    }
    // A migration can create a trigger again from its text in the schema, which has the condition of `withQuietTrigger`.
    if (value === modeTable && before === "from" && tokens[at - 2]?.key === "1") continue;
    if (kind === "other" || !beforeNames.has(before) || !isReservedName(value)) continue;
    throw new Error(
      `The name ${value} belongs to the node of this object. A class can only change its own tables. With durable-raft, choose another name.`,
    );
  }
}

function refuseSettings({ tokens }: Statement): void {
  const setting = tokens.find(({ value }, at) => connectionSettings.has(value) && at < tokens.length - 1);
  if (setting === undefined) return;
  throw new Error(
    `PRAGMA ${setting.value} can't be set in a replicated object, because it would reach one node only. ` +
      "With durable-raft, put the rule into the statement, such as with GLOB or ORDER BY.",
  );
}

/** What a trigger does on the leader is among the changed rows, so it must not run again when a node repeats them. */
export function withQuietTrigger({ text, tokens }: Statement): string {
  if (!createsTrigger(tokens)) return text;
  const begin = tokens[beginOf(tokens)];
  if (begin === undefined) return text;
  const when = tokens.find(({ key, start }) => key === "when" && start < begin.start);
  const condition = when === undefined ? "" : ` AND (${text.slice(when.end, begin.start)})`;
  return `${text.slice(0, (when ?? begin).start)}${isLive}${condition} ${text.slice(begin.start)}`;
}

/**
 * Removes the condition that `withQuietTrigger` adds. It can occur several times, because each restore has added it
 * again.
 */
export function plainTrigger(text: string): string {
  const tokens = tokensOf(text);
  const [when, begin] = [tokens.find(({ key }) => key === "when"), tokens[beginOf(tokens)]];
  if (when === undefined || begin === undefined || !text.startsWith(isLive, when.start)) return text;
  const condition = /^ AND \((.*)\)\s*$/s.exec(text.slice(when.start + isLive.length, begin.start))?.[1];
  return plainTrigger(
    text.slice(0, when.start) + (condition === undefined ? "" : `WHEN${condition}`) + text.slice(begin.start),
  );
}

/**
 * Runs in advance the pragma behind each function of `checks` that the statement uses. Such a function compiles its
 * pragma while the statement runs. If that exceeds the platform's limit, SQLite undoes the node's whole transaction.
 * When the pragma runs by itself, the same error is harmless.
 */
export function compileChecks(sql: Sql, { kind, tokens }: Statement, bindings: readonly unknown[]): void {
  for (const [at, { value }] of tokens.entries()) {
    if (!checks.has(value) || !isSource(tokens, at)) continue;
    if (kind === "define") throw new Error(`A definition can't use ${value}. Give it a statement of its own.`);
    const [open, table, close] = tokens.slice(at + 1, at + 4);
    const isOnlyBinding = table?.key === "?" && bindings.length === 1;
    const name = table?.kind === "string" ? table.value : isOnlyBinding && bindings[0];
    const only = open?.key === "(" && typeof name === "string" && close?.key === ")" ? `(${literal(name)})` : "";
    // With EXPLAIN the platform could reuse what it has compiled for earlier tables.
    sql.exec(`PRAGMA ${value.slice("pragma_".length)}${only}`).toArray();
  }
}
