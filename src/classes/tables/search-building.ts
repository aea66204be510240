/**
 * Builds the full-text indexes of a class by the rules that its triggers imply (`search-rule.ts`).
 *
 * Only the leader runs those triggers, and the log has the changed rows of ordinary tables. So each node must be able to
 * tell from a row alone what its index has of it.
 */

import { filling, isWhole, type SearchRule, selectionOf } from "../../support/sql/search-rule.ts";
import { columnOfRow } from "../../support/sql/search-writes.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { quoted, readSchema } from "../../support/sql/table-shape.ts";
import { failureOf } from "../base/replicated-class.ts";
import { rulesIn } from "./watched-schema.ts";

export function hasPartialSearch(sql: Sql): boolean {
  return !readRules(sql).every(isWhole);
}

/**
 * Whether the index was kept by this rule. A snapshot leaves it with all rows, which a receiver of 0.10.0 needs.
 *
 * @param triggers the texts of the library's triggers
 */
export function isFollowed(rule: SearchRule, triggers: readonly string[]): boolean {
  return isWhole(rule) || triggers.some((text) => text.includes(selectionOf(rule, "NEW")));
}

export function buildSearch(sql: Sql, rule: SearchRule): void {
  const fills = (statements: readonly string[]): boolean => {
    try {
      for (const statement of statements) sql.exec(statement);
      return true;
    } catch (error) {
      if (isWhole(rule) || failureOf(error) !== "SQLITE_ERROR") throw error;
      return false;
    }
  };
  if (fills(filling(rule))) return;
  // A trigger's expression can fail for a row that is older than the trigger, which has therefore not indexed it.
  fills(filling({ ...rule, condition: "0" }));
  const select = `SELECT quote(${quoted(rule.rowid)}) AS id FROM ${quoted(rule.content)}`;
  for (const { id } of sql.exec<{ id: string }>(select).toArray()) {
    const isRow = `${columnOfRow(rule.rowid).replace("+", "")} = ${id}`;
    fills(filling({ ...rule, condition: `${isRow} AND ${rule.condition ?? "1"}` }).slice(1));
  }
}

export function inexactSearches(sql: Sql): readonly string[] {
  return readRules(sql).flatMap(({ name, inexact }) => (inexact === undefined ? [] : name));
}

/** @param accepted the indexes that an earlier release has stored with such a trigger */
export function refuseInexactSearches(sql: Sql, accepted: readonly string[]): void {
  const found = readRules(sql).find(({ name, inexact }) => inexact !== undefined && !accepted.includes(name));
  if (found === undefined) return;
  throw new Error(
    `Other nodes could not repeat what the trigger ${found.inexact} writes to the full-text index ${found.name}, because it does not follow from one row of ${found.content}. ` +
      `Leave out the option content, so that ${found.name} stores its own rows. Any trigger can then change them with INSERT, UPDATE and DELETE.`,
  );
}

function readRules(sql: Sql): readonly SearchRule[] {
  const select = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND rootpage = 0 LIMIT 1";
  return sql.exec(select).toArray().length === 0 ? [] : rulesIn(readSchema(sql));
}
