/**
 * Reads the rows of a replicated object for its move back to a plain object, some megabytes at a time.
 *
 * The node keeps no state between these reads. The caller names ranges of keys, each with the digest of the rows that
 * it already has. The node returns a page of rows for each range that has changed, and lists the ranges that did not
 * fit into the answer.
 *
 * A Worker of 0.10.0 also reads `export()` this way. Only it needs the digests, `withEffects`, and the identity and the
 * schema on the pages.
 */

import { hasTable, machineTables, parentsFirst } from "../../support/sql/definitions.ts";
import { isReservedName } from "../../support/sql/reserved-names.ts";
import { shapeReader, type SchemaEntry, type TableShape } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { tableVersionIn } from "../base/replicated-class.ts";
import { contentOf, exportedParts, inRestoreOrder } from "./table-import.ts";
import { digestOf, type TransferPage, pageOf, readPage } from "./table-pages.ts";
import { identityIn } from "../calls/ids.ts";
import { nextAlarmMs } from "../effects/schedules.ts";
import { effectsTable } from "./carried-effects.ts";
import { classSchema, exportedSchema } from "./class-schema.ts";

/** The name by which a Worker calls `exportRanges`. No class can have a method of this name. */
export const exportMethod = "#export";

export interface ExportRange {
  /** The table and the range of its keys, in the form of a page without rows. */
  readonly bounds: TransferPage;
  /** The digest of the rows that the caller has for this range. Null if it has none. */
  readonly digest: string | null;
}

export interface ExportRequest {
  readonly ranges: readonly ExportRange[];
  /** Whether these are all ranges that the caller knows, so that other tables are new. */
  readonly isAll: boolean;
  /** The version of the tables that the ranges belong to. */
  readonly version: number;
  readonly withOutline?: boolean;
  readonly withEffects?: boolean;
}

export interface ExportAnswer {
  /** The definitions and the alarm, which a move back to a plain object needs beside the rows. */
  readonly outline?: { readonly schema: readonly SchemaEntry[]; readonly alarmMs: number | null };
  readonly version: number;
  /** The ranges as they are divided now. `page` is null if the caller already has the present rows of that range. */
  readonly read: readonly (ExportRange & { readonly page: TransferPage | null })[];
  /** The ranges for which this answer has no space. */
  readonly rest: readonly ExportRange[];
}

const answerBytes = 4_000_000;

/**
 * Returns the tables of an export, with parents before the tables that refer to them. A restore empties them in reverse
 * order, because for each deleted parent SQLite may read all rows that its children still have.
 */
export function exportedTables(sql: Sql, withEffects = false): readonly TableShape[] {
  const tables = machineTables(sql).filter((name) => !isReservedName(name) || exportedParts.includes(name));
  const shapeOf = shapeReader(sql);
  const shapes = inRestoreOrder(parentsFirst(tables.map((table) => ({ ...shapeOf(table), table }))));
  return withEffects && hasTable(sql, effectsTable) ? [...shapes, shapeOf(effectsTable)] : shapes;
}

export function exportRanges(sql: Sql, request: ExportRequest, withSchema = false): ExportAnswer {
  const version = tableVersionIn({ sql });
  const identity = identityIn(sql);
  const asked = request.version === version ? request.ranges : [];
  const isNew = (name: string): boolean => request.isAll && !asked.some(({ bounds }) => bounds.table === name);
  const shapes = new Map(exportedTables(sql, request.withEffects).map((shape) => [shape.name, shape]));
  const added = [...shapes.values()].filter(({ name }) => isNew(name));
  const rest = [...asked, ...added.map((shape) => ({ bounds: pageOf(shape, null, null, []), digest: null }))];
  const read: ExportAnswer["read"][number][] = [];
  for (let bytes = 0; bytes < answerBytes;) {
    const range = rest.shift();
    const shape = shapes.get(range?.bounds.table ?? "");
    if (range === undefined || shape === undefined) break;
    const { after, upTo } = contentOf(range.bounds);
    const { page: rows, last } = readPage(sql, shape, after, upTo);
    const page = { ...rows, ...(identity && { identity }), ...(withSchema && exportedSchema(sql, shape.name)) };
    const digest = digestOf(page);
    read.push({ bounds: pageOf(shape, after, last ?? upTo, []), digest, page: digest === range.digest ? null : page });
    if (digest !== range.digest) bytes += page.exact.length;
    if (last !== null) rest.unshift({ bounds: pageOf(shape, last, upTo, []), digest: null });
  }
  if (request.withOutline !== true) return { version, read, rest };
  return { version, read, rest, outline: { schema: classSchema(sql), alarmMs: nextAlarmMs(sql) } };
}
