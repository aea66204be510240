/**
 * Infers from a statement's text what it may reach through views, triggers and foreign keys, erring on the side of more.
 *
 * One `DELETE` can run triggers, whose statements run further triggers and the "actions" of foreign keys, such as
 * `ON DELETE CASCADE`. During a migration, `RowCapture` watches only the tables that a statement may change, and must
 * know them beforehand. `repeatable.ts` must know whether the statement could do something else on another node. SQLite
 * tells neither, so these functions follow the names in the statement through the schema. A "parent" is a table that a
 * foreign key refers to, and a "search" is a full-text index.
 */

import { shadowEnds } from "../../support/sql/definitions.ts";
import type { SchemaEntry } from "../../support/sql/table-shape.ts";
import { folded, type Token, tokensOf } from "../../support/sql/tokens.ts";
import { actingParents, assignedIn, withTriggers, writtenTable, writtenTables } from "../../support/sql/key-actions.ts";
import { makesJson, replaces, type Statement } from "../../support/sql/statement.ts";
import { isReal, type WatchedSchema, type WatchedTable } from "./watched-schema.ts";

/** Returns these tokens, and those of all views that they use. */
export function withViews(tokens: readonly Token[], { entries }: WatchedSchema): readonly Token[] {
  const found = new Set([tokens]);
  const views = new Map(entries.filter(({ type }) => type === "view").map(({ name, sql }) => [folded(name), sql]));
  for (const some of found) {
    for (const { value } of some) {
      const view = views.get(value);
      views.delete(value);
      if (view !== undefined) found.add(tokensOf(view));
    }
  }
  return [...found].flat();
}

/**
 * Whether an error can be a `FAIL` within the action of a foreign key. SQLite then keeps the change of the parent
 * row, and runs no trigger that would note it.
 */
export function mayHaveFailedInAction(error: unknown, statement: Statement, schema: WatchedSchema): boolean {
  const { entries, tables } = schema;
  const acting = tables.filter(({ definition }) =>
    tokensOf(definition).some(({ key }) => key === "cascade" || key === "set"),
  );
  const triggers = entries.filter(({ type }) => type === "trigger");
  if (!triggers.some((trigger) => acting.some(({ name }) => folded(name) === folded(trigger.tbl_name)))) return false;
  const message = folded(String(error));
  const resolvesWithFail = ({ sql }: SchemaEntry): boolean =>
    tokensOf(sql).some(({ key }, at, all) => key === "fail" && ["or", "conflict"].includes(all[at - 1]?.key ?? ""));
  const mayBeConflict = message.includes("constraint failed") && actingParents(statement, schema).length > 0;
  if (mayBeConflict && entries.some(resolvesWithFail)) return true;
  // The rows that the action has not reached lack their parent, and SQLite reports that in place of the trigger's message.
  const hidesCause = message.includes("foreign key constraint failed");
  return triggers.some(({ sql }) =>
    tokensOf(sql).some(({ key }, at, all) => {
      const [text, next] = [all[at + 2], all[at + 3]];
      const isOther = text?.kind === "string" && next?.key === ")" && !message.includes(text.value);
      return key === "fail" && all[at - 2]?.key === "raise" && (hidesCause || !isOther);
    }),
  );
}

/**
 * Whether SQL reads a full-text index or its internal tables. During a migration, their contents differ between the
 * nodes.
 */
export function readsSearch(tokens: readonly Token[], schema: WatchedSchema): boolean {
  const parts = ["", ...[...shadowEnds.values()].flat().map((end) => `_${end}`)];
  const searches = schema.searches.flatMap((name) => parts.map((part) => folded(name) + part));
  return (
    searches.length > 0 &&
    withViews(tokens, schema).some(({ value }, at, all) => {
      const isTarget = all[at - 1]?.key === "into" || (all[at - 1]?.key === "(" && all[at - 3]?.key === "into");
      return !isTarget && searches.includes(value);
    })
  );
}

/** The tables whose rows the statement may change. */
export function changedBy(statement: Statement, schema: WatchedSchema): readonly WatchedTable[] {
  return actingParents(statement, schema).length > 0 ? schema.tables : writtenTables(statement, schema);
}

/**
 * Whether a check, an index or a generated column could get another input from this statement than from the stored row.
 * A node that receives only the row would then compute something else. There are two causes. SQLite does not store that
 * a text is JSON. And if a whole real comes from a generated column, a column without a type stores it as an integer.
 */
export function mayPassUnstored(statement: Statement, schema: WatchedSchema): boolean {
  const { entries, tables } = schema;
  if (!tables.some(({ tellsJson, tellsReals }) => tellsJson || tellsReals)) return false;
  // The action of a foreign key passes on a key, and can run the triggers of any table.
  const parents = actingParents(statement, schema);
  const others = parents.length === 0 ? [] : entries.filter(({ type }) => type === "trigger");
  const reached = [...withTriggers(statement, schema), ...others.map(({ sql }) => tokensOf(sql))];
  const tokens = withViews(reached.flat(), schema);
  const names = new Set(tokens.map(({ value }) => value));
  const generated = tables.flatMap((table) => {
    const isWhole = parents.includes(table) || (names.has("*") && names.has(folded(table.name)));
    return table.generated.filter(({ name }) => isWhole || names.has(folded(name)));
  });
  const passesJson = makesJson(tokens) || generated.length > 0;
  const passesReals = generated.some(isReal);
  return changedBy(statement, schema).some(
    ({ tellsJson, tellsReals, hasJsonDefault }) =>
      (tellsJson && (passesJson || hasJsonDefault)) || (tellsReals && passesReals),
  );
}

/** The actions of foreign keys run in the order in which a node has created its tables. Triggers and constraints can tell. */
export function mayCascadeInOtherOrder(statement: Statement, schema: WatchedSchema): boolean {
  const children = schema.tables.filter(({ parents }) => parents.length > 0);
  return children.length > 1 && actingParents(statement, schema).length > 0;
}

/** The tables in which the statement may replace rows that no trigger can note. */
export function replacedUnseen(statement: Statement, schema: WatchedSchema): readonly WatchedTable[] {
  const tables = schema.tables.filter(({ hasHiddenConflicts, hasLateTrigger }) => hasHiddenConflicts || hasLateTrigger);
  if (tables.length === 0 || !(schema.hasReplacements || replaces(statement.tokens))) return [];
  const writes = withTriggers(statement, schema);
  // The action of a foreign key can run the triggers of any table.
  const reachesAll = schema.hasForeignKeys && schema.hasTriggers && schema.hasReplacements;
  return tables.filter(({ name, hasHiddenConflicts }) => {
    const own = writes.filter((tokens) => writtenTable(tokens) === folded(name));
    if (hasHiddenConflicts) return own.length > 0 || reachesAll;
    // The trigger can give the row other unique values.
    return own.filter((tokens) => assignedIn(tokens).length > 0).length > 1;
  });
}
