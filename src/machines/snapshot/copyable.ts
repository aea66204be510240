/** Refuses the definitions of a user's state machine that no snapshot could copy. */

import type { Sql } from "../../support/sql/sql.ts";
import type { DefinitionChange } from "./definition-changes.ts";
import { hasTable, isVirtual, machineTables, optionOf, storesRows } from "../../support/sql/definitions.ts";
import { isLocalName, refuseHidingNames } from "../../support/sql/reserved-names.ts";
import { readSchema, shapeReader } from "../../support/sql/table-shape.ts";
import { folded } from "../../support/sql/tokens.ts";

/** Throws an error for a statement that would define such a thing. A contentless table that 0.9.0 has created stays usable. */
export function refuseUncopyable(sql: Sql, { verb, kind, name, newName, text }: DefinitionChange): void {
  const added = verb === "create" ? name : newName;
  if (added === undefined) return;
  if (isLocalName(added)) {
    throw new Error(
      `The name ${added} is reserved for the library or the platform. Give the ${kind} another one. If you have stored rows under it, rename their table with ALTER TABLE.`,
    );
  }
  refuseHidingNames([{ type: kind.replace("virtual ", ""), name: added }]);
  const isContentless = kind === "virtual table" && optionOf({ sql: text }, "content") === "";
  if (isContentless && !hasTable(sql, name)) throw withoutContent(name);
}

/** Throws an error if the database has such a thing. */
export function requireCopyable(sql: Sql): void {
  const schema = readSchema(sql);
  refuseHidingNames(schema);
  const shapeOf = shapeReader(sql, schema);
  for (const table of machineTables(sql)) shapeOf(table);
  for (const entry of schema.filter(isVirtual)) {
    const content = optionOf(entry, "content");
    const source = schema.find(({ type, name }) => ["table", "view"].includes(type) && folded(name) === content);
    if (content !== undefined && (source === undefined || storesRows(source))) throw withoutContent(entry.name);
  }
}

function withoutContent(table: string): Error {
  return new Error(
    `The full-text table ${table} can't be copied to other nodes, because no ordinary table has its texts. Name one as its content, or leave that option out. If the table exists, drop it, create it again, and rebuild it.`,
  );
}
