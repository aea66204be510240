/**
 * Reads tables as spreadsheets and people save them: CSV and TSV.
 *
 * `raftctl import` gets tables with various separators, with a title above the header, and with columns in any order.
 * Where the file allows several readings, the reader either warns or throws an `OpenQuestion`. In that case the user's
 * answer comes back in `FileChoices`.
 *
 * A table that `raftctl export` has written, called an export here, has further columns with the encoding, type,
 * metadata and TTL of each key.
 */

import { textOf, toBytes } from "../bytes.ts";
import { CliError, exitCode } from "../exit.ts";
import {
  encodingNames,
  type FileChoices,
  type FileRecord,
  OpenQuestion,
  parseMetadata,
  parseTtl,
  wrongFile,
} from "./file-record.ts";
import { readCell } from "./safe-cell.ts";
import { parseTable, parseUnquoted, type Row, type Table } from "./table-rows.ts";

/**
 * The header that `raftctl export` writes. A file with these columns is imported with exactly the bytes that were
 * exported.
 */
export const exportHeader = ["key", "value", "key_encoding", "encoding", "content_type", "metadata", "ttl_ms"] as const;
/** The columns of an export that describe its keys and values. */
const details: readonly string[] = exportHeader.slice(2);

const separators = [",", ";", "\t", "|"];
const separatorNames: Readonly<Record<string, string>> = { "\t": "tab" };
/** The number of rows that are searched for the separator and the header, which may follow a title and notes. */
const headRows = 50;

export function readTable(text: string, choices: FileChoices): FileRecord[] {
  // Excel writes and reads this first line.
  const [declaration = "", declared] = /^sep=(.)\r?\n/.exec(text) ?? [];
  const body = text.slice(declaration.length);
  const skippedLines = declaration === "" ? 0 : 1;
  const given = choices.separator ?? declared;
  const candidates = given === undefined ? separators : [given === "tab" || given === "\\t" ? "\t" : given];
  const parse = choices.quotes === "keep" ? parseUnquoted : parseTable;
  const heads = candidates.map((one) => parse(body, one, skippedLines, headRows));
  const reading = choices.header === false ? numbered(heads, body, choices) : titled(heads, choices);
  const { rows, error, isTrimmed } = parse(body, reading.separator, skippedLines);
  if (error !== undefined) throw error;
  const columns = choices.header === false ? untitled(reading.columns, rows, choices) : reading.columns;
  if (columns.isExport && !/[\r\n]$/.test(body)) refuseCut(rows.at(-1), columns);
  // An export can have a key that is only white space.
  const isFull = (cell: string): boolean => (columns.isExport ? cell : cell.trim()) !== "";
  const records = rows.slice(reading.first).filter(({ cells }) => cells.some(isFull));
  const data =
    choices.header === false && !columns.isExport
      ? records
      : records.filter((row) => !isSkippedHeader(row, columns, choices));
  const found = data.flatMap((row) => recordOf(row, columns, choices));
  if (isTrimmed === true) {
    choices.warn?.("Blanks at the start of a cell are removed. To keep them, put the cell in quotes.");
  }
  warnOfUnused(data, columns, choices);
  if (!columns.isExport) {
    warnOfQuotes(text, reading.separator, choices);
    warnOfNotes(found, choices);
  }
  return found;
}

/**
 * Warns that quotes were removed from a table with tabs or `|`. A spreadsheet adds quotes around a cell, but with these
 * separators the tools of databases write each value as it is, so the quotes may belong to the value.
 */
function warnOfQuotes(text: string, separator: string, { quotes, header, warn }: FileChoices): void {
  const hasQuotedHeader = header !== false && text.startsWith('"');
  if (quotes !== undefined || hasQuotedHeader || !["\t", "|"].includes(separator)) return;
  const at = text.search(new RegExp(`(?<=^|[\\r\\n${separator}])"`));
  if (at === -1) return;
  const line = text.slice(0, at).split(/\r\n|\n|\r/).length;
  warn?.(`From line ${line} on, quotes enclose cells and are not stored. Choose with --quotes strip or --quotes keep.`);
}

/**
 * Warns of each column with data that is not stored. It may have a lifetime, an encoding, or the rest of a value that
 * contains the separator.
 */
