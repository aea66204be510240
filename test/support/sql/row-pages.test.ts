/** Tests that the pages of any table, with any filter, have exactly the rows that SQL selects, and stay within their bounds. */

import { expect, test } from "vitest";
import { type Cell, operators, type RowFilter, type RowsPage } from "../../../src/node/protocol/tables.ts";
import { readRowsPage } from "../../../src/node/tables/row-pages.ts";
import { listTables } from "../../../src/node/tables/shown-tables.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { cellText } from "../../../src/tools/shared/table-text.ts";
import { Random } from "../../simulation/core/random.ts";
import { drawTable, exactly, pick, quote, relatedTables, virtualTables } from "../../harness/drawn-tables.ts";
import { seeds } from "../../harness/extent.ts";
import { NodeSql } from "../../harness/node-sql.ts";

function databaseOf(statements: readonly string[]): NodeSql {
  const sql = new NodeSql();
  for (const statement of statements) sql.exec(statement);
  return sql;
}

function pagesOf(sql: Sql, table: string, filter?: RowFilter, limit = 100, valueBytes = 1024): RowsPage[] {
  const pages: RowsPage[] = [];
  do {
    pages.push(readRowsPage(sql, { table, filter, limit, valueBytes, after: pages.at(-1)?.next ?? undefined }));
    expect(pages.length).toBeLessThan(200);
  } while (pages.at(-1)?.next !== null);
  return pages;
}

const hexOf = (text: string): string => new TextEncoder().encode(text).toHex().toUpperCase();

/** The form of `exactly`, in which a whole real and an integer are alike, as they are in JSON. */
function exactCell(cell: Cell): string {
  if (cell === null || typeof cell === "number") return String(cell);
  if (typeof cell === "string") return `text${hexOf(cell)}`;
  if (cell.type === "real") return String(Number(cell.text));
  return cell.type === "integer" ? cell.text : cell.type.replace("raw_", "") + cell.text.toUpperCase();
}

function expectedCell(value: unknown): string {
  const [, digits] = /^integer(.*)/.exec(String(value)) ?? [];
  return digits === undefined ? String(value) : new TextDecoder().decode(Uint8Array.fromHex(digits));
}

/** Fails for a statement that sorts, or that reads an index from its start although it has a position in it. */
function withoutSorting(sql: NodeSql): Sql {
  const planned = new Set<string>();
  return {
    exec: (text, ...values) => {
      if (text.includes("OFFSET") && !planned.has(text)) {
        planned.add(text);
        const plan = JSON.stringify(sql.exec(`EXPLAIN QUERY PLAN ${text}`, ...values).toArray());
        const isUnbounded =
          plan.includes("TEMP B-TREE") || (text.includes("WHERE 1 AND t.") && plan.includes("SCAN t"));
        if (isUnbounded) throw new Error(`${plan} for ${text}`);
      }
      return sql.exec(text, ...values);
    },
  };
}

test.each(seeds({ share: 20, all: 2000 }))(
  "the pages of a drawn table have the rows that its filter selects, seed %i",
  (seed) => {
    const random = new Random(seed);
    const { name, statements } = drawTable(random, pick(random, ["t", 'Odd "name"']), 40);
    const sql = databaseOf(statements);
    const [{ columns, rows: all }] = pagesOf(sql, name) as [RowsPage];
    for (let round = 0; round < 8; round += 1) {
      const at = random.below(columns.length);
      const [column, cell, operator] = [columns[at]!, pick(random, all)[at]!, pick(random, operators.slice(0, -1))];
      const isRaw = typeof cell === "object" && cell?.type === "raw_text";
      const filter = round === 0 || isRaw ? undefined : { column, operator, value: cellText(cell) };
      const pages = pagesOf(withoutSorting(sql), name, filter, 1 + random.below(9));
      // The oracle takes the value from a row, and so does not parse it.
      const values = sql.exec(`SELECT ${exactly(quote(column))} AS v FROM ${quote(name)}`).toArray();
      const offset = values.findIndex(({ v }) => expectedCell(v) === exactCell(cell));
      const value = `(SELECT +o.${quote(column)} FROM ${quote(name)} AS o WHERE ${exactly(`o.${quote(column)}`)} IS ?)`;
      const sign = { "=": "IS", "!=": "IS NOT" }[operator as string] ?? operator;
      const where = filter === undefined ? "? NOT NULL" : `${quote(column)} ${sign} ${value} COLLATE BINARY`;
      const select = `SELECT ${columns.map((one, i) => `${exactly(quote(one))} AS v${i}`).join(", ")} FROM ${quote(name)} WHERE ${where}`;
      const expected = sql.exec(select, values[offset]!["v"]!).toArray();
      expect(pages.flatMap(({ rows }) => rows.map((row) => row.map(exactCell).join())).toSorted()).toEqual(
        expected.map((row) => Object.values(row).map(expectedCell).join()).toSorted(),
      );
      for (const { next } of pages) expect(next?.length ?? 0).toBeLessThan(900);
    }
    sql.close();
  },
);

const counting = (count: number): string =>
  `WITH RECURSIVE k (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k WHERE i < ${count})`;

