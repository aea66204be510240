/** The types of `RaftAdmin` for the tables of objects and state machines. */

import type { CallOptions } from "../../transport/http.ts";

export interface TableOptions extends CallOptions {
  /** The node whose tables are read. Default: the one with the newest data. */
  readonly node?: string | undefined;
}

/** The node that has served a read of tables. */
export interface TableOrigin {
  readonly group: string;
  readonly node: string;
  /** The last entry of the log that the tables include. */
  readonly index: number;
  /** Why this may not be the group's current state. Null if it is. */
  readonly warning: string | null;
}

export interface TableList extends TableOrigin {
  /** The members of the group. */
  readonly nodes: readonly string[];
  readonly tables: readonly {
    readonly name: string;
    /** Only a dump can query a `view` or a full-text `index`. */
    readonly kind: "table" | "view" | "index";
    readonly columns: readonly { readonly name: string; readonly type: string }[];
    /** Counted up to 1,000. Null unless it is a table. */
    readonly rows: number | null;
    /** Whether the count has stopped at `rows`. */
    readonly more: boolean;
  }[];
}

export interface RowOptions extends TableOptions {
  /** The column of the filter. */
  readonly column?: string | undefined;
  /** Default `=`. `~` means contains. Texts compare by their bytes. */
  readonly operator?: "=" | "!=" | "<" | "<=" | ">" | ">=" | "~" | undefined;
  /** A number, or a text in which `null`, `true`, `false`, `42`, `x'00ff'` and `'42'` mean what they do in SQL. */
  readonly value?: string | number | undefined;
  /** `next` of the previous page. */
  readonly after?: string | undefined;
  /** From 1 to 5,000. Default 100. */
  readonly limit?: number | undefined;
  /** Longer values are cut. From 1 to 8,388,608. Default 1,024. */
  readonly value_bytes?: number | undefined;
}

/** A value of a row. It is an object if it is cut, or if JSON can't hold it exactly. */
export type Cell =
  | null
  | number
  | string
  | {
      readonly type: "integer" | "real" | "text" | "raw_text" | "blob" | "stored";
      /** Hex for a `blob` and for `raw_text`, which is invalid UTF-8. JSON for a value of `storage.put` (`stored`). */
      readonly text: string;
      /** A `stored` value in the notation of JavaScript, such as `[1n,NaN]`, if its JSON is not exact. */
      readonly literal?: string;
      /** The size of the whole value, if it is cut. */
      readonly size_bytes?: number;
    };

export interface RowPage extends TableOrigin {
  readonly table: string;
  readonly columns: readonly string[];
  readonly rows: readonly (readonly Cell[])[];
  /** How many rows were tested with the filter. */
  readonly examined: number;
  /** Null after the last page. An earlier page can be short or empty. */
  readonly next: string | null;
}

export interface BackupDumpOptions extends CallOptions {
  /** The id of a backup. Default: the newest that no restore has made. */
  readonly backup?: string | undefined;
  /** Takes the last backup up to this time, in RFC 3339 or milliseconds since 1970. */
  readonly time?: string | number | undefined;
}
