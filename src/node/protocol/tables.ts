/**
 * The call with which an operator's tools read the tables of one node.
 *
 * It names tables and columns, and carries no SQL.
 */

import { ByteReader, ByteWriter } from "../../support/bytes/records.ts";

/** It takes a `TablesRequest`. */
export const tablesPath = "/read-tables";

export const operators = ["=", "!=", "<", "<=", ">", ">=", "~"] as const;

export interface RowFilter {
  readonly column: string;
  /** `~` means that the column contains the value. */
  readonly operator: (typeof operators)[number];
  /** A number, `NULL`, `x'00ff'`, `'text'`, or any other text as it is. */
  readonly value: string;
}

export interface RowsRequest {
  readonly table: string;
  readonly filter?: RowFilter | undefined;
  /** The `next` of the page before. */
  readonly after?: string | undefined;
  readonly limit: number;
  /** Longer texts and blobs are cut. */
  readonly valueBytes: number;
}

/** A value that JSON can't hold exactly, or that is cut. The text of a `blob` and of `raw_text` (invalid UTF-8) is in hex. */
export interface SpelledCell {
  readonly type: "integer" | "real" | "text" | "raw_text" | "blob" | "stored";
  readonly text: string;
  /** A `stored` value in the notation of JavaScript, if its JSON is not exact. */
  readonly literal?: string;
  /** The size of the whole value, if it is cut. */
  readonly size_bytes?: number;
}

export type Cell = null | number | string | SpelledCell;

export interface RowsPage {
  /** The name as the table's definition spells it. */
  readonly table: string;
  readonly columns: readonly string[];
  readonly rows: readonly (readonly Cell[])[];
  /** How many rows were tested with the filter. */
  readonly examined: number;
  readonly next: string | null;
}

export interface TableSummary {
  readonly name: string;
  /** A `view` and a full-text `index` have no rows of their own. */
  readonly kind: "table" | "view" | "index";
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  /** Null unless it is a table. */
  readonly rows: number | null;
  /** Whether the count has stopped at `rows`. */
  readonly more: boolean;
}

/** The definitions of the tables, as a snapshot has them. */
export type Outline = readonly {
  readonly table: string;
  readonly definition: string;
  readonly indexes: readonly string[];
}[];

/** What the storage of a node says of it. */
export interface StoredPosition {
  /** Whether the node is not running, and has stored neither a change of the members nor a doubt about its data. */
  readonly isAsleep: boolean;
  readonly groupId: string;
  readonly lastIndex: number;
  readonly members: readonly string[];
  readonly voters: readonly string[];
}

export type TablesRequest =
  | { readonly step: "position" | "list" | "outline" }
  | ({ readonly step: "page" } & RowsRequest)
  /**
   * The response has whole rows as its bytes, in the encoding of a snapshot's page: a block for `table`, and one for each
   * of the `following` tables that it reaches. A node of 0.10.0 reaches none. `next` belongs to the last block.
   */
  | {
      readonly step: "copy";
      readonly table: string;
      readonly after?: string | undefined;
      readonly following?: readonly string[];
    };

export interface TablesAnswers {
  readonly position: StoredPosition;
  readonly list: readonly TableSummary[];
  readonly outline: Outline;
  readonly page: RowsPage;
  readonly copy: { readonly next: string | null };
}

export interface TablesAnswer<Value> {
  /** The last entry of the log that the tables include. */
  readonly index: number;
  /** Whether a restore has replaced only a part of the rows. */
  readonly isHalfRestored: boolean;
  readonly value: Value;
}

export function encodeTablesAnswer(answer: TablesAnswer<unknown>, bytes: Uint8Array = new Uint8Array()): Uint8Array {
  return new ByteWriter(bytes.length + 512).text(JSON.stringify(answer)).bytes(bytes).finish();
}

export function decodeTablesAnswer<Value>(body: Uint8Array): TablesAnswer<Value> & { readonly bytes: Uint8Array } {
  const reader = new ByteReader(body);
  // Only `encodeTablesAnswer` writes this text.
  return { ...(JSON.parse(reader.text()) as TablesAnswer<Value>), bytes: reader.bytes() };
}
