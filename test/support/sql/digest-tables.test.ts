/** Tests that the parts of a digest cover every row, and depend on nothing but the rows. */

import { expect, test } from "vitest";
import {
  type DigestPart,
  digestShapes,
  digestTables,
  readExactShape,
  readShapes,
} from "../../../src/support/sql/digest-tables.ts";
import { emptyCursor, type Sql, type SqlRow } from "../../../src/support/sql/sql.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const tables = ["pairs", "empty", "files"];
const long = "é".repeat(500);

function filled(): NodeSql {
  const sql = new NodeSql();
  sql.exec("CREATE TABLE empty (id INTEGER PRIMARY KEY)");
  sql.exec("CREATE TABLE files (name BLOB PRIMARY KEY, value, id) WITHOUT ROWID");
  sql.exec("CREATE TABLE pairs (one TEXT, two INTEGER, value, id, PRIMARY KEY (two, one))");
  for (let id = 0; id < 12; id += 1) {
    const name = new TextEncoder().encode(id % 3 === 0 ? `${id}` : `${long}${id}`);
    sql.exec("INSERT INTO files VALUES (?, ?, ?)", name, new Uint8Array(id * 301), id);
    sql.exec("INSERT INTO pairs VALUES (?, ?, 1, ?)", `${long}${id}`, id % 2, id);
  }
  return sql;
}

function pass(sql: NodeSql, work = 4): DigestPart[] {
  const parts = [digestTables(sql, tables, "", work)];
  for (let from = parts[0]!.next; from !== ""; from = parts.at(-1)!.next) {
    parts.push(digestTables(sql, tables, from, work));
  }
  return parts;
}

test.each([1, 4, 1000])("a change of any row shows in one part with work %d, also among long keys", (work) => {
  const before = pass(filled(), work);
  expect(Math.max(...before.map(({ next }) => next.length))).toBeLessThan(600);
  for (const table of ["files", "pairs"]) {
    for (let id = 0; id < 12; id += 1) {
      const sql = filled();
      sql.exec(`UPDATE ${table} SET id = -1 WHERE id = ?`, id);
      expect(pass(sql, work).filter(({ value }, at) => value !== before[at]?.value)).toHaveLength(1);
    }
  }
});

test("a number counts by its value, as it does in a snapshot", () => {
  const sql = filled();
  sql.exec("UPDATE pairs SET value = 1.0");
  expect(pass(sql)).toEqual(pass(filled()));
  sql.exec("UPDATE pairs SET value = '1'");
  expect(pass(sql)).not.toEqual(pass(filled()));
});

test("a part ends after a large row", () => {
  const sql = filled();
  sql.exec("UPDATE files SET value = zeroblob(1000000)");
  expect(digestTables(sql, tables, "", 256).work).toBeLessThan(2000);
});

test("other columns give another version", () => {
  const sql = filled();
  sql.exec("ALTER TABLE pairs ADD COLUMN more");
  expect(pass(sql)[0]!.version).not.toBe(pass(filled())[0]!.version);
});

test("covers a column __proto__, which the platform's rows can't have as a field", () => {
  const sql = new NodeSql();
  const platform: Sql = {
    exec: <Row extends SqlRow>(...args: Parameters<Sql["exec"]>) => {
      const rows = sql.exec<Row>(...args).toArray();
      for (const row of rows) Reflect.deleteProperty(row, "__proto__");
      return Object.assign(emptyCursor<Row>(), { toArray: () => rows, [Symbol.iterator]: () => rows.values() });
    },
  };
  sql.exec("CREATE TABLE odd (__proto__ INTEGER PRIMARY KEY)");
  sql.exec("INSERT INTO odd VALUES (1), (2)");
  const { next } = digestTables(platform, ["odd"], "", 1);
  const before = digestTables(platform, ["odd"], next, 1).value;
  sql.exec("UPDATE odd SET __proto__ = 3 WHERE __proto__ = 2");
  expect(digestTables(platform, ["odd"], next, 1).value).not.toBe(before);
});

