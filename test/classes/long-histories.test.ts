/** Tests that a new object gets from a long history of migrations what plain SQLite gets, at a cost that the history does not raise. */

import { expect, test, vi } from "vitest";
import { migrationHistory } from "../harness/migration-history.ts";
import { decodeLogRecord } from "../../src/classes/machine/log-record.ts";
import { readStatements } from "../../src/support/sql/statement.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import { Random } from "../simulation/core/random.ts";
import { seeds } from "../harness/extent.ts";
import { NodeSql } from "../harness/node-sql.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";
import { bySnapshot, exactRows } from "./copies.ts";
import { drawStatement, ordinarySchema } from "./ordinary-sql.ts";
import { drawSearchWrite, searchQueries, searchSchema } from "./search-sql.ts";

type History = readonly (readonly string[])[];

/** A statement that begins with a space may fail. */
function runAll(sql: Sql, statements: readonly string[] = []): void {
  for (const statement of statements) {
    try {
      for (const { text } of readStatements(statement)) sql.exec(text).toArray();
    } catch (error) {
      if (!statement.startsWith(" ")) throw error;
    }
  }
}

class Grown extends TestClass {
  private readonly history: History;

  constructor(history: History) {
    super();
    this.history = history;
  }

  create(): void {
    this.migrate(0);
  }

  override migrate(from: number): void {
    runAll(this.sql, this.history[from]);
    this.scope.parts.values.put([[`step ${from}`, from]]);
  }

  run(statements: readonly string[]): number {
    runAll(this.sql, statements);
    return [...this.scope.parts.values.list({})].length;
  }

  ask(query: string): unknown {
    return this.sql.exec(query).toArray();
  }
}

/** The first call shares the transaction in which the leader has made the dry run of the migration. */
function create(history: History, first: readonly string[] = []) {
  const options = { version: history.length, isEmpty: true };
  const [leader, follower] = [new ClassNode(new Grown(history), options), new ClassNode(new Grown([]), options)];
  const result = leader.apply(write("run", first), {}, [follower]);
  return { leader, follower, result, options };
}

function plainAfter(history: History): NodeSql {
  const sql = new NodeSql();
  for (const step of history) runAll(sql, step);
  return sql;
}

function definitionsOf(sql: Sql): unknown {
  const select = `SELECT name, iif(type = 'trigger', '', sql) AS text FROM sqlite_schema
    WHERE tbl_name = 'raft_trips' AND type <> 'trigger' OR tbl_name NOT GLOB 'r[ae][fp]*_*' AND name NOT GLOB 'raft_*' ORDER BY name`;
  return sql.exec(select).toArray();
}

function loggedStatements({ log: [first] }: ClassNode): readonly string[] {
  const record = decodeLogRecord(first?.command ?? new Uint8Array());
  return "changes" in record ? record.changes.map(({ statement }) => statement) : [];
}

test.each(seeds({ share: 2, all: 40 }))("each node has what plain SQLite has after a history (seed %i)", (seed) => {
  const random = new Random(seed, "histories");
  const isOdd = seed % 2 === 1;
  const draw = (): string => {
    const table = `t${random.below(2)}`;
    const ordinary = random.pick([
      `INSERT INTO ${table} (id, owner, name) VALUES ('${random.below(9)}', 'root', x'00ff')`,
      `UPDATE ${table} SET name = 1.0 WHERE rowid > ${random.below(4)}`,
      `DELETE FROM t0 WHERE id = '${random.below(9)}'`,
    ]);
    // With FAIL, SQLite keeps other rows in a table that has triggers.
    return ` ${isOdd ? drawStatement((count) => random.below(count)).replace("OR FAIL", "") : ordinary}`;
  };
  const history = migrationHistory(35 + random.below(20)).map((step, at) => [
    ...step,
    ...(isOdd && at === seed % 20 ? ordinarySchema : []),
    ...(at >= 20 ? [draw(), draw()] : []),
  ]);
  const first = [draw(), draw(), "INSERT INTO t1 (id, owner, name) VALUES ('x', 'root', '')", "DELETE FROM t0"];
  const { leader, follower, result, options } = create(history, first.slice(0, 2 + (seed % 3)));
  const plain = plainAfter([...history, first.slice(0, 2 + (seed % 3))]);
  expect(result).toEqual({ kind: "returned", value: history.length });
  const copy = bySnapshot(leader, new Grown([]), undefined, undefined, options);
  for (const { sql } of [leader, follower, copy]) expect(exactRows(sql)).toEqual(exactRows(plain));
  for (const { sql } of [leader, follower]) expect(definitionsOf(sql)).toEqual(definitionsOf(plain));
  expect(loggedStatements(leader).filter((text) => /^(?:ALTER|DROP)/.test(text))).toEqual([]);
});

