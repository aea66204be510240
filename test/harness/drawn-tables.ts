/** Draws databases with odd names, keys and values, and describes a database exactly, for comparisons. */

import { Random } from "../simulation/core/random.ts";

export const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const pick = <Item>(random: Random, items: readonly Item[]): Item => items[random.below(items.length)]!;
const hexOf = (bytes: Uint8Array): string => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
const textOf = (text: string): string => `CAST(x'${hexOf(new TextEncoder().encode(text))}' AS TEXT)`;

const names = ["a", "B c", 'q"x', "select", "true", "é😀", "c0", "t", "x'y", "go", "l\n.print hacked\n", "raft_bytes"];
const texts = [
  "",
  "a",
  "A",
  "a ",
  "b",
  "42",
  "NULL",
  "it's",
  "'q'",
  "nul\0after",
  "\uFEFFbom",
  "\uFFFD",
  "\u202Eleft",
  "😀",
  "one\n.print hacked\n",
  "cr\r\nlf",
  "\u001B[2J",
  "');\nCOMMIT;\n",
  "\n".repeat(300),
  "\ngo\n/\n",
];
const numbers = [
  "0",
  "1",
  "-1",
  "42",
  "2.0",
  "-0.0",
  "0.1",
  "12.34",
  "9e999",
  "-9e999",
  "1e21",
  "4.9406564584124654e-324",
  "9007199254740993",
  "9223372036854775807",
  "-9223372036854775808",
  "1.7976931348623157e308",
];

/** Returns SQL for a value. */
export function drawValue(random: Random): string {
  const kind = random.below(12);
  if (kind < 4) return textOf(pick(random, texts));
  if (kind < 7) return pick(random, numbers);
  if (kind === 7) return pick(random, ["NULL", "x''", "x'00ff'", "x'61'", "CAST(x'61f09f' AS TEXT)"]);
  if (kind === 8) return `${random.next()}e${random.below(628) - 320}`.replace(/e-?\d+e/, "e");
  if (kind === 9) return `${random.below(1e9)}.0/${10 ** random.below(12)}`;
  // These are longer than a cursor may be.
  return kind === 10 ? `'${"long".repeat(200)}${random.below(9)}'` : `x'${"ff".repeat(600)}0${random.below(9)}'`;
}

export interface DrawnTable {
  readonly name: string;
  readonly columns: readonly string[];
  readonly statements: readonly string[];
}

export function drawTable(random: Random, name: string, rows: number): DrawnTable {
  const columns = [...new Set([0, 1, 2, 3].map(() => pick(random, names))), "last"];
  const declared = columns.map(
    (column) =>
      `${quote(column)} ${pick(random, ["", "INTEGER", "TEXT", "REAL", "BLOB", "NUMERIC", "CONSTRAINT x UNIQUE"])}${pick(random, ["", "", " COLLATE NOCASE", " COLLATE RTRIM"])}`,
  );
  const terms = (): string =>
    [...new Set([0, 1, 2].slice(random.below(3)).map(() => pick(random, columns)))]
      .map((column) => quote(column) + pick(random, ["", "", " DESC", " COLLATE NOCASE"]))
      .join(", ");
  const generated = pick(random, ["", ", g AS (typeof(last))", ", g AS (length(last)) STORED"]);
  const end = pick(random, [")", ", id INTEGER PRIMARY KEY)", `, PRIMARY KEY (${terms()})) WITHOUT ROWID`]);
  const table = quote(name);
  const indexes = [0, 1].map((at) => `CREATE INDEX ${quote(`${name} ${at}`)} ON ${table} (${terms()})`);
  const inserts = Array.from({ length: rows }, () => {
    const values = columns.map(() => drawValue(random));
    return `INSERT OR IGNORE INTO ${table} (${columns.map(quote).join(", ")}) VALUES (${values.join(", ")})`;
  });
  const statements = [`CREATE TABLE ${table} (${declared.join(", ")}${generated}${end}`, ...indexes, ...inserts];
  return { name, columns, statements };
}

