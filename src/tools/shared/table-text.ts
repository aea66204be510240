/** Shows tables and their values, alike in raftctl and the console. */

import { formatBytes, formatCount } from "../../support/format.ts";

type Cell =
  | null
  | number
  | string
  | { readonly type: string; readonly text: string; readonly literal?: string; readonly size_bytes?: number };

/** A text that a filter or a reader would take for another value, or whose ends can't be seen. */
const ambiguous = /^(?:|NULL|-?\d+(?:\.\d+)?(?:e[-+]?\d+)?|(?:text x|x)?'.*'|\s.*|.*\s|.*… \(.*B\))$/is;

/** Returns a value as a filter takes it. It can contain control characters. */
export function cellText(cell: Cell): string {
  if (typeof cell === "string") return ambiguous.test(cell) ? `'${cell.replaceAll("'", "''")}'` : cell;
  if (cell === null || typeof cell === "number") return String(cell ?? "NULL");
  const { type, literal, text, size_bytes: bytes } = cell;
  const shown = type === "blob" ? `x'${text}'` : type === "raw_text" ? `text x'${text}'` : (literal ?? text);
  return bytes === undefined ? shown : `${shown}… (${formatBytes(bytes)})`;
}

/** The number of a table's rows, or else its kind. */
export function rowCountText({ kind, rows, more }: { kind: string; rows: number | null; more: boolean }): string {
  return rows === null ? kind : `${more ? "over " : ""}${formatCount(rows)}`;
}
