/**
 * Takes rows of another object's tables into a replicated one, a range of keys at a time.
 *
 * This is the receiving side of a move from a plain object, and of a restore from an export. Either is a "copy", and
 * has a number that rises with the time. The sender cuts each table into pages, and sends them as commands. The leader
 * passes each such "step" to `importPages`, which replaces all rows in the page's range of keys. So a page can be sent
 * again when its rows have changed at the source.
 *
 * An attempt can be given up while its pages are still on their way, and the object can lose earlier steps in a
 * recovery. So each step is first checked against the latest copy and the count of its steps.
 */

import { ByteWriter } from "../../support/bytes/records.ts";
import { settingSequence, withKeyIndexes } from "../../support/sql/definitions.ts";
import { decodePage } from "../../support/sql/page-codec.ts";
import { quoted, readShape, type SchemaEntry, toRead } from "../../support/sql/table-shape.ts";
import { type Exact, insertExact } from "../../support/sql/exact.ts";
import { emptyCursor, type Sql } from "../../support/sql/sql.ts";
import { type Identity, storeIdentity } from "../calls/ids.ts";
import { countNoSteps, countStep, requireEarlierSteps } from "./copy-steps.ts";
import { orderedBy, rangeOf, readFirstRows } from "../../support/sql/key-ranges.ts";
import type { CarriedEffect } from "../effects/effect-table.ts";
import type { EffectChoice, Effects } from "../effects/effects.ts";
import { isHalfRestored, latestCopy } from "../base/marks.ts";
import {
  isJournal,
  type JournalPage,
  keepsJournal,
  requireSameVersion,
  withSameStoredJournals,
} from "./migration-journals.ts";
import {
  checkMove,
  markCopied,
  markMoved,
  type MoveCheck,
  type MoveEnd,
  refuseSecondMove,
  requireHold,
} from "./move-marks.ts";
import {
  type Range,
  refuseLargeRows,
  refuseRemainingRows,
  requireKeys,
  requireSameValues,
  requireStored,
  type SourceColumns,
  tooLarge,
  tryingRows,
} from "./row-checks.ts";
import { changeHold, type HoldStep, requireRestoreHold } from "./restore-hold.ts";
import type { Clock, CommandContext } from "../base/parts.ts";
import {
  type Change,
  changeOf,
  maxChangeBytes,
  recordBytesOf,
  type WriteSetRecorder,
} from "../tables/write-set-recorder.ts";
import { failureOf, isStorageFailure, tableVersionIn } from "../base/replicated-class.ts";
import type { RowCapture } from "../tables/row-capture.ts";
import { withoutChecks, withoutTriggers } from "../tables/row-edits.ts";
import type { Runner } from "../base/steps.ts";
import { createValues } from "../tables/stored-values.ts";
import { describeTable } from "../tables/search-rows.ts";
import { keysToIndex, minIndexedRows } from "../tables/searched-keys.ts";
import type { WatchedTable } from "../tables/watched-schema.ts";

/** The name by which a copy calls `importPages`. No class can have a method of this name. */
export const importMethod = "#import";

/** The tables of the library that belong to an export. Schedules come last, so that none runs before its rows are there. */
export const exportedParts: readonly string[] = ["replicated_values", "replicated_schedules"];

export function inRestoreOrder<Item extends { readonly table: string }>(items: readonly Item[]): readonly Item[] {
  return items.toSorted((one, other) => exportedParts.indexOf(one.table) - exportedParts.indexOf(other.table));
}

type Row = readonly Exact[];

