/** Reads the definitions and rows of an export, whether of an object or of a state machine. */

import { exportFormats, ExportInput } from "../../../group/backups/export-frames.ts";
import { readExportPages } from "../../../classes/transfer/export-pages.ts";
import { type Definition, isVirtual, settingSequence } from "../../../support/sql/definitions.ts";
import { filling, hasContent, readSearchRule } from "../../../support/sql/search-rule.ts";
import { decodePage, definitionsIn, definitionsTable } from "../../../support/sql/page-codec.ts";
import { quoted, type SchemaEntry } from "../../../support/sql/table-shape.ts";
import { tokensOf } from "../../../support/sql/tokens.ts";
import type { DumpPart } from "./sql-dump.ts";

/** The part of a `TablePage` that a dump needs. */
interface DumpPage {
  readonly table: string;
  readonly key: readonly string[];
  readonly columns: readonly string[];
  readonly types?: readonly string[];
  /** Three blocks: both ends of a range of keys, and its rows. */
  readonly exact: Uint8Array;
  readonly sequence?: string | null;
  readonly schema?: readonly SchemaEntry[];
}

/** Opens the same export each time. */
export type OpenExport = () => Promise<ReadableStream<Uint8Array>>;

/** Only the end of the parts shows that the export is intact. */
export async function* exportParts(open: OpenExport): AsyncGenerator<DumpPart, void> {
  const input = inputOf(await open());
  const [format] = await input.takeUpTo(1);
  await input.cancel();
  if (format === exportFormats.machine) yield* machineParts(await open());
  else if (format === exportFormats.whole || format === exportFormats.framed) yield* objectParts(open);
  else throw new TypeError("This is not an export of an object or a state machine, or a later release has written it.");
}

function inputOf(stream: ReadableStream<Uint8Array>): ExportInput {
  return new ExportInput(stream, (flaw) => new TypeError(`The export is ${flaw === "cut" ? "cut off" : "damaged"}.`));
}

export async function* machineParts(stream: ReadableStream<Uint8Array>): AsyncGenerator<DumpPart, void> {
  const input = inputOf(stream);
  try {
    await input.take(1);
    const frames = input.frames();
    // The first frame describes the export. Each further one has a byte that marks the last page, and the page.
    await frames.next();
    for await (const frame of frames) {
      for (const block of decodePage(frame.subarray(1))) {
        yield* block.table === definitionsTable ? definitionsIn(block) : [block];
      }
    }
  } finally {
    await input.cancel();
  }
}

/** @param open is called again for an export of 0.9.0, which has its definitions behind the rows, or none */
export async function* objectParts(open: OpenExport): AsyncGenerator<DumpPart, void> {
  let schema: readonly SchemaEntry[] | undefined;
  const defined = new Set<string>();
  const pages = readExportPages<DumpPage>(await open(), (header) => void ({ schema } = header));
  let isFirst = true;
  for await (const page of pages) {
    if (isFirst) {
      schema ??= await schemaBehindRows(open);
      for (const { name } of schema ?? []) defined.add(name);
      yield* schema === undefined ? [{ warning: noDefinitions }] : definitionsOf(schema);
      isFirst = false;
    }
    const { table, columns, sequence } = page;
    if (!defined.has(table)) yield definitionFrom(page);
    defined.add(table);
    yield { table, columns, rows: decodePage(page.exact)[2]?.rows ?? [] };
    if (sequence !== undefined && schema !== undefined) yield { statements: settingSequence(table, sequence) };
  }
  if (isFirst) yield* definitionsOf(schema ?? []);
}

const noDefinitions =
  "This export has rows, but no definitions. So the dump has no indexes, constraints, views, triggers or generated columns.";

async function schemaBehindRows(open: OpenExport): Promise<readonly SchemaEntry[] | undefined> {
  for await (const { schema } of readExportPages<DumpPage>(await open(), () => undefined)) {
    if (schema !== undefined) return schema;
  }
  return undefined;
}

function definitionsOf(schema: readonly SchemaEntry[]): readonly DumpPart[] {
  return schema.map((entry) => {
    const { type, name, sql } = entry;
    if (type === "table" && !isVirtual(entry)) {
      return { table: name, definition: sql.slice(tokensOf(sql)[2]?.end), indexes: [] };
    }
    return { statements: [sql, ...(hasContent(entry) ? filling(readSearchRule(entry, schema)) : [])] };
  });
}

/** Makes up a table that stores the values of this page unchanged. */
function definitionFrom({ table, key, columns, types }: DumpPage): Definition {
  const declared = columns.flatMap((column, at) => {
    const [type = ""] = /^(?:INTEGER|TEXT|REAL)/.exec(types?.[at] ?? "") ?? [];
    const isRowid = column === "rowid" && key.join() === column && columns.length > 1;
    return isRowid ? [] : `${quoted(column)} ${type}`;
  });
  return { table, definition: ` (${declared.join(", ")})`, indexes: [] };
}