function warnOfUnused(rows: readonly Row[], { key, value, names, isExport }: Columns, choices: FileChoices): void {
  for (const [position, name] of names.entries()) {
    const isDetail = details.includes(name.toLowerCase());
    const isStored = value === null ? name !== "" : position === value || (isExport && isDetail);
    if (position === key || isStored) continue;
    if (rows.some(({ cells }) => (cells[position] ?? "").trim() !== "")) {
      choices.warn?.(`The column ${name === "" ? position + 1 : name} is ignored.`);
    }
  }
}

/**
 * Throws if an export without a final line end may be truncated. Some spreadsheets omit that line end, so the row is
 * accepted if it reaches its last cell and that cell is empty. Only then is it certain that nothing was cut off.
 */
function refuseCut(last: Row | undefined, { names }: Columns): void {
  if (last === undefined || last.cells[names.length - 1] === "") return;
  const hint = "Export the keys again. If the row is complete, add a line end.";
  throw wrongFile(last.line, "The export seems to be cut off: its last row has no line end.", hint);
}

/**
 * Whether a row repeats the header and is to be skipped. A file that was concatenated from several tables contains the
 * header of each table.
 */
function isSkippedHeader({ cells, line }: Row, { names }: Columns, { repeatedHeader }: FileChoices): boolean {
  const isSame = (name: string, position: number): boolean =>
    (cells[position] ?? "").trim().toLowerCase() === name.toLowerCase();
  if (repeatedHeader === "keep" || !names.every(isSame)) return false;
  if (repeatedHeader === "skip") return true;
  throw new OpenQuestion(
    "repeatedHeader",
    `Line ${line}: Does this row repeat the header?`,
    [
      { value: "skip", label: "yes, skip such rows" },
      { value: "keep", label: "no, it has a key and a value" },
    ],
    "Choose with --repeated-header skip or --repeated-header keep.",
  );
}

