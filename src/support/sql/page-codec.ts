/**
 * Encodes rows of tables as the pages of a snapshot.
 *
 * A node sends its tables to a peer in pages, each with blocks of rows from one or more tables. Every value has a tag
 * for its type, so that large integers and invalid UTF-8 arrive unchanged (`Exact`). Nodes of different releases
 * exchange the pages. The copies of an object's tables use the same encoding.
 */

import { ByteReader, ByteWriter, MalformedError } from "../bytes/records.ts";
import type { Definition } from "./definitions.ts";
import { type Exact, RawText } from "./exact.ts";

/** Rows of one table, with their values in the order of `columns`. */
export interface RowBlock {
  readonly table: string;
  readonly columns: readonly string[];
  readonly rows: readonly (readonly Exact[])[];
}

/** Incremented with every change that an older node could not read. */
const pageVersion = 1;
// Tags never change, because peers may run older or newer code during a deploy.
const tag = { null: 0, number: 1, text: 2, blob: 3, integer: 4, rawText: 5 } as const;

/** @param sizeBytes the approximate size of the page */
export function encodePage(blocks: readonly RowBlock[], sizeBytes: number): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(sizeBytes + 1024).u8(pageVersion).u16(blocks.length);
  for (const { table, columns, rows } of blocks) {
    writer.text(table).u16(columns.length);
    for (const column of columns) writer.text(column);
    writer.u32(rows.length);
    for (const row of rows) for (const value of row) writeValue(writer, value);
  }
  return writer.finish();
}

/** Throws a `MalformedError` for bytes that are not a page. Blobs are views of the bytes. */
export function decodePage(bytes: Uint8Array): RowBlock[] {
  const reader = new ByteReader(bytes);
  if (reader.u8() !== pageVersion) throw new MalformedError("unsupported page version");
  const blocks = Array.from({ length: reader.u16() }, () => readBlock(reader));
  reader.end();
  return blocks;
}

function readBlock(reader: ByteReader): RowBlock {
  const table = reader.text();
  const columns = Array.from({ length: reader.u16() }, () => reader.text());
  const count = reader.u32();
  // Every value has at least one byte.
  if (columns.length === 0 || count * columns.length > reader.remaining) {
    throw new MalformedError("more rows than bytes");
  }
  const rows: Exact[][] = [];
  for (let at = 0; at < count; at += 1) rows.push(columns.map(() => readValue(reader)));
  return { table, columns, rows };
}

function writeValue(writer: ByteWriter, value: Exact): void {
  if (value === null) writer.u8(tag.null);
  else if (typeof value === "number") writer.u8(tag.number).f64(value);
  else if (typeof value === "string") writer.u8(tag.text).text(value);
  else if (typeof value === "bigint") writer.u8(tag.integer).i64(value);
  else if (value instanceof RawText) writer.u8(tag.rawText).bytes(value.bytes);
  else writer.u8(tag.blob).bytes(value instanceof Uint8Array ? value : new Uint8Array(value));
}

function readValue(reader: ByteReader): Exact {
  const kind = reader.u8();
  switch (kind) {
    case tag.null:
      return null;
    case tag.number:
      return readNumber(reader);
    case tag.text:
      return reader.text();
    case tag.blob:
      return reader.bytes();
    case tag.integer:
      return reader.i64();
    case tag.rawText:
      return new RawText(reader.bytes());
    default:
      throw new MalformedError(`unknown kind of value: ${kind}`);
  }
}

/** SQLite has no NaN and would store a null. */
function readNumber(reader: ByteReader): number {
  const number = reader.f64();
  if (Number.isNaN(number)) throw new MalformedError("NaN instead of a number");
  return number;
}

/** The first table of each snapshot that has its definitions. */
export const definitionsTable = "snapshot_definitions";

export function definitionsIn(block: RowBlock): readonly Definition[] {
  return (block.table === definitionsTable ? block.rows : []).map((row) => {
    const [table = "", definition = "", indexes = "[]"] = row as readonly string[];
    return { table, definition, indexes: JSON.parse(indexes) as readonly string[] };
  });
}
