/** Tests that a pass of digests ends however its tables grow, and has then covered the rows that it began with. */

import { expect, test } from "vitest";
import { digestShapes, readAllShapes } from "../../../src/support/sql/digest-tables.ts";
import { Random } from "../../simulation/core/random.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const padded = (count: number): string => String(count).padStart(7, "0");
type Key = (count: number, random: Random) => string;

/** The key of the nth row. Each kind grows at a few places, most of which have other rows behind them. */
const ordered: Record<string, Key> = {
  numbers: (count) => `${count}, 0`,
  "falling numbers": (count) => `${-count}, 0`,
  "numbers below a large one": (count) => `${count === 3 ? 1e12 : count}, 0`,
  "large numbers": (count) => `4611686018427387904 + ${count}, 0`,
  tenants: (count, random) => `'${random.pick(["ada", "bob"])}', ${count}`,
  "texts before others": (count) => `'${count < 30 && count % 2 === 0 ? "user" : "msg"}:${padded(count)}', 0`,
  "texts between others": (count) => `'room/${count < 30 ? count % 5 : 2}/é😀${padded(count)}', 0`,
  "bytes before others": (count) => `CAST('${count < 10 ? "b" : "a"}${padded(count)}' AS BLOB), 0`,
  "long texts": (count) => `'${"x".repeat(200)}${padded(count)}', 0`,
};
/** These grow everywhere, so that no order tells new rows from old ones. */
const scattered: Record<string, Key> = {
  "random texts": (count, random) => `'${random.below(2 ** 30).toString(16)}', ${count}`,
  "many tenants": (count, random) => `${random.below(40)}, ${count}`,
  nulls: () => "NULL, NULL",
};

/** Returns the rows that a pass has missed, while `lines` gets 12 times the rows that the pass reads. */
function missedRows(key: Key, seed: number): readonly string[] {
  const [sql, random] = [new NodeSql(), new Random(seed)];
  const [work, size] = [1 + random.below(6), 30 + random.below(30)];
  for (const table of ["first", "lines", "totals"]) {
    sql.exec(`CREATE TABLE ${table} (one, two, id, PRIMARY KEY (one, two))`);
  }
  let count = 0;
  const add = (table: string, rows: number): void => {
    const values = Array.from({ length: rows }, () => `(${key((count += 1), random)}, ${count})`);
    sql.exec(`INSERT INTO ${table} VALUES ${values.join()}`);
  };
  add("lines", size);
  add("first", 3);
  add("totals", 3);
  const missed = new Map(
    ["first", "lines", "totals"].flatMap((table) =>
      Array.from(sql.exec(`SELECT id FROM ${table}`), ({ id }) => [id, table] as const),
    ),
  );
  const shapes = readAllShapes(sql, ["first", "lines", "totals"]);
  for (let [from, parts] = ["", 0]; from !== "" || parts === 0; parts += 1) {
    expect(parts * work).toBeLessThan(60 * size);
    const part = digestShapes(sql, shapes, from, work, (_hash, _table, rows) => {
      for (const { id } of rows) missed.delete(id);
    });
    // 0.10.0 reads only the first three items of a position, and must get the same digest.
    const known = from === "" ? "" : JSON.stringify((JSON.parse(from) as unknown[]).slice(0, 3));
    expect(digestShapes(sql, shapes, known, work)).toMatchObject({ value: part.value, version: part.version });
    expect(part.next.length).toBeLessThan(600);
    from = part.next;
    add("lines", 12 * work);
  }
  return [...missed.values()];
}

test.each(Object.entries(ordered))("a pass ends and covers all old rows while a table grows by %s", (_, key) => {
  for (const seed of [1, 2, 3]) expect(missedRows(key, seed)).toEqual([]);
});

test.each(Object.entries(scattered))("a pass ends and covers the other tables while one grows by %s", (_, key) => {
  expect(missedRows(key, 4).filter((table) => table !== "lines")).toEqual([]);
});

test.each(Object.entries({ ...ordered, ...scattered }))("a pass covers each row of a resting table of %s", (_, key) => {
  const [sql, random, seen] = [new NodeSql(), new Random(5), [] as unknown[]];
  sql.exec("CREATE TABLE lines (one COLLATE NOCASE, two, id, PRIMARY KEY (one, two))");
  for (let id = 0; id < 150; id += 1) sql.exec(`INSERT INTO lines VALUES (${key(id, random)}, ${id})`);
  const shapes = readAllShapes(sql, ["lines"]);
  let from = "";
  do from = digestShapes(sql, shapes, from, 4, (_hash, _table, rows) => seen.push(...rows.map(({ id }) => id))).next;
  while (from !== "");
  expect(new Set(seen).size).toBe(150);
});