/** The present rows of a table, from one key to another. */
export interface TablePage extends SourceColumns {
  /** The number of the move or restore that this page belongs to. A later one has a higher number. */
  readonly copy: number;
  readonly table: string;
  /** The id of the plain object that a move comes from. */
  readonly source?: string;
  /** How many steps of its move or restore have succeeded. */
  readonly step?: number;
  /** The range and its rows, in the encoding of a snapshot, which keeps all values exact. See `contentOf`. */
  readonly exact: Uint8Array;
  /** The digits of the last rowid that the table has handed out, if it has `AUTOINCREMENT`. */
  readonly sequence?: string | null;
  /**
   * A page that is too large for one call is sent as `PagePart`s first. This is their number, and `exact` then has only
   * the bytes after them.
   */
  readonly parts?: number;
  /** The version that the tables must have. A restore has it, and empties all tables before it sends rows. */
  readonly version?: number;
  /** All tables of the export. The first check and the first step of a restore have them. */
  readonly exported?: readonly string[];
  /** The definitions of a wrapped object. Its export has them, and so does the first step of a restore. */
  readonly schema?: readonly SchemaEntry[] | undefined;
  /**
   * Set on a page with `isCheck` if the restore will bring `schema`. A wrapped class then has no table to check it
   * against.
   */
  readonly hasSchema?: boolean;
  /** Whether to check only that the table would take these rows. */
  readonly isCheck?: true;
  /**
   * The id that the object has brought along from its plain class. Each page of its export has it, and so does the
   * first step of a restore.
   */
  readonly identity?: Identity | undefined;
  /** Whether the step fails unless the object's writes have been paused ever since a `HoldStep`. */
  readonly needsHold?: true;
  /** What becomes of the effects that the page carries (`effectsIn`). */
  readonly effects?: EffectChoice | undefined;
  /** Whether it completes its restore. */
  readonly isLast?: boolean;
}

/** Some bytes of a page that is too large for one call. */
export interface PagePart {
  readonly copy: number;
  readonly position: number;
  readonly bytes: Uint8Array;
}

export type ImportStep = TablePage | PagePart | MoveCheck | MoveEnd | HoldStep;

export interface Adoption {
  restore(schema: readonly SchemaEntry[]): void;
  move(check: MoveCheck): void;
}

export interface ImportHost {
  /**
   * Given for a class from `replicate()`, which takes over the tables of the source. The journal in which a migrator
   * lists its migrations then needs no check, because it comes from the same source as the tables.
   */
  readonly adoption?: Adoption;
  /** The node's database itself. Writes through this handle do not enter the record for the log. */
  readonly sql: Sql;
  readonly recorder: WriteSetRecorder;
  readonly capture: RowCapture;
  readonly runner: Pick<Runner, "undone">;
  readonly parts: { readonly effects: Effects };
}

/**
 * A call takes no further page once it has recorded this many bytes, or has deleted `maxDeletedBytes`. The sender sends
 * the rest again. The limit leaves space in the record for the slice or page that crosses it.
 */
const fullRecordBytes = 3_000_000;
/** The most bytes that the inserts of one call may record. The rest of the limit is for the marks of its progress. */
const maxInsertBytes = maxChangeBytes - 50_000;
const maxDeletedBytes = 20_000_000;

/**
 * Creates the table with the number of the latest copy. That number is negative from the first change of a restore to
 * its last, which shows that the rows are incomplete.
 */
export function createImports(sql: Sql): void {
  sql.exec(
    "CREATE TABLE IF NOT EXISTS replicated_imports (id INTEGER PRIMARY KEY CHECK (id = 1), copy INTEGER NOT NULL)",
  );
}

/** Marks an empty object as half restored, with a number below that of any restore. */
export function awaitRows(sql: Sql): void {
  sql.exec("INSERT OR REPLACE INTO replicated_imports VALUES (1, -1)");
}

export const halfRestoredText =
  "A restore of this object is under way or was interrupted. Calls fail until $admin.restore() has succeeded.";

export const laterCopyText = "A later copy of these tables has begun.";

export function halfRestored(): Error {
  return new Error(halfRestoredText);
}

/**
 * Replaces the rows in the range of each page, unseen by the triggers and foreign keys of the class. Returns how many pages it has
 * taken. The next one can have lost some of its old rows, and has to be sent again.
 */
