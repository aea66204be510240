/**
 * Derives from a program's triggers which rows of its table a full-text index has, and with which texts.
 *
 * Only FTS5 may write the tables in which it stores an index, so each copy must build the index again. Its command
 * `rebuild` would also index the drafts that a trigger with `WHEN NOT NEW.hidden` has left out. By the rule, a row is in
 * the index if the triggers would add it, unless an update to its present values would remove it for good.
 */

import { isVirtual, moduleOf, optionOf, rebuilding } from "./definitions.ts";
import {
  columnOfRow,
  type Expression,
  readSearchWrites,
  rowMarker,
  searchColumns,
  type SearchWrite,
} from "./search-writes.ts";
import { listed, quoted, type SchemaEntry } from "./table-shape.ts";

export interface SearchRule {
  readonly name: string;
  /** The table with the texts, and its column that numbers the rows of the index. */
  readonly content: string;
  readonly rowid: string;
  readonly columns: readonly string[];
  /** SQL with `rowMarker`. Undefined if all rows are indexed. */
  readonly condition: string | undefined;
  /** SQL with `rowMarker`, one for each column. Undefined if these are the table's own columns. */
  readonly values: readonly string[] | undefined;
  /** The columns of the table that the triggers read. */
  readonly sources: readonly string[];
  /** A trigger whose writes do not follow from the present row alone, so that the rule only approximates them. */
  readonly inexact: string | undefined;
}

/** The name of the row in `filling`. */
const alias = "raft_row";

/** Whether it is an FTS5 index of another table. */
export function hasContent(entry: SchemaEntry): boolean {
  return isVirtual(entry) && moduleOf(entry.sql) === "fts5" && (optionOf(entry, "content") ?? "") !== "";
}

/** @param readsTables whether the values may read other tables, which may have changed since a row was indexed */
export function readSearchRule(search: SchemaEntry, schema: readonly SchemaEntry[], readsTables = false): SearchRule {
  const [writes, columns] = [readSearchWrites(search, schema), searchColumns(search)];
  const of = (kind: string, event: string): SearchWrite[] =>
    writes.filter((one) => one.kind === kind && one.event === event);
  const [inserts, updates, removals] = [of("add", "insert"), of("add", "update"), of("remove", "update")];
  // An update that tests less than the inserts takes for granted that its row was indexed.
  const tested = inserts.flatMap(conditionsOf).flatMap((one) => one.columns);
  const testsAll = (add: SearchWrite): boolean =>
    tested.every((column) => conditionsOf(add).some((one) => one.columns.includes(column)));
  const adds = [...inserts, ...updates.filter(testsAll)];
  const entering = adds.length === 0 ? undefined : anyOf(adds);
  const exits = removals.map((removal) => ({ removal, again: updates.filter((add) => follows(add, removal)) }));
  const staying = exits.flatMap(({ removal, again }) => {
    const [leaves, returns] = [anyOf([removal]), again.length === 0 ? "0" : anyOf(again)];
    if (returns === undefined || (leaves === undefined && again.length === 0)) return [];
    return leaves === undefined ? returns : `iif(${leaves}, ${returns}, 1)`;
  });
  const conditions = [...new Set([entering ?? [], staying].flat())];

  const valuesOf = ({ values }: SearchWrite): readonly string[] =>
    columns.map((column) => {
      const value = values.get(column);
      return value?.isForeign === true && !readsTables ? columnOfRow(column) : (value?.text ?? "null");
    });
  const [first] = [...inserts, ...updates];
  const own = columns.map(columnOfRow);
  const chosen = (at: number): string => {
    const texts = (inserts.length > 0 ? inserts : updates).map((add) => [anyOf([add]) ?? "1", valuesOf(add)[at]]);
    if (new Set(texts.map(([, text]) => text)).size === 1) return texts[0]?.[1] ?? "null";
    return `CASE ${texts.map(([when, text]) => `WHEN ${when} THEN ${text}`).join(" ")} END`;
  };
  const values = first === undefined ? own : columns.map((_, at) => chosen(at));

  const expressionsOf = (write: SearchWrite): Expression[] => [
    ...write.conditions,
    ...columns.flatMap((column) => write.values.get(column) ?? []),
  ];
  const relevant = [...inserts, ...updates, ...removals];
  const inexact =
    writes.find(({ kind, event }) => kind === "other" || (kind === "add" && event === "delete")) ??
    relevant.find((write) => expressionsOf(write).some(({ isForeign }) => isForeign)) ??
    updates.find(
      (add) => inserts.length > 0 && inserts.every((one) => String(valuesOf(one)) !== String(valuesOf(add))),
    ) ??
    // Nothing in a row shows that such a trigger has removed it.
    exits.find(
      ({ removal, again }) =>
        adds.length > 0 && entering === undefined && again.length === 0 && anyOf([removal]) === undefined,
    )?.removal;
  return {
    name: search.name,
    content: optionOf(search, "content") ?? "",
    rowid: optionOf(search, "content_rowid") ?? "rowid",
    columns,
    condition: conditions.length === 0 ? undefined : conditions.join(" AND "),
    values: String(values) === String(own) ? undefined : values,
    sources: [...new Set(relevant.flatMap(expressionsOf).flatMap((one) => one.columns))],
    inexact: inexact?.trigger,
  };
}

/** Whether the index has all rows with their own texts, as after `rebuild`. */
export function isWhole({ condition, values }: SearchRule): boolean {
  return condition === undefined && values === undefined;
}

/** Returns the SQL from after `SELECT` that gives the rowid and the texts of a row, if the index has it. */
export function selectionOf(rule: SearchRule, row: string, source = ""): string {
  const values = [columnOfRow(rule.rowid), ...(rule.values ?? rule.columns.map(columnOfRow))];
  return `${values.join(", ")}${source} WHERE ${rule.condition ?? "1"}`.replaceAll(rowMarker, row);
}

/** Returns the query of all that the index has. */
export function contentsOf(rule: SearchRule): string {
  return `SELECT ${selectionOf(rule, alias, ` FROM ${quoted(rule.content)} AS ${alias}`)}`;
}

/** Returns the statements that build the index again. */
export function filling(rule: SearchRule): readonly string[] {
  if (isWhole(rule)) return [rebuilding(rule.name)];
  const name = quoted(rule.name);
  return [
    `INSERT INTO ${name} (${name}) VALUES ('delete-all')`,
    `INSERT INTO ${name} (rowid, ${listed(rule.columns)}) ${contentsOf(rule)}`,
  ];
}

/** Returns the conditions that depend only on the row as it is after the write. */
function conditionsOf({ conditions }: SearchWrite): readonly Expression[] {
  return conditions.filter(({ readsOld, isForeign }) => !readsOld && !isForeign);
}

/** Returns the condition under which one of these writes happens. Undefined if one always does. */
function anyOf(writes: readonly SearchWrite[]): string | undefined {
  const each = writes.map((write) =>
    conditionsOf(write)
      .map(({ text }) => `(${text})`)
      .join(" AND "),
  );
  return each.includes("") ? undefined : `(${[...new Set(each)].join(" OR ")})`;
}

/** Whether the updates that run the removal also get to the conditions of the add. */
function follows(add: SearchWrite, removal: SearchWrite): boolean {
  const hasEvent =
    add.of.length === 0 || (removal.of.length > 0 && removal.of.every((column) => add.of.includes(column)));
  const changesOf = ({ conditions }: SearchWrite): string[] =>
    conditions.flatMap(({ text, readsOld, readsNew }) => (readsOld && readsNew ? text : []));
  return hasEvent && changesOf(add).every((change) => changesOf(removal).includes(change));
}
