/** Infers from a statement's text which tables it may write through triggers and foreign keys, erring on the side of more. */

import { bodyOf, replaces, type Statement, writtenPosition } from "./statement.ts";
import type { SchemaEntry, TableShape } from "./table-shape.ts";
import { folded, type Token, tokensOf } from "./tokens.ts";

export interface KeyedTable extends Pick<TableShape, "name" | "definition" | "uniqueColumns"> {
  /** The tables that it refers to. */
  readonly parents: readonly string[];
}

export interface KeyedSchema<Table extends KeyedTable = KeyedTable> {
  readonly entries: readonly SchemaEntry[];
  readonly tables: readonly Table[];
}

/** The tables that refer to this one, whose name is as SQLite compares it. */
export function childrenOf<Table extends KeyedTable>(parent: string, { tables }: KeyedSchema<Table>): readonly Table[] {
  return tables.filter(({ parents }) => parents.includes(parent));
}

/** Whether foreign keys change other rows when a row of this table is deleted, or gets another key. */
export function hasActions(parent: string, schema: KeyedSchema, event: "delete" | "update"): boolean {
  return childrenOf(parent, schema).some(({ definition }) => {
    const tokens = tokensOf(definition);
    return tokens.some(({ key }, at) => {
      if (key !== event || !["cascade", "set"].includes(tokens[at + 1]?.key ?? "")) return false;
      return (
        tokens[tokens.findLastIndex((token, position) => position < at && token.key === "references") + 1]?.value ===
        parent
      );
    });
  });
}

/** The tables for whose rows the statement may run the actions of foreign keys. */
export function actingParents<Table extends KeyedTable>(
  statement: Statement,
  schema: KeyedSchema<Table>,
): readonly Table[] {
  const writes = withTriggers(statement, schema);
  const isReplacing = writes.some(replaces);
  return schema.tables.filter((table) => {
    const name = folded(table.name);
    const own = writes.filter((tokens) => writtenTable(tokens) === name);
    if (own.length === 0) return false;
    const deletes =
      isReplacing || replaces(tokensOf(table.definition)) || own.flat().some(({ key }) => key === "delete");
    const keys = new Set([...table.uniqueColumns, "rowid", "_rowid_", "oid"].map(folded));
    const moves = own.some((tokens) => assignedIn(tokens).some((column) => keys.has(column)));
    return (deletes && hasActions(name, schema, "delete")) || (moves && hasActions(name, schema, "update"));
  });
}

/** The tables that the statement and its triggers write to, without the actions of foreign keys. */
export function writtenTables<Table extends KeyedTable>(
  statement: Statement,
  schema: KeyedSchema<Table>,
): readonly Table[] {
  const targets = withTriggers(statement, schema).map(writtenTable);
  return schema.tables.filter(({ name }) => targets.includes(folded(name)));
}

/** Returns the tokens of the statement, and of each statement in the triggers of the tables to which they write. */
export function withTriggers({ tokens }: Statement, { entries }: KeyedSchema): readonly (readonly Token[])[] {
  const found = [tokens];
  const triggers = new Set(entries.filter(({ type }) => type === "trigger"));
  for (const some of found) {
    const target = writtenTable(some);
    for (const trigger of triggers) {
      if (folded(trigger.tbl_name) !== target) continue;
      triggers.delete(trigger);
      found.push(...bodyOf(tokensOf(trigger.sql)));
    }
  }
  return found;
}

/** The table or view to which a statement writes. */
export function writtenTable(tokens: readonly Token[]): string | undefined {
  return tokens[writtenPosition(tokens)]?.value;
}

/** The names on the left of the assignments of `SET`. */
export function assignedIn(tokens: readonly Token[]): readonly string[] {
  const names: string[] = [];
  let side: "outside" | "left" | "right" = "outside";
  for (const { key, value, depth } of tokens) {
    if (depth === 0 && (key === "set" || (key === "," && side === "right"))) side = "left";
    else if (depth === 0 && key === "=" && side === "left") side = "right";
    else if (depth === 0 && (key === "where" || key === "returning")) side = "outside";
    else if (side === "left") names.push(value);
  }
  return names;
}