export function importPages(host: ImportHost, pages: readonly ImportStep[], now: CommandContext): number {
  const sql = host.recorder.watch(host.sql);
  const recordedBytes = host.recorder.bytes;
  let deletedBytes = 0;
  const goesOn = (bytes: number): boolean => {
    deletedBytes += bytes;
    return deletedBytes < maxDeletedBytes && host.recorder.bytes - recordedBytes < fullRecordBytes;
  };
  const freeBytes = (): number => maxInsertBytes - (host.recorder.bytes - recordedBytes);
  for (const [at, page] of pages.entries()) {
    if ("moved" in page) {
      markMoved(sql, page.moved);
      continue;
    }
    if ("source" in page) refuseSecondMove(sql, page.source);
    // Only a restore ends that state, and it would replace the moved rows.
    if ("source" in page && isHalfRestored(sql)) throw halfRestored();
    if ("needsHold" in page && !isHalfRestored(sql)) requireRestoreHold(sql, now);
    if ("isCheck" in page) {
      // A check leaves nothing behind, because its restore may be refused.
      const whole = withParts(sql, page);
      host.runner.undone(() => importPage(host, whole, now, goesOn));
      continue;
    }
    if ("position" in page && latestCopy(sql) === 0) countNoSteps(sql, page.copy);
    requireLatest(sql, page.copy, "version" in page);
    if ("step" in page) requireEarlierSteps(sql, page.copy, page.step, "source" in page ? "move" : "restore");
    if ("source" in page && (page.step ?? 0) > 0) requireHold(sql, now);
    if ("source" in page && "table" in page) markCopied(sql, page.source, page.table);
    if ("identity" in page && page.identity !== undefined && page.step === 0) storeIdentity(sql, page.identity);
    if ("tables" in page) {
      checkMove(sql, page);
      host.adoption?.move(page);
    } else if ("position" in page) keepPart(sql, page);
    else if ("hold" in page) changeHold(sql, page, now);
    else if (!goesOn(0) || !importPage(host, withParts(sql, page), now, goesOn, at === 0 ? undefined : freeBytes)) {
      return at;
    } else if (page.isLast === true) sql.exec("UPDATE replicated_imports SET copy = abs(copy)");
    if ("step" in page) countStep(sql, page.copy, page.step);
  }
  return pages.length;
}

/**
 * Returns false if the page is not complete, and has to be sent again.
 *
 * @param goesOn gets the size of the rows that were just deleted
 * @param freeBytes missing for the first page of a call, which would have no more space in the next call
 */
function importPage(
  host: ImportHost,
  page: TablePage,
  now: CommandContext,
  goesOn: (bytes: number) => boolean,
  freeBytes = (): number => Infinity,
): boolean {
  const { sql, capture, recorder, adoption } = host;
  const { table: name, sequence } = page;
  if (page.version !== undefined && page.version !== tableVersionIn({ sql })) {
    throw new Error(
      `The export has tables of version ${page.version}, and this object of version ${tableVersionIn({ sql })}.`,
    );
  }
  if (page.hasSchema === true && adoption !== undefined) return true;
  if (page.step === 0 && page.schema !== undefined) adoption?.restore(page.schema);
  if (page.exported !== undefined) refuseRemainingRows(sql, capture.watch().tables, page.exported);
  if (exportedParts.includes(name)) {
    if (page.isCheck !== true) importPart(recorder.watch(sql), page, now, adoption === undefined);
    if (page.effects !== undefined) host.parts.effects.restore(effectsIn(page), page.effects, now);
    return true;
  }
  const { tables, counting } = capture.watch();
  const table = tables.find((one) => one.name === name);
  const advice = adoption === undefined ? "Create it in onCreate()." : "If it is new, retry the move.";
  if (table === undefined) throw new Error(`The replicated class has no table ${describeTable(name)}. ${advice}`);
  if (adoption === undefined && isJournal(table) && keepsJournal(recorder.watch(sql), table, journalIn(page))) {
    return true;
  }
  const { range, columns, rows } = fitted(page, table);
  requireSameValues(sql, page, table, columns);
  // A restore has the version of the class, and may take back a number that a method has raised.
  if (adoption === undefined && page.version === undefined) {
    requireSameVersion(recorder.watch(sql), table, columns, rows);
  }
  if (page.isCheck === true) {
    requireKeys(table, columns, rows);
    if (recordBytesOf(insertsOf(table, columns, rows)) > maxInsertBytes) {
      throw new RangeError(
        `The rows of ${name} are too large for a restore, with the names of their columns. Nothing was changed.`,
      );
    }
    insert(capture, table, insertsOf(table, columns, rows, tryingRows(table)));
    return true;
  }
  if (range !== null && !deleteRange(host, table, range, goesOn)) return false;
  const inserts = insertsOf(table, columns, rows);
  if (recordBytesOf(inserts) > freeBytes()) return false;
  const searched =
    rows.length < minIndexedRows || table.parents.length === 0 ? [] : keysToIndex(sql, [table], capture.watch());
  withKeyIndexes(
    recorder.watch(sql),
    searched.length > 0 && mayLackParents(host, table, inserts) ? searched : [],
    () => {
      for (const change of insert(capture, table, inserts)) recorder.add(change);
    },
  );
  // A restore has tried its rows before. To fail now would leave the object unusable.
  if (range !== null && page.version === undefined) {
    refuseLargeRows(sql, table, range);
    requireStored(sql, table, range, columns, rows);
  }
  if (sequence !== undefined && counting.includes(name) && /^-?\d+$/.test(sequence ?? "0")) {
    for (const statement of settingSequence(name, sequence)) recorder.watch(sql).exec(statement);
  }
  return true;
}