test.each(seeds({ share: 1, all: 10 }))("a full-text index follows the writes of a history (seed %i)", (seed) => {
  const random = new Random(seed, "searches");
  const writes = Array.from({ length: 20 }, () => [` ${drawSearchWrite(random)}`]);
  const history = [...migrationHistory(20), searchSchema, ...writes];
  const [{ leader, follower }, plain] = [create(history), plainAfter(history)];
  for (const query of searchQueries) {
    const value = plain.exec(query).toArray();
    for (const node of [leader, follower]) expect(node.sql.exec(query).toArray()).toEqual(value);
  }
});

test("the log has the history itself if its rows are too large to take its place", () => {
  const series = "WITH s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 30000)";
  const history = [
    ...migrationHistory(20),
    [`CREATE TABLE big (a); ${series} INSERT INTO big SELECT zeroblob(300) FROM s`],
  ];
  const { follower, result } = create(history);
  expect(result).toMatchObject({ kind: "returned" });
  expect(follower.sql.exec("SELECT count(*) AS n FROM big").toArray()).toEqual([{ n: 30_000 }]);
});

test.each([
  ["CREATE TABLE odd (a CHECK (random() > 0))", "Leave out random"],
  ["ALTER TABLE t1 ADD odd CHECK (random() > 0)", "Leave out random"],
  ["ALTER TABLE t0 ADD odd AS (json(name))", "can't be computed for every row"],
  ["CREATE TABLE odd (a REFERENCES t0 (name))", "foreign key mismatch"],
  ["PRAGMA defer_foreign_keys = ON; INSERT INTO t1 (owner, name) VALUES ('none', '')", "FOREIGN KEY constraint"],
  ["CREATE TABLE odd (a REFERENCES t0 DEFERRABLE INITIALLY DEFERRED); INSERT INTO odd VALUES (1)", "FOREIGN KEY"],
])("a long history fails as a short one does: %s", (statement, message) => {
  for (const length of [1, 30]) {
    const { result } = create([...migrationHistory(length), [statement]]);
    expect(result.kind === "threw" && String(result.error)).toMatch(new RegExp(`onMigrate\\(${length}\\).*${message}`));
  }
});

test("the statements that the leader runs grow in line with the steps, and a follower's not at all", () => {
  const tables = Array.from({ length: 12 }, (_, at) => `CREATE TABLE t${at} (a, owner REFERENCES t0 (id), id UNIQUE)`);
  const [short, middle, long] = [40, 80, 120].map((length) => {
    const steps = Array.from({ length }, (_, at) => [
      `ALTER TABLE t${at % 12} ADD c${at}`,
      `UPDATE t${at % 12} SET a = 1`,
    ]);
    const options = { version: length + 1, isEmpty: true };
    const nodes = [new ClassNode(new Grown([tables, ...steps]), options), new ClassNode(new Grown([]), options)];
    const counts = nodes.map(({ sql }) => vi.spyOn(sql, "exec").mock.calls);
    nodes[0]?.apply(write("run", []), {}, nodes.slice(1));
    return counts.map((calls) => calls.filter(([text]) => !text.includes("replicated_values")).length);
  }) as [number[], number[], number[]];
  expect([middle[1], long[1]]).toEqual([short[1], short[1]]);
  expect(Number(long[0]) - Number(middle[0])).toBeLessThan(40 * 25);
});
