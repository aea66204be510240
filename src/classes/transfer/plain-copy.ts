/**
 * Copies a replicated object that takes no writes into the storage of a plain one.
 *
 * This is the way back of a move. It runs in the plain object, after the replicated one has stopped serving. It drops
 * the plain object's old data, creates the tables, and fetches the rows some megabytes at a time. Each portion is
 * stored together with the `CopyCheckpoint`, so a copy that was interrupted can continue.
 */

import type { Target } from "../../group/base/target.ts";
import {
  backwardKeys,
  dropDefinitions,
  keyIndexes,
  settingSequence,
  withoutForeignKeyChecks,
} from "../../support/sql/definitions.ts";
import { insertExact } from "../../support/sql/exact.ts";
import { filling, hasContent, readSearchRule } from "../../support/sql/search-rule.ts";
import { quoted, type SchemaEntry } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { read } from "../calls/object-calls.ts";
import { returnedIn } from "../codec/call-codec.ts";
import { decodeValue } from "../codec/values.ts";
import { hasOwnRows, plainSchema, rowsTableOf } from "../tables/search-rows.ts";
import { valuesTable } from "../tables/stored-values.ts";
import {
  type ExportAnswer,
  exportedTables,
  exportMethod,
  type ExportRange,
  type ExportRequest,
} from "./table-export.ts";
import { contentOf, exportedParts } from "./table-import.ts";
import type { TransferPage } from "./table-pages.ts";

export type PlainStorage = Pick<DurableObjectStorage, "kv" | "transactionSync" | "setAlarm" | "deleteAlarm"> & {
  readonly sql: Sql;
};

/** How far a copy has come. It is stored in the same transaction as each portion of rows. */
interface CopyCheckpoint {
  readonly move: number;
  /** The version of the tables. */
  readonly version: number;
  readonly schema: readonly SchemaEntry[];
  readonly alarmMs: number | null;
  readonly rest: readonly ExportRange[];
  /** The statements that drop the indexes that only the copy needs. */
  readonly cleanUp: readonly string[];
}

const libraryPrefix = "durable-raft:";
const progressKey = `${libraryPrefix}moved-copy`;

/**
 * Replaces the tables, the values and the alarm. No code of the class may run until `onComplete`, which is called in the last
 * transaction. After a failure, a call with the same `move` continues behind the last stored page.
 */
export async function copyToPlain(
  storage: PlainStorage,
  target: Target,
  move: number,
  onComplete: () => void,
): Promise<void> {
  const stored = storage.kv.get<CopyCheckpoint>(progressKey);
  let progress = stored?.move === move ? stored : undefined;
  while (progress === undefined || progress.rest.length > 0) {
    const before: CopyCheckpoint | undefined = progress;
    const { rest: ranges = [], version = -1 } = before ?? {};
    const isAll = before === undefined;
    const answer = await readRanges(target, { ranges, version, isAll, withOutline: isAll });
    // If a deploy has migrated the tables, the stored rows are outdated, and the copy starts again.
    if (!isAll && answer.version !== version) progress = undefined;
    else progress = storage.transactionSync(() => store(storage, before ?? begin(storage, move, answer), answer));
  }
  const { schema, cleanUp, alarmMs } = progress;
  storage.transactionSync(() => {
    for (const statement of [...cleanUp, ...completing(schema)]) storage.sql.exec(statement);
    storage.kv.delete(progressKey);
    onComplete();
  });
  // No `await` precedes this, so the platform commits it together with the transaction.
  await (alarmMs === null ? storage.deleteAlarm() : storage.setAlarm(alarmMs));
}

async function readRanges(target: Target, request: ExportRequest): Promise<ExportAnswer> {
  return returnedIn(await read(target, { method: exportMethod, args: [request] }, "linearizable")) as ExportAnswer;
}

function begin({ sql, kv }: PlainStorage, move: number, answer: ExportAnswer): CopyCheckpoint {
  // The first request asks for the outline.
  const { version, outline } = answer as Required<ExportAnswer>;
  deleteValues(kv);
  withoutForeignKeyChecks(sql, () => dropDefinitions(sql));
  const schema = plainSchema(outline.schema);
  // Indexes precede the rows, because a foreign key can refer to a unique one.
  for (const entry of schema) if (entry.type !== "trigger") sql.exec(entry.sql);
  const order = exportedTables(sql).map(({ name }) => ({ table: name }));
  const { before, after } = keyIndexes(sql, backwardKeys(sql, order));
  for (const statement of before) sql.exec(statement);
  return { move, version, schema, alarmMs: outline.alarmMs, rest: [], cleanUp: after };
}

/** `deleteAll` can't be part of a transaction, and would take the marks of the move with it. */
function deleteValues(kv: SyncKvStorage): void {
  for (let range: SyncKvListOptions = {}; ;) {
    const keys = Array.from(kv.list({ ...range, limit: 1000 }), ([key]) => key);
    const startAfter = keys.at(-1);
    if (startAfter === undefined) return;
    for (const key of keys) if (!key.startsWith(libraryPrefix)) kv.delete(key);
    range = { startAfter };
  }
}

function store(
  { sql, kv }: PlainStorage,
  before: CopyCheckpoint,
  { read: ranges, rest }: ExportAnswer,
): CopyCheckpoint {
  const searches = new Map(before.schema.filter(hasOwnRows).map(({ name }) => [rowsTableOf(name), name]));
  withoutForeignKeyChecks(sql, () => {
    for (const page of ranges.flatMap((range) => range.page ?? [])) {
      if (page.table === valuesTable) putValues(kv, page);
      else if (!exportedParts.includes(page.table)) insertRows(sql, searches.get(page.table) ?? page.table, page);
    }
  });
  const progress = { ...before, rest };
  if (rest.length > 0) kv.put(progressKey, progress);
  else kv.delete(progressKey);
  return progress;
}

function putValues(kv: SyncKvStorage, page: TransferPage): void {
  for (const [key, value] of contentOf(page).rows) {
    if (typeof key !== "string") throw new TypeError("A key of put() is not valid Unicode, so it can't be moved.");
    kv.put(key, decodeValue(new Uint8Array(value as Uint8Array)));
  }
}

function insertRows(sql: Sql, table: string, page: TransferPage): void {
  const { columns, sequence } = page;
  const into = { table: quoted(table), columns: columns.map(quoted), insertion: "INSERT OR ABORT" } as const;
  insertExact(sql, into, contentOf(page).rows);
  if (sequence !== undefined) for (const statement of settingSequence(table, sequence)) sql.exec(statement);
}

/** Triggers come last, because the rows already have their effects. */
function completing(schema: readonly SchemaEntry[]): readonly string[] {
  return [
    ...schema.filter(hasContent).flatMap((entry) => filling(readSearchRule(entry, schema))),
    ...schema.filter(({ type }) => type === "trigger").map((entry) => entry.sql),
  ];
}