test.each(["", "INTEGER", "BOOLEAN", "REAL", "TEXT"])(
  "null, true and false select as in SQL, in a column of %j",
  (type) => {
    const values = "(1, NULL), (2, true), (3, false), (4, 'null'), (5, 'true'), (6, 2)";
    const sql = databaseOf([`CREATE TABLE t (id INTEGER PRIMARY KEY, v ${type})`, `INSERT INTO t VALUES ${values}`]);
    const idsOf = (operator: RowFilter["operator"], value: string) =>
      pagesOf(sql, "t", { column: "v", operator, value }).flatMap(({ rows }) => rows.map(([id]) => id));
    for (const operator of ["=", "!=", "<", ">="] as const) {
      for (const value of ["null", "Null", "NULL", "true", "TRUE", "false", "False", "'null'", "'true'"]) {
        const sign = { "=": "IS", "!=": "IS NOT" }[operator as string] ?? operator;
        // `IS true` would hold for each number but 0.
        const expected = sql.exec(`SELECT id FROM t WHERE v ${sign} +${value}`).toArray();
        expect([operator, value, idsOf(operator, value)]).toEqual([operator, value, expected.map(({ id }) => id)]);
      }
    }
    expect([idsOf("~", "true"), idsOf("~", "null")]).toEqual([[5], [4]]);
  },
);

test("a filter without an index examines 5,000 rows a page, and one with an index only its matches", () => {
  const sql = databaseOf([
    "CREATE TABLE t (id INTEGER PRIMARY KEY, plain TEXT, indexed TEXT UNIQUE)",
    `${counting(12_000)} INSERT INTO t SELECT i, 'v' || i, 'v' || i FROM k`,
  ]);
  const sizes = (column: string, operator: RowFilter["operator"], value: string): number[][] =>
    pagesOf(sql, "t", { column, operator, value }).map(({ examined, rows }) => [examined, rows.length]);
  const scan = [
    [5000, 0],
    [5000, 0],
    [2000, 1],
  ];
  expect(sizes("plain", "=", "v11000")).toEqual(scan);
  expect(sizes("PLAIN", "~", "11000")).toEqual(scan);
  expect(sizes("indexed", "=", "v11000")).toEqual([[1, 1]]);
  expect(sizes("id", ">", "11990")).toEqual([[10, 10]]);
  expect(listTables(sql)).toMatchObject([{ name: "t", rows: 1000, more: true }]);
});

test("huge values are cut, and bound both the page and the rows that it examines", () => {
  const sql = databaseOf([
    "CREATE TABLE t (v)",
    `${counting(12)} INSERT INTO t SELECT iif(i = 1, zeroblob(1900000), printf('%.*c', 950000, 'é')) FROM k`,
  ]);
  const pages = pagesOf(sql, "t", undefined, 100, 3);
  expect(pages.map(({ examined }) => examined)).toEqual([4, 4, 4]);
  expect(pages[0]?.rows.slice(0, 2)).toEqual([
    [1, { type: "blob", text: "000000", size_bytes: 1_900_000 }],
    [2, { type: "text", text: "é", size_bytes: 1_900_000 }],
  ]);
  expect(pagesOf(sql, "t", undefined, 100, 65_536).map(({ rows }) => rows.length)).toEqual([3, 3, 3, 3]);
});

test("a table with 100 columns and a rowid has pages", () => {
  const columns = Array.from({ length: 100 }, (_, at) => `${"column_with_a_long_name_".repeat(2)}${at} DEFAULT ${at}`);
  const sql = databaseOf([`CREATE TABLE t (${columns.join()})`, "INSERT INTO t DEFAULT VALUES"]);
  expect(pagesOf(sql, "t")[0]?.rows).toEqual([[1, ...columns.keys()]]);
});

test("virtual tables have pages, and other names are refused with those that exist", () => {
  const sql = databaseOf([...relatedTables, ...virtualTables, "CREATE TABLE replicated_calls (secret)"]);
  const rowsOf = (table: string, filter?: RowFilter) =>
    pagesOf(withoutSorting(sql), table, filter, 1).flatMap(({ rows }) => rows.map((row) => row.map(cellText).join()));
  expect(rowsOf("notes")).toEqual(["7,first,red fox", "9007199254740993,42,NULL"]);
  expect(rowsOf("notes", { column: "body", operator: "~", value: "fox" })).toEqual(["7,first,red fox"]);
  expect(rowsOf("places")).toEqual(["2,1,2,7", "5,0.5,1.5,far"]);
  const tables = "audit, notes, orders, owners, places.";
  for (const name of ["order", "replicated_calls", "sqlite_schema", "notes_content", "orders; DROP TABLE audit"]) {
    expect(() => rowsOf(name)).toThrow(`There is no table ${JSON.stringify(name)}. The tables are: ${tables}`);
  }
  expect(() => rowsOf("totals")).toThrow("is a view");
  expect(() => rowsOf("search")).toThrow("is an index");
  expect(() => rowsOf("orders", { column: "1 OR 1", operator: "=", value: "1" })).toThrow("are: id, owner, amount.");
  for (const after of ["", "?", pagesOf(sql, "owners", undefined, 1)[0]!.next!]) {
    expect(() => readRowsPage(sql, { table: "orders", after, limit: 1, valueBytes: 9 })).toThrow("an earlier page");
  }
});