/** People write comments between the rows, and a sum below them. */
function warnOfNotes(records: readonly FileRecord[], { warn }: FileChoices): void {
  const comment = records.find(({ key }) => /^(?:#|\/\/)/.test(textOf(key) ?? ""));
  const sum = records
    .slice(-3)
    .find(({ key }) => /^(?:(?:grand |sub)?totals?|sum(?:me)?|gesamt)\b/i.test(textOf(key) ?? ""));
  for (const { line, key } of [comment, sum].filter((record) => record !== undefined)) {
    warn?.(`Line ${line}: ${JSON.stringify(textOf(key))} becomes a key, although it looks like a comment or a sum.`);
  }
}

/**
 * The positions of the columns with the key and the value. If `value` is null, all columns but the key become one JSON
 * object for each row.
 */
interface Columns {
  readonly key: number;
  readonly value: number | null;
  readonly names: readonly string[];
  readonly isExport: boolean;
}

interface Reading {
  readonly separator: string;
  readonly columns: Columns;
  /** The first row below the header. */
  readonly first: number;
}

/** Finds the header: the first row that has the columns. Rows above it are a title. */
function titled(tables: readonly Table[], choices: FileChoices): Reading {
  const key = choices.key ?? "key";
  const wanted = choices.value === undefined ? [key] : [key, choices.value];
  const readings = tables.flatMap(({ separator, rows }) => {
    const position = rows.findIndex(({ cells }) => wanted.every((name) => findColumn(cells, name) !== -1));
    const header = rows[position];
    return header === undefined ? [] : [{ separator, header, first: position + 1 }];
  });
  // A row of one cell has no separator, so it says nothing about which one is right.
  const wide = readings.filter(({ header }) => header.cells.length > 1);
  const [reading, other] = wide.length > 0 ? wide : readings;
  if (reading === undefined) throw noHeader(tables, choices, key);
  if (wide.length > 1 && other !== undefined) throw openSeparator([reading.separator, other.separator]);
  const { separator, header, first } = reading;
  const rows = tables.find((table) => table.separator === separator)?.rows ?? [];
  // A row of data can have a cell `key`, too. A title above the header fills fewer cells.
  const above = rows.slice(0, first - 1).find(({ cells }) => countFull(cells) >= countFull(header.cells));
  const isNamed = choices.key !== undefined || findColumn(header.cells, "value") !== -1;
  if (above !== undefined && !isNamed) throw openHeader(above, header);
  const columns = columnsOf(header, choices, key);
  // Sorting or joining files can put rows of data above the header. A row with one cell is taken for a title, unless it
  // is the row of an export, which may have only its key.
  const mayHaveData = ({ cells }: Row): boolean => countFull(cells) > (columns.isExport && isExported(cells) ? 0 : 1);
  if (rows.slice(0, first - 1).some(mayHaveData)) {
    choices.warn?.(
      `Line ${header.line} is the header, and the rows above it are skipped. If they have keys, add --no-header.`,
    );
  }
  return { separator, first, columns };
}

function columnsOf({ cells, line }: Row, choices: FileChoices, keyName: string): Columns {
  const names = cells.map((cell) => cell.trim());
  // An export is recognized by two of its further columns, because people add, remove and rename columns. One is not
  // enough, because any table can have a column `encoding`.
  const found = details.filter((name) => findColumn(cells, name) !== -1);
  const isExport = found.length > 1 && found.some((name) => name.endsWith("encoding"));
  const key = findColumn(cells, keyName);
  const repeated = names.find((name, position) => name !== "" && names.indexOf(name) !== position);
  const used = choices.rows === true ? names : [keyName, choices.value ?? "value"];
  if (repeated !== undefined && used.includes(repeated)) {
    throw wrongFile(line, `Two columns are called ${repeated}.`, "Rename one of them.");
  }
  if (choices.rows === true) return { key, value: null, names, isExport: false };
  const value = findColumn(cells, choices.value ?? "value");
  if (value !== -1) return { key, value, names, isExport };
  const others = names.flatMap((name, position) => (position === key || name === "" ? [] : [{ name, position }]));
  const [only] = others;
  if (others.length === 1 && only !== undefined) return { key, value: only.position, names, isExport };
  if (only === undefined) throw wrongFile(line, "The table has no column for values.");
  throw new OpenQuestion(
    "value",
    "Which column has the values?",
    [
      ...others.map(({ name }) => ({ value: name, label: name })),
      { value: "", label: "all, as one JSON object per row" },
    ],
    `Choose with --value: ${others.map(({ name }) => name).join(", ")}. With --rows each row becomes a JSON object.`,
  );
}

/** Names are compared as people type them. */
function findColumn(cells: readonly string[], name: string): number {
  const exact = cells.findIndex((cell) => cell.trim() === name);
  return exact === -1 ? cells.findIndex((cell) => cell.trim().toLowerCase() === name.trim().toLowerCase()) : exact;
}

function noHeader(tables: readonly Table[], { key: given }: FileChoices, name: string): CliError {
  const failed = tables.find(({ error }) => error !== undefined)?.error;
  const readable = tables.filter(({ rows }) => rows.some(({ cells }) => cells.some((cell) => /[^\s,;|]/.test(cell))));
  if (readable.length === 0) return failed ?? new CliError("The file is empty.", exitCode.usage);
  // Offers the names in the first full row of the widest table.
  const widths = readable.map(({ rows }) => Math.max(...rows.map(({ cells }) => countFull(cells))));
  const { rows = [] } = readable[widths.indexOf(Math.max(...widths))] ?? {};
  const names =
    rows.find(({ cells }) => countFull(cells) === Math.max(...widths))?.cells.filter((cell) => cell !== "") ?? [];
  if (failed !== undefined && Math.max(...widths) < 2) return failed;
  const question = given === undefined ? "Which column has the keys?" : `There is no column ${name}.`;
  const options = names.map((column) => ({ value: column.trim(), label: column.trim() }));
  const hint = `Choose with --key: ${names.join(", ")}. If that row is not a header, add --no-header and give column numbers.`;
  return new OpenQuestion("key", question, options, hint);
}

function openHeader(above: Row, header: Row): OpenQuestion {
  const rows = [above, header].map(({ cells, line }) => ({ line, names: cells.map((cell) => cell.trim()) }));
  const options = rows.flatMap(({ line, names }) =>
    names.filter((name) => name !== "").map((name) => ({ value: name, label: `${name}, in line ${line}` })),
  );
  const lines = rows.map(({ line, names }) => `line ${line} has ${names.join(", ")}`).join(", and ");
  const question = `Line ${above.line} or line ${header.line} can be the header. Which column has the keys?`;
  return new OpenQuestion("key", question, options, `Choose with --key: ${lines}.`);
}

function countFull(cells: readonly string[]): number {
  return cells.filter((cell) => cell.trim() !== "").length;
}

function openSeparator(found: readonly string[]): OpenQuestion {
  const options = found.map((one) => ({ value: one, label: separatorNames[one] ?? one }));
  const names = options.map(({ label }) => label).join(" or ");
  return new OpenQuestion("separator", `Are cells separated by ${names}?`, options, "Choose with --separator.");
}

/** Without a header, columns have numbers. */
function numbered(tables: readonly Table[], text: string, choices: FileChoices): Reading {
  const { key = "1", value = "2", rows: isWhole } = choices;
  const numbers = [key, value].map(Number);
  const [keyColumn = 0, valueColumn = 0] = toPositions(numbers);
  // The values of an export can all be blank.
  const fits = ({ cells }: Row): boolean =>
    countFull(cells) >= Math.max(...numbers) || (choices.columns === "export" && isExported(cells));
  const fitting = tables.filter(({ rows }) => rows.some(fits));
  // A misplaced quote does not rule out a separator that stands before all quotes.
  const [start = ""] = /^[^"\r\n]*/.exec(text.trimStart()) ?? [];
  const misquoted = tables.find(({ error, separator }) => error !== undefined && start.includes(separator));
  const [table, other = misquoted] = fitting;
  if (table === undefined) throw tables[0]?.error ?? new CliError("The file has too few columns.", exitCode.usage);
  if (other !== undefined) throw openSeparator([table.separator, other.separator]);
  const columns = { key: keyColumn, value: isWhole === true ? null : valueColumn, names: [], isExport: false };
  return { separator: table.separator, first: 0, columns };
}

/**
 * Returns the columns of a table without a header, and asks whether it is an export if its rows look like one. An
 * export loses its header to `tail`, `grep` or `split`, but its cells still have encodings and lifetimes.
 */
function untitled(columns: Columns, rows: readonly Row[], choices: FileChoices): Columns {
  const plain = { ...columns, names: numbersOf(rows) };
  if (choices.columns === "export") return { ...columns, names: exportHeader, isExport: true };
  if (choices.columns === "plain" || columns.value === null) return plain;
  const full = rows.filter(({ cells }) => countFull(cells) > 0);
  const sign = full.find(({ cells }) => isExported(cells) && countFull(cells.slice(2)) > 0);
  // The last row may be cut off.
  if (sign === undefined || !full.slice(0, -1).every(({ cells }) => isExported(cells))) return plain;
  throw new OpenQuestion(
    "columns",
    `Line ${sign.line}: Are these rows from \`raftctl export\`?`,
    [
      { value: "export", label: "yes, read their encodings, types, metadata and TTLs" },
      { value: "plain", label: "no, store the cells as they are" },
    ],
    "Choose with --columns export or --columns plain.",
  );
}

/** Whether the cells can be a row or the header of an export. */
function isExported(cells: readonly string[]): boolean {
  const rest = cells.slice(2);
  const [keyEncoding = "", encoding = "", , , ttl = ""] = rest;
  const isRow = [keyEncoding, encoding].every((name) => /^(?:json|base64|hex)?$/.test(name)) && /^\d*$/.test(ttl);
  return rest.length === details.length && (isRow || rest.join() === details.join());
}

/** The names of columns without a header. */
function numbersOf(rows: readonly Row[]): string[] {
  // `Math.max(...widths)` would exceed the limit of arguments for a long table.
  const width = rows.reduce((max, { cells }) => Math.max(max, cells.length), 0);
  return Array.from({ length: width }, (_, position) => String(position + 1));
}

function toPositions(numbers: readonly number[]): number[] {
  if (numbers.every((number) => Number.isSafeInteger(number) && number > 0)) return numbers.map((number) => number - 1);
  throw new CliError("With --no-header, --key and --value are column numbers, starting at 1.", exitCode.usage);
}

function recordOf({ cells, line }: Row, columns: Columns, choices: FileChoices): FileRecord[] {
  const { key, value, names, isExport } = columns;
  const surplus = cells.slice(names.length).find((cell) => cell.trim() !== "");
  if (surplus !== undefined) {
    const hint = "A cell that contains the separator must be in quotes.";
    throw wrongFile(line, `The row has ${cells.length} cells, and the header ${names.length}.`, hint);
  }
  const name = isExport ? (cells[key] ?? "") : keyIn(cells[key] ?? "", line, choices);
  if (name === "") {
    if (choices.skipWithoutKey === true) return [];
    throw wrongFile(line, "The row has no key.", "Skip such rows with --skip-without-key.");
  }
  const missing = value ?? 1;
  if (cells.length <= missing && names.length > 1) {
    throw wrongFile(line, "The row ends before its value.", "If the value is empty, write the separators before it.");
  }
  const column = names[missing]?.toLowerCase() ?? "";
  // An export without its column `value` must not empty the keys.
  if (value !== null && choices.value === undefined && details.includes(column) && cells[value] === "") {
    throw wrongFile(
      line,
      `The table has no column value, and ${column} is empty.`,
      `To store that, add --value ${column}.`,
    );
  }
  if (isExport) return [exportedRecord(cells, columns, line)];
  const content = value === null ? rowJson(cells, names, key) : (cells[value] ?? "");
  return [{ key: toBytes(name), value: toBytes(content), line }];
}

/** A key with blanks around it looks like the same key without them. */
function keyIn(typed: string, line: number, { keyBlanks }: FileChoices): string {
  const bare = typed.replace(/^[\s\u200B]+|[\s\u200B]+$/g, "");
  if (bare === typed || bare === "" || keyBlanks === "strip") return bare;
  if (keyBlanks === "keep") return typed;
  throw new OpenQuestion(
    "keyBlanks",
    `Line ${line}: Does the whitespace around ${JSON.stringify(bare)} belong to the key?`,
    [
      { value: "strip", label: `no, the key is ${JSON.stringify(bare)}` },
      { value: "keep", label: `yes, the key is ${JSON.stringify(typed)}` },
    ],
    "Choose with --key-blanks strip or --key-blanks keep.",
  );
}

function rowJson(cells: readonly string[], names: readonly string[], key: number): string {
  const fields = names.flatMap((name, position) =>
    position === key || name === "" ? [] : [[name, cells[position] ?? ""] as const],
  );
  return JSON.stringify(Object.fromEntries(fields));
}

function exportedRecord(cells: readonly string[], columns: Columns, line: number): FileRecord {
  const cellOf = (name: string): string => cells[findColumn(columns.names, name)] ?? "";
  const [contentType, metadata, ttl] = [cellOf("content_type"), cellOf("metadata"), cellOf("ttl_ms").trim()];
  const read = (cell: string, name: string): Uint8Array => {
    try {
      const bytes = readCell(cell, name);
      if (bytes !== undefined) return bytes;
    } catch {
      throw wrongFile(line, `${JSON.stringify(cell)} is not ${name}, as its encoding says.`);
    }
    throw wrongFile(line, `There is no encoding ${name}.`);
  };
  // `--key` and `--value` can choose any column, and the columns `key` and `value` may have been renamed.
  const decode = (position: number, usual: "key" | "value"): Uint8Array => {
    const name = (["key", "value"] as const).find((one) => findColumn(columns.names, one) === position);
    const role = name ?? (findColumn(columns.names, usual) === -1 ? usual : undefined);
    return read(cells[position] ?? "", role === undefined ? "" : cellOf(encodingNames[role]));
  };
  return {
    key: decode(columns.key, "key"),
    value: decode(columns.value ?? 1, "value"),
    ...(contentType !== "" && {
      contentType: textOf(read(contentType, contentType.startsWith('"') ? "json" : "")) ?? "",
    }),
    ...(metadata !== "" && { metadata: parseMetadata(metadata, line) }),
    ...(ttl !== "" && { ttlMs: parseTtl(ttl, line) }),
    line,
  };
}