/** Tables that refer to each other, with all that a dump must carry beside rows. */
export const relatedTables = [
  "CREATE TABLE owners (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL /* go */ CHECK (name <> ''), best REFERENCES orders)",
  "CREATE TABLE orders (id INTEGER PRIMARY KEY, owner INTEGER REFERENCES owners ON DELETE CASCADE, amount ANY) STRICT",
  "CREATE TABLE audit (what TEXT)",
  "CREATE UNIQUE INDEX owner_names ON owners (lower(name)) WHERE id > 0",
  "CREATE VIEW totals AS SELECT owner, sum(amount) AS total FROM orders GROUP BY 1",
  "CREATE TRIGGER audited AFTER INSERT ON orders BEGIN INSERT INTO audit VALUES ('order'); END",
  "CREATE VIRTUAL TABLE search USING fts5(name, content=owners, content_rowid=id)",
  "INSERT INTO owners (name) VALUES ('ada'), ('bob'), ('gone')",
  "DELETE FROM owners WHERE name = 'gone'",
  "INSERT INTO orders VALUES (1, 1, 5), (2, 2, 5.0)",
  "UPDATE owners SET best = id",
];

/** Returns the statements of a whole database. */
export function drawDatabase(seed: number, rows: number): readonly string[] {
  const random = new Random(seed);
  const drawn = ["plain", 'Odd "name"', "two\n.print lines"].flatMap(
    (name) => drawTable(random, name, rows).statements,
  );
  return [...relatedTables, ...drawn];
}

/** Virtual tables that store their rows, which only a state machine can have. */
export const virtualTables = [
  "INSERT INTO search (search) VALUES ('rebuild')",
  "CREATE VIRTUAL TABLE notes USING fts5(title, body)",
  "INSERT INTO notes (rowid, title, body) VALUES (7, 'first', 'red fox'), (9007199254740993, 42, NULL)",
  "CREATE VIRTUAL TABLE places USING rtree(id, low, high, +label)",
  "INSERT INTO places VALUES (5, 0.5, 1.5, 'far'), (2, 1, 2, 7)",
];

/** Runs a statement, and returns its rows as lists. */
export type Select = (statement: string) => Promise<unknown[][]> | unknown[][];

/** SQL for a text that tells all values apart, except for reals, which stay numbers. */
export const exactly = (column: string): string =>
  `iif(typeof(${column}) = 'real', ${column}, typeof(${column}) || hex(${column}))`;

/** Returns the definitions without their spaces and comments, and the rows of each table and view. */
export async function contentOf(select: Select): Promise<Record<string, unknown>> {
  const isOwn = "name GLOB 'raft_*' OR name GLOB 'replicated_*' OR name GLOB '_cf_*'";
  const isShadow = "name GLOB 'search_*' OR name GLOB 'notes_*' OR name GLOB 'places_*' OR name GLOB '__*'";
  const entries = await select(
    `SELECT type, name, sql FROM sqlite_schema WHERE sql NOT NULL AND NOT (${isOwn} OR ${isShadow})`,
  );
  const content: Record<string, unknown> = {};
  for (const [type, name, sql] of entries as [string, string, string][]) {
    content[`definition of ${name}`] = sql.replaceAll(
      /WHEN NOT EXISTS \(SELECT 1 FROM raft_\w+\)|\/\*.*?\*\/|[\s"]/g,
      "",
    );
    if (type !== "table" && type !== "view") continue;
    const found = await select(
      `SELECT name, type FROM pragma_table_xinfo('${name.replaceAll("'", "''")}') WHERE hidden <> 1`,
    );
    const hasRowid = type === "table" && !sql.includes("WITHOUT ROWID") && name !== "sqlite_sequence";
    const columns = [...(hasRowid ? ["rowid"] : []), ...found.map(([column]) => quote(String(column)))];
    const rest = name === "sqlite_sequence" ? "WHERE name NOT GLOB 'replicated_*'" : "";
    const rows = await select(
      `SELECT ${columns.map((one, at) => `${exactly(one)} AS v${at}`).join(", ")} FROM ${quote(name)} ${rest}`,
    );
    // Some versions of SQLite store -0.0 as 0.0 in a column of reals.
    const isReal = (at: number): boolean => found[at - Number(hasRowid)]?.[1] === "REAL";
    const shown = rows.map((row) => row.map((value) => (Object.is(value, -0) ? "-0" : String(value))));
    content[name] = shown
      .map((row) => row.map((text, at) => (text === "-0" && isReal(at) ? "0" : text)).join())
      .toSorted();
  }
  return content;
}