function journalIn(page: TablePage): JournalPage {
  const { after, upTo, rows } = contentOf(page);
  return {
    columns: page.columns,
    // A page that only empties a table has no types.
    count: page.types === undefined ? null : rows.length,
    isWhole: after === null && upTo === null,
    isMove: page.version === undefined,
  };
}

/** Only after a row without its parent does SQLite look for the children of each new row. */
function mayLackParents({ capture, runner }: ImportHost, table: WatchedTable, inserts: readonly Change[]): boolean {
  if (/\bDEFERRED\b/i.test(table.definition)) return true;
  try {
    runner.undone(() => capture.repeat(withoutTriggers(inserts, capture.watch(), true)));
    return false;
  } catch (error) {
    if (error instanceof Error && isStorageFailure(error.cause)) throw error;
    return true;
  }
}

/** Returns whether the range is empty now. */
function deleteRange(
  { sql, capture, recorder }: ImportHost,
  table: WatchedTable,
  { key, after, upTo }: Range,
  goesOn: (bytes: number) => boolean,
): boolean {
  const ordered = orderedBy(sql, table, key);
  const next = (): ReturnType<typeof readFirstRows> =>
    readFirstRows(sql, ordered, after, upTo, toRead(table, table.key));
  let slice = next();
  const isLong = slice.hasMore || slice.rows.length >= minIndexedRows;
  withKeyIndexes(recorder.watch(sql), isLong ? keysToIndex(sql, [table], capture.watch()) : [], () => {
    for (; ; slice = next()) {
      capture.edit({ table, deleted: slice.rows, columns: table.columns, inserted: [], updated: [] }, []);
      if (!goesOn(slice.bytes) || !slice.hasMore) return;
    }
  });
  return !slice.hasMore;
}

/** Returns the rows of a page for this table, and the range that they replace. */
function fitted(
  page: TablePage,
  table: WatchedTable,
): {
  readonly range: Range | null;
  readonly columns: readonly string[];
  readonly rows: readonly Row[];
} {
  const { key, columns } = page;
  const { after, upTo, rows } = contentOf(page);
  const [missing, ...more] = columns.filter((column) => !table.columns.includes(column));
  if (missing === undefined) return { range: { key, after, upTo }, columns, rows };
  // 0.2.0 has created this table without rowids. A move starts again by the primary key, which an export can't.
  const dropsRowids = page.version !== undefined && missing === key[0] && /^(?:rowid|_rowid_|oid)$/.test(missing);
  if (!dropsRowids || more.length > 0) {
    throw new Error(
      `The table ${table.name} of the replicated class has no column ${dropsRowids ? more[0] : missing}.`,
    );
  }
  const range = after === null && upTo === null ? { key: table.key, after, upTo } : null;
  return { range, columns: columns.slice(1), rows: rows.map((row) => row.slice(1)) };
}

/** `OR ABORT` overrides the table's own `ON CONFLICT`, which would drop rows unseen. */
function insertsOf(
  table: WatchedTable,
  columns: readonly string[],
  rows: readonly Row[],
  upsert = "",
): readonly Change[] {
  const inserts: Change[] = [];
  const sql: Sql = {
    exec: (statement, ...values) => {
      inserts.push(changeOf(statement + upsert, values));
      return emptyCursor();
    },
  };
  insertExact(sql, { table: quoted(table.name), columns: columns.map(quoted), insertion: "INSERT OR ABORT" }, rows);
  return inserts;
}

