/**
 * Compares a statement of a class with the schema, before the statement runs.
 *
 * Libraries repeat their `CREATE` and `ALTER` statements at each start, and one that would change nothing need not
 * count as a migration. A few statements are refused, because they would leave different data on each node.
 */

import { folded } from "../../support/sql/tokens.ts";
import { readsSearch, withViews } from "./reach.ts";
import { createsFromSelect, mayVary, type Statement, tableAfter } from "../../support/sql/statement.ts";
import type { WatchedSchema } from "./watched-schema.ts";

/** Whether it is `CREATE` of something that exists. @param words one of them precedes its name */
export function createsExisting({ tokens }: Statement, { entries }: WatchedSchema, words: readonly string[]): boolean {
  const at = tokens.slice(0, 6).findIndex(({ key }) => words.includes(key));
  if (tokens[0]?.key !== "create" || at < 0 || tokens[1]?.key.startsWith("temp") === true) return false;
  const created = tokens[tokens[at + 1]?.value === "main" && tokens[at + 2]?.key === "." ? at + 3 : at + 1];
  const kind = tokens[tokens[at]?.key === "exists" ? at - 3 : at];
  return entries.some(({ type, name }) => type === kind?.key && folded(name) === created?.value);
}

/** Whether it is `ALTER TABLE … ADD` of a column that exists. */
export function addsExisting(statement: Statement, { tables }: WatchedSchema): boolean {
  const words = statement.tokens.filter(({ key }) => key !== "column");
  const added = words.find((_, at) => words[at - 1]?.key === "add")?.value;
  const table = tables.find(({ name }) => folded(name) === tableAfter("alter", statement));
  return table?.columns.some((column) => folded(column) === added) === true;
}

export function refuseVaryingRows(statement: Statement, schema: () => WatchedSchema): void {
  const { tokens } = statement;
  if (!createsFromSelect(statement) || !(mayVary(withViews(tokens, schema())) || readsSearch(tokens, schema()))) return;
  throw new Error("CREATE TABLE … AS could compute other rows on each node. Create the table, and then insert them.");
}

export function refuseSearchSettings({ tokens }: Statement, { searches }: WatchedSchema): void {
  const into = tokens.findIndex(({ key }) => key === "into");
  const at = into + (tokens[into + 2]?.key === "." ? 3 : 1);
  const target = tokens[at]?.value;
  if (into < 0 || !searches.some((name) => folded(name) === target)) return;
  const end = tokens.findIndex(({ key }, position) => position > at && [")", "values", "select"].includes(key));
  const columns = tokens.slice(at + 1, end).map(({ value }) => value);
  if (![target ?? "", "rank"].every((column) => columns.includes(column))) return;
  throw new Error(
    "The settings of a full-text index would reach one node only. Pass them in each query, such as to bm25().",
  );
}