const oddKeys = [
  ["null", "NULL, id"],
  ["repeated nulls", "id / 4, iif(id % 4 = 3, 1, NULL)"],
  ["null after a long text", `'${long}', iif(id < 5, NULL, id)`],
  ["integers that round up", "9223372036854775000 - 600 + id, 0"],
  ["negative integers", "0, -4611686018427387904 - id"],
  ["infinity", "iif(id < 4, -9e999, 9e999), id"],
  ["invalid texts", "CAST(x'80' AS TEXT) || id, 0"],
];

function valuesOfPass(digest: (from: string) => DigestPart): string {
  const parts = [digest("")];
  while (parts.at(-1)!.next !== "" && parts.length < 30) parts.push(digest(parts.at(-1)!.next));
  expect(parts.at(-1)!.next).toBe("");
  return parts.map(({ value }) => value).join();
}

test.each(oddKeys)("covers every row of a key with %s", (_, key) => {
  const sql = new NodeSql();
  sql.exec("CREATE TABLE odd (one, two, id, PRIMARY KEY (one, two))");
  sql.exec(`INSERT INTO odd SELECT ${key}, id FROM (SELECT value AS id FROM json_each('[1,2,3,4,5,6,7,8]'))`);
  sql.exec("UPDATE odd SET rowid = 4611686018427387904 - rowid");
  for (const shapes of [readShapes(sql, ["odd"]), [readExactShape(sql, "odd", "rowid")!]]) {
    for (const work of [1, 3]) {
      const seen: SqlRow[] = [];
      valuesOfPass((from) => digestShapes(sql, shapes, from, work, (_hash, _table, rows) => seen.push(...rows)));
      expect(new Set(seen.map(({ id }) => id)).size).toBe(8);
    }
  }
});

test("an exact shape covers all of 100 columns, and the last digit of a large integer", () => {
  const sql = new NodeSql();
  sql.exec(`CREATE TABLE wide (${Array.from({ length: 100 }, (_, at) => `c${at}`).join()})`);
  sql.exec("INSERT INTO wide (c0, c99) VALUES (1, 'a'), (4611686018427387904, 'a')");
  const shapes = [readExactShape(sql, "wide", "rowid")!];
  const digest = (): string => valuesOfPass((from) => digestShapes(sql, shapes, from, 1));
  for (const change of ["c0 = c0 + 1", "c99 = 'b'"]) {
    const before = digest();
    sql.exec(`UPDATE wide SET ${change} WHERE rowid = 2`);
    expect(digest()).not.toBe(before);
  }
});

test.each(["size", "detail"])("an exact shape covers the large integers of each row if the key is named %s", (key) => {
  const sql = new NodeSql();
  sql.exec(`CREATE TABLE shirts (${key} TEXT PRIMARY KEY, count) WITHOUT ROWID`);
  sql.exec("INSERT INTO shirts VALUES ('large', 4611686018427387904), ('s', 0.5)");
  const shapes = [readExactShape(sql, "shirts", undefined)!];
  const digest = (): string => valuesOfPass((from) => digestShapes(sql, shapes, from, 1));
  const before = digest();
  sql.exec("UPDATE shirts SET count = count + 1 WHERE count > 1");
  expect(digest()).not.toBe(before);
});

test("an exact shape tells a lone surrogate from the characters that JavaScript reads for it", () => {
  const digests = ["EDA0BD", "EFBFBD".repeat(3)].map((bytes) => {
    const sql = new NodeSql();
    sql.exec(`CREATE TABLE texts AS SELECT CAST(x'${bytes}' AS TEXT) AS text`);
    return digestShapes(sql, [readExactShape(sql, "texts", "rowid")!], "", 10).value;
  });
  expect(digests[0]).not.toBe(digests[1]);
});
