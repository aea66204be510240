/** Divides the text of a table into rows and cells. */

import { CsvError, parse } from "csv-parse/sync";
import type { CliError } from "../exit.ts";
import { wrongFile } from "./file-record.ts";

export interface Row {
  readonly cells: readonly string[];
  readonly line: number;
}

const form = { record_delimiter: ["\r\n", "\n", "\r"], relax_column_count: true };

export interface Table {
  readonly separator: string;
  readonly rows: readonly Row[];
  /** Whether the blanks at the start of its cells were removed. */
  readonly isTrimmed?: boolean;
  /** Why the separator cannot be right. */
  readonly error?: CliError;
}

/** Reads a table in which a quote is a character like any other. */
export function parseUnquoted(text: string, separator: string, skippedLines: number, to = -1): Table {
  return { separator, rows: parseRows(text, separator, skippedLines, { to, quote: false }) };
}

export function parseTable(text: string, separator: string, skippedLines: number, to = -1): Table {
  try {
    const rows = parseRows(text, separator, skippedLines, { to });
    if (!isSpaced(rows, text, separator)) return { separator, rows };
    return { separator, rows: parseRows(text, separator, skippedLines, { to, ltrim: true }), isTrimmed: true };
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    try {
      // Between a separator and a quote there may be a blank.
      return { separator, rows: parseRows(text, separator, skippedLines, { to, ltrim: true }), isTrimmed: true };
    } catch {
      const rows = withInnerQuotes(text, separator, (marked) => parseRows(marked, separator, skippedLines, { to }));
      if (rows !== undefined) return { separator, rows };
      const line = ((error as unknown as { readonly lines?: number }).lines ?? 0) + skippedLines;
      const hint = "Quote the whole cell and double the quotes within it, or store all quotes with --quotes keep.";
      return { separator, rows: [], error: wrongFile(line, "The table has a misplaced quote.", hint) };
    }
  }
}

/** Replaces a quote while the text is parsed. It is a private-use character. */
const quoteMarker = "\uE000";

/**
 * Parses a table as spreadsheets do: a quote is an ordinary character if its cell does not begin with a quote, as in
 * `5" pipe`. Returns undefined if the table can't be parsed that way either.
 */
function withInnerQuotes(text: string, separator: string, read: (marked: string) => Row[]): Row[] | undefined {
  if (text.includes(quoteMarker)) return undefined;
  const end = `\\u${separator.charCodeAt(0).toString(16).padStart(4, "0")}\\r\\n`;
  const cell = new RegExp(`"(?:[^"]|"")*"|[^"${end}][^${end}]*`, "g");
  // A spreadsheet reads `="007"` as the text 007. Such a cell is ambiguous, so its quotes are not replaced, and it
  // remains an error.
  const marked = text.replaceAll(cell, (found) =>
    /^(?:"|=")/.test(found) ? found : found.replaceAll('"', quoteMarker),
  );
  try {
    return read(marked).map(({ cells, line }) => ({
      cells: cells.map((one) => one.replaceAll(quoteMarker, '"')),
      line,
    }));
  } catch {
    return undefined;
  }
}

function parseRows(
  text: string,
  separator: string,
  skippedLines: number,
  options: { readonly to: number; readonly ltrim?: boolean; readonly quote?: false },
): Row[] {
  const records = parse(text, {
    ...form,
    delimiter: separator,
    info: true,
    ...options,
  }) as unknown as { readonly record: string[]; readonly info: { readonly lines: number } }[];
  let line = 1 + skippedLines;
  return records.map(({ record, info }): Row => {
    const start = line;
    line = info.lines + skippedLines + 1;
    return { cells: record, line: start };
  });
}

/** Whether each separator is followed by a space, which then belongs to no cell. Quoted cells are ignored. */
function isSpaced(rows: readonly Row[], text: string, separator: string): boolean {
  const spaced = /^ \S/;
  const [first] = rows.filter(({ cells }) => cells.length > 1);
  if (first?.cells.slice(1).every((cell) => spaced.test(cell)) !== true) return false;
  const cast = (cell: string, { quoting }: { readonly quoting: boolean }): string => (quoting ? "" : cell);
  const bare = parse(text, { ...form, delimiter: separator, cast });
  return bare.every((cells) => cells.slice(1).every((cell) => cell.trim() === "" || spaced.test(cell)));
}
