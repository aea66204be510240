/** Takes rows of another object's tables into a replicated one, a range of keys at a time. */

import { settingSequence } from "../node/snapshot/definitions.ts";
import { decodePage } from "../node/snapshot/page-codec.ts";
import { compareKey, quoted, readShape, type TableShape, toRead } from "../node/snapshot/table-shape.ts";
import { type Exact, insertExact, readExact } from "../sql/exact.ts";
import type { Value } from "../sql/insert-rows.ts";
import type { Sql } from "../state-machine.ts";
import type { CommandContext } from "./parts.ts";
import { changeOf } from "./recorder.ts";
import { tableVersionIn } from "./replicated-class.ts";
import type { RowCapture } from "./row-capture.ts";
import { createValues } from "./stored-values.ts";

/** The name by which a copy calls `importPage`. No class can have a method of this name. */
export const importMethod = "#import";

/** The tables of the library that belong to an export. Schedules come last, so that none runs before its rows are there. */
export const exportedParts: readonly string[] = ["replicated_values", "replicated_schedules"];

type Row = readonly Exact[];

/** The present rows of a table, from one key to another. */
export interface TablePage {
  /** Grows from one copy to the next. */
  readonly copy: number;
  readonly table: string;
  /** The columns by which the rows are ordered. */
  readonly key: readonly string[];
  readonly columns: readonly string[];
  /** The range begins behind this key. Null: at the first one. */
  readonly after?: Row | null;
  /** The range ends with this key. Null: with the last one. */
  readonly upTo?: Row | null;
  readonly rows?: readonly Row[];
  /**
   * These three as blocks of a snapshot's page, in their place. Earlier releases send only them, and fail on a page without
   * them: they would change some values.
   */
  readonly exact?: Uint8Array;
  /** The digits of the last rowid that the table has handed out, if it has `AUTOINCREMENT`. */
  readonly sequence?: string | null;
  /** The version that the tables must have. */
  readonly version?: number;
  /** Whether to check only that the table fits. */
  readonly isCheck?: boolean;
}

/** Every node has this table, because snapshots hold all of them. */
export function createImports(sql: Sql): void {
  sql.exec(
    "CREATE TABLE IF NOT EXISTS replicated_imports (id INTEGER PRIMARY KEY CHECK (id = 1), copy INTEGER NOT NULL)",
  );
}

/**
 * Replaces the rows of the range. The triggers and foreign keys of the class do not see it.
 *
 * @param sql is recorded
 */
export function importPage(
  sql: Sql,
  capture: RowCapture,
  page: TablePage,
  now: Pick<CommandContext, "clusterMs" | "timeMs">,
): void {
  const { copy, table: name, key, columns, sequence } = page;
  if (page.version !== undefined && page.version !== tableVersionIn({ sql })) {
    throw new Error(
      `The export has tables of version ${page.version}, and this object of version ${tableVersionIn({ sql })}.`,
    );
  }
  requireLatest(sql, copy);
  if (exportedParts.includes(name)) return page.isCheck === true ? undefined : importPart(sql, page, now);
  const { tables, counting } = capture.watch();
  const table = tables.find((one) => one.name === name);
  if (table === undefined) throw new Error(`The replicated class has no table ${name}. Create it in onCreate().`);
  const missing = columns.find((column) => !table.columns.includes(column));
  if (missing !== undefined) throw new Error(`The table ${name} of the replicated class has no column ${missing}.`);
  if (page.isCheck === true) return;
  const { after, upTo, rows } = contentOf(page);
  const range = rangeOf(orderedBy(table, key), after, upTo);
  const deleted = readExact(sql, toRead(table, table.key), `FROM ${quoted(name)} ${range.condition}`, range.values);
  const counts = sequence !== undefined && counting.includes(name) && /^-?\d+$/.test(sequence ?? "0");
  const more = counts ? settingSequence(name, sequence).map((statement) => changeOf(statement)) : [];
  capture.edit({ table, deleted, columns, inserted: [...rows], updated: [] }, more);
}

function importPart(
  sql: Sql,
  page: TablePage,
  { clusterMs, timeMs }: Pick<CommandContext, "clusterMs" | "timeMs">,
): void {
  const { after, upTo, rows } = contentOf(page);
  if (page.table === "replicated_values") createValues(sql);
  const shape = readShape(sql, page.table);
  const { condition, values } = rangeOf(shape, after, upTo);
  sql.exec(`DELETE FROM ${shape.name} ${condition}`, ...values);
  insertExact(sql, { table: shape.name, columns: shape.columns, insertion: "INSERT" }, rows);
  // Each group has a cluster time of its own.
  if (page.table === "replicated_schedules") {
    sql.exec(`UPDATE ${shape.name} SET due_ms = ? + max(0, time_ms - ?) ${condition}`, clusterMs, timeMs, ...values);
  }
}

export function contentOf({ after = null, upTo = null, rows = [], exact }: Omit<TablePage, "copy">): {
  after: Row | null;
  upTo: Row | null;
  rows: readonly Row[];
} {
  if (exact === undefined) return { after, upTo, rows };
  const [first, last, all] = decodePage(exact);
  return { after: first?.rows[0] ?? null, upTo: last?.rows[0] ?? null, rows: all?.rows ?? [] };
}

/** A page that was on its way when its copy was given up must not replace a newer one. */
function requireLatest(sql: Sql, copy: number): void {
  const [latest] = sql.exec<{ copy: number }>("SELECT copy FROM replicated_imports").toArray();
  if (latest !== undefined && latest.copy > copy) throw new Error("A later copy of these tables has begun.");
  if (latest?.copy !== copy) sql.exec("INSERT OR REPLACE INTO replicated_imports VALUES (1, ?)", copy);
}

/** The same table, ordered by these columns. */
export function orderedBy(shape: TableShape, key: readonly string[]): TableShape {
  return key.join() === shape.key.join() ? shape : { ...shape, key, collations: key.map(() => "") };
}

/** The condition for the keys behind `after`, up to `upTo`. */
export function rangeOf(
  shape: TableShape,
  after: Row | null,
  upTo: Row | null,
): { readonly condition: string; readonly values: readonly Value[] } {
  const values: Value[] = [];
  const conditions = [
    ...(after === null ? [] : [compareKey(shape, ">", after, values)]),
    ...(upTo === null ? [] : [compareKey(shape, "<=", upTo, values)]),
  ];
  return { condition: conditions.length === 0 ? "" : `WHERE ${conditions.join(" AND ")}`, values };
}