/** Returns the changes that it has made. */
function insert(capture: RowCapture, table: WatchedTable, inserts: readonly Change[]): readonly Change[] {
  const changes = withoutChecks(withoutTriggers(inserts, capture.watch(), true), capture.watch());
  try {
    capture.repeat(changes);
  } catch (error) {
    const cause = error instanceof Error ? error.cause : undefined;
    if (failureOf(cause) === "SQLITE_TOOBIG") throw tooLarge(table, error);
    if (!failureOf(cause).startsWith("SQLITE_") || isStorageFailure(cause)) throw error;
    throw new Error(`The table ${table.name} of the replicated class refuses a row. ${String(cause)}`, {
      cause: error,
    });
  }
  return changes;
}

function keepPart(sql: Sql, { position, bytes }: PagePart): void {
  sql.exec("CREATE TABLE IF NOT EXISTS replicated_import_parts (position INTEGER PRIMARY KEY, bytes BLOB NOT NULL)");
  sql.exec("DELETE FROM replicated_import_parts WHERE position >= ?", position);
  sql.exec("INSERT INTO replicated_import_parts VALUES (?, ?)", position, bytes);
}

function withParts(sql: Sql, page: TablePage): TablePage {
  if ((page.parts ?? 0) === 0) return page;
  const select = "SELECT bytes FROM replicated_import_parts ORDER BY position";
  const parts = sql.exec<{ bytes: ArrayBuffer }>(select).toArray();
  if (parts.length !== page.parts) throw new Error("Another copy of these tables is under way.");
  sql.exec("DELETE FROM replicated_import_parts");
  const writer = new ByteWriter();
  for (const { bytes } of parts) writer.raw(new Uint8Array(bytes));
  return { ...page, exact: writer.raw(page.exact).finish() };
}

function importPart(sql: Sql, page: TablePage, { clusterMs, timeMs }: Clock, hasJournals: boolean): void {
  const { after, upTo, rows } = contentOf(page);
  if (page.table === "replicated_values") createValues(sql);
  const shape = readShape(sql, page.table);
  const { condition, values } = rangeOf(shape, after, upTo);
  const replace = (): void => {
    sql.exec(`DELETE FROM ${shape.name} ${condition}`, ...values);
    insertExact(sql, { table: shape.name, columns: shape.columns, insertion: "INSERT" }, rows);
  };
  if (hasJournals && page.table === "replicated_values" && page.version === undefined) {
    withSameStoredJournals(sql, replace);
  } else replace();
  // Each group has a cluster time of its own. Overdue methods keep their order.
  if (page.table === "replicated_schedules") {
    sql.exec(`UPDATE ${shape.name} SET due_ms = time_ms + ? ${condition}`, clusterMs - timeMs, ...values);
  }
}

/** The range begins behind the key `after`, and ends with the key `upTo`. Null stands for an end of the table. */
export function contentOf({ exact }: Pick<TablePage, "exact">): {
  after: Row | null;
  upTo: Row | null;
  rows: readonly Row[];
} {
  const [first, last, all] = decodePage(exact);
  return { after: first?.rows[0] ?? null, upTo: last?.rows[0] ?? null, rows: all?.rows ?? [] };
}

/** Returns the effects that a page of an export carries (`carried-effects.ts`). */
export function effectsIn({ table, exact }: Pick<TablePage, "table" | "exact">): readonly CarriedEffect[] {
  const { columns = [], rows = [] } = (table === "replicated_schedules" ? decodePage(exact)[3] : undefined) ?? {};
  return rows.map((row) => {
    const [target, id, endsMs, method, effect] = ["target", "id", "ends_ms", "method", "effect"].map(
      (name) => row[columns.indexOf(name)],
    );
    return { target, id, endsMs: Number(endsMs), method, effect } as CarriedEffect;
  });
}

/** A page that was on its way when its copy was given up must not replace a newer one. */
export function requireLatest(sql: Sql, copy: number, isRestore: boolean): void {
  const latest = latestCopy(sql);
  if (Math.abs(latest) > copy) throw new Error(laterCopyText);
  const stored = isRestore || latest < 0 ? -copy : copy;
  if (stored !== latest) sql.exec("INSERT OR REPLACE INTO replicated_imports VALUES (1, ?)", stored);
}
