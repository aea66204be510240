/** Compares drawn statements behind the guard with a plain SQLite: it refuses what varies or can't commit, and nothing else. */

import { DatabaseSync } from "node:sqlite";
import { expect, test } from "vitest";
import { MachineGuard } from "../../../src/machines/guard/machine-guard.ts";
import { MachineStart } from "../../../src/machines/snapshot/machine-start.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { Random } from "../../simulation/core/random.ts";
import { NodeSql } from "../../harness/node-sql.ts";

type Step = readonly [text: string, ...values: string[]];

const run = (sql: Sql, steps: readonly Step[]): unknown[] => steps.map((step) => sql.exec(...step).toArray());
const stepsOf = (texts: readonly string[]): Step[] => texts.map((text) => [text]);
const saying = (text: string): unknown => expect.stringContaining(text);
const seeds = (count: number): Random[] => Array.from({ length: count }, (_, seed) => new Random(seed));

function outcomeOf(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return `threw ${String(error)}`;
  }
}

/** Starts a state machine behind the guard. Returns a function that applies steps as one command. */
function start(sql: NodeSql, first: readonly Step[]): (steps: readonly Step[]) => unknown {
  const transaction = sql.transaction.bind(sql);
  const storage = { sql, transactionSync: transaction } as unknown as DurableObjectStorage;
  const guard = new MachineGuard(storage, () => {});
  let [steps, results]: [readonly Step[], unknown] = [[], null];
  const create = (own: Sql): StateMachine => {
    run(own, first);
    const apply = (): Uint8Array[] => {
      results = run(own, steps);
      return [new Uint8Array(0)];
    };
    return { apply, query: (bytes) => bytes };
  };
  const machine = new MachineStart({ sql, machineSql: guard.over(sql), transaction }, null).run((own, world) =>
    guard.create(own, create, world),
  );
  return (given) => {
    steps = given;
    return transaction(() => {
      machine.apply([{ index: 1, term: 1, timeMs: 0, command: new Uint8Array(0) }]);
      return results;
    });
  };
}

const dated = stepsOf([
  "CREATE TABLE t (k, at, note)",
  "CREATE TABLE time (a, b)",
  "INSERT INTO t VALUES (1, '2020-02-03', 'now'), (2, '2021-04-05 06:07', '2022-01-01')",
]);
const indexed = stepsOf(["CREATE TABLE u (at, note)", "CREATE UNIQUE INDEX days ON u (date(at))"]);

/** `D` stands for a date, and `V` for any value. */
const reads = [
  "SELECT D, V FROM t",
  "SELECT DISTINCT D day, V 'v', D || 'x', V  IS  NULL FROM t ORDER BY 1, 2",
  "SELECT * FROM (SELECT D, k + /* one */ 1, V AS v FROM t)",
  "SELECT CASE WHEN k THEN D END, D COLLATE nocase, D IS NOT DISTINCT FROM V, (SELECT D) FROM t",
  "SELECT count(*), max(D) FROM t WHERE note != V GROUP BY D",
  "WITH time (a, b) AS (SELECT D, V FROM t) SELECT CAST(a AS DATETIME(6)) AS a, b FROM time",
  "SELECT D FROM t UNION SELECT V FROM t ORDER BY 1",
  "SELECT D start, D end, D / 60. m, D*.5, D -- the day\n, V FROM t",
  "SELECT date(min(at)) start, date(max(at)) end, V, D FROM t",
];
const writes = [
  "INSERT INTO time (a, b) SELECT D, V FROM t",
  "UPDATE t SET at = D, note = V WHERE k = 2 RETURNING D, k",
  "DELETE FROM t WHERE ifnull(D, '') < V",
  "INSERT INTO t VALUES (3, date(?), ?)",
  "INSERT INTO t VALUES (?3, date(?1), ?2)",
  `INSERT INTO time VALUES ${"(date('2020-01-02'), 0), ".repeat(700)}(date(?), V)`,
];
const upsert = "INSERT INTO u VALUES (date(?), ?) ON CONFLICT (date(at)) DO UPDATE SET note = ?";

const timeForms = [
  "?",
  "?",
  "at",
  "ifnull(?, at)",
  "'2020-01-01'",
  "date(?)",
  "datetime(at, 'subsec')",
  "iif(note = ?, at, NULL)",
];

/** No stored 'now' reaches a date function, because that is left to the comparison of the replicas. */
function drawDated(random: Random, forms: readonly string[]): Step {
  const time = (): string => random.pick(timeForms);
  const date = (): string =>
    random.pick([`date(${time()})`, `unixepoch( ${time()}, '+1 day')`, `strftime('%Y', ${time()})`]);
  const text = random
    .pick(forms)
    .replaceAll(/\b[DV]\b/g, (mark) => (mark === "D" ? date() : random.pick(["?", "'now'"])));
  const value = (): string => random.pick(["now", "NOW", "subsec", "subsecs", "nowhere", "2019-12-31", "2030-06-07"]);
  return [text, ...Array.from(text.matchAll(/\?/g), value)];
}

/** Whether SQLite passes a value that means the present to a date function. */
function readsClock(schema: readonly Step[], [text, ...values]: Step): boolean {
  using database = new DatabaseSync(":memory:");
  using real = new DatabaseSync(":memory:");
  const times: string[] = [];
  for (const name of ["date", "unixepoch", "strftime"]) {
    database.function(name, { varargs: true, deterministic: true }, (...args) => {
      times.push(String(args[name === "strftime" ? 1 : 0]));
      return real.prepare(`SELECT ${name}(${args.map(() => "?").join()}) AS v`).get(...args)?.["v"] ?? null;
    });
  }
  for (const [definition] of schema) database.exec(definition);
  database.prepare(text).all(...values);
  return times.some((time) => /^(?:now|subsec)$/i.test(time));
}

const rowsOf = (sql: Sql): unknown =>
  ["t", "time", "u", "copy"].map((table) => outcomeOf(() => run(sql, [[`SELECT * FROM ${table}`]])));

test("a command is refused exactly if a date function reads the clock, and otherwise has SQLite's rows and names", () => {
  const refusals = seeds(250).filter((random) => {
    const hasIndex = random.chance(0.3);
    const schema = hasIndex ? [...dated, ...indexed] : dated;
    const forms = [...reads, ...writes, "CREATE TABLE copy AS SELECT D, V FROM t", ...(hasIndex ? [upsert] : [])];
    const step = drawDated(random, forms);
    const [plain, guarded] = [new NodeSql(), new NodeSql()];
    run(plain, schema);
    const apply = start(guarded, schema);
    const [outcome, varies] = [outcomeOf(() => apply([step])), readsClock(schema, step)];
    const expected = varies ? [saying("the clock differs"), rowsOf(plain)] : [run(plain, [step]), rowsOf(plain)];
    expect([step, outcome, rowsOf(guarded)]).toEqual([step, ...expected]);
    return varies;
  });
  expect(refusals.length).toBeGreaterThan(50);
  expect(refusals.length).toBeLessThan(200);
});

test("a start is refused exactly if a date function reads the clock for a write that changes rows", () => {
  const refusals = seeds(100).filter((random) => {
    const step = drawDated(random, [...writes, upsert]);
    const schema = [...dated, ...indexed];
    const [plain, guarded] = [new NodeSql(), new NodeSql()];
    run(plain, schema);
    const varies = plain.exec(...step).rowsWritten > 0 && readsClock(schema, step);
    const outcome = outcomeOf(() => {
      start(guarded, [...schema, step]);
      return rowsOf(guarded);
    });
    expect([step, outcome]).toEqual([step, varies ? saying("stores a value of the clock") : rowsOf(plain)]);
    return varies;
  });
  expect(refusals.length).toBeGreaterThan(15);
  expect(refusals.length).toBeLessThan(85);
});

test("`last_insert_rowid()` is taken after the same command has added a row, and never shows a node's past", () => {
  const schema = stepsOf([
    "CREATE TABLE plain (id INTEGER PRIMARY KEY, v UNIQUE)",
    "CREATE TABLE keyed (v PRIMARY KEY ON CONFLICT REPLACE) WITHOUT ROWID",
    "CREATE TABLE lenient (v UNIQUE ON CONFLICT IGNORE)",
    "CREATE VIEW seen AS SELECT v FROM plain",
    "CREATE TRIGGER hides INSTEAD OF INSERT ON seen BEGIN SELECT 1; END",
    "CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)",
    "CREATE TRIGGER counts BEFORE INSERT ON counted BEGIN INSERT INTO plain (v) VALUES (NULL); END",
    "INSERT INTO counted (v) VALUES (0)",
    "INSERT INTO plain (v) VALUES (0)",
    "INSERT INTO lenient VALUES (0)",
  ]);
  const certain = [
    "INSERT INTO plain DEFAULT VALUES",
    "REPLACE INTO main.plain (v) VALUES ((SELECT 0))",
    "INSERT OR IGNORE INTO plain (v) VALUES (NULL), (0)",
    "INSERT INTO counted (v) VALUES (NULL) ON CONFLICT DO NOTHING",
    "INSERT INTO plain (v) SELECT NULL FROM lenient",
    "INSERT INTO lenient VALUES (NULL)",
  ];
  const others = [
    "INSERT OR IGNORE INTO plain (v) VALUES (0)",
    "INSERT INTO plain (v) VALUES (0) ON CONFLICT DO UPDATE SET v = 0",
    "INSERT INTO plain (v) SELECT 1 WHERE 0",
    "INSERT OR IGNORE INTO counted (v) VALUES (0)",
    "INSERT OR IGNORE INTO plain (v) VALUES (0) RETURNING id",
    "CREATE TABLE IF NOT EXISTS later (v)",
    "UPDATE plain SET v = v",
    ...["keyed", "lenient", "seen"].map((table) => `INSERT INTO ${table} VALUES (0)`),
  ];
  for (const random of seeds(120)) {
    const texts = Array.from({ length: random.below(4) }, () => random.pick([...certain, ...others]));
    const [one, other] = [77, 88].map((past) => {
      const sql = new NodeSql();
      const apply = start(sql, schema);
      apply(stepsOf(certain));
      run(sql, stepsOf(["CREATE TABLE past (v)", `INSERT INTO past (rowid) VALUES (${past})`]));
      return outcomeOf(() => apply(stepsOf([...texts, "SELECT last_insert_rowid()"])));
    });
    expect([texts, one, Array.isArray(one)]).toEqual([texts, other, texts.some((text) => certain.includes(text))]);
  }
});

test("a command fails before the commit exactly if a plain SQLite could not commit it", () => {
  const schema = stepsOf([
    "CREATE TABLE roots (id INTEGER PRIMARY KEY)",
    "CREATE TABLE parents (id INTEGER PRIMARY KEY, root REFERENCES roots ON DELETE CASCADE)",
    "CREATE TABLE Children (id REFERENCES parents DEFERRABLE INITIALLY DEFERRED)",
    "CREATE TABLE inbox (id)",
    "CREATE TRIGGER files AFTER INSERT ON inbox BEGIN INSERT INTO children VALUES (new.id); END",
    "INSERT INTO roots VALUES (0), (1)",
    "INSERT INTO parents VALUES (0, 0), (1, 1)",
    "INSERT INTO children VALUES (0)",
  ]);
  const forms = [
    ...["roots", "children", "inbox"].map((table) => `INSERT OR IGNORE INTO ${table} VALUES (N)`),
    ...["roots", "parents", "children"].map((table) => `DELETE FROM ${table} WHERE id = N`),
    "INSERT OR IGNORE INTO parents VALUES (N, N)",
    "UPDATE children SET id = N RETURNING id",
    "PRAGMA defer_foreign_keys = ON",
  ];
  const failures = seeds(120).filter((random) => {
    const draw = (): string => random.pick(forms).replaceAll(/\bN\b/g, () => String(random.below(3)));
    const [plain, guarded] = [new NodeSql(), new NodeSql()];
    run(plain, schema);
    const apply = start(guarded, schema);
    return [0, 1, 2].some(() => {
      const steps = stepsOf(Array.from({ length: 1 + random.below(4) }, draw));
      const expected = outcomeOf(() => plain.transaction(() => run(plain, steps)));
      // The outer transaction stands for the turn, so only the guard can notice a deferred violation.
      const outcome = guarded.transaction(() => outcomeOf(() => apply(steps)));
      expect([steps, outcome]).toEqual([steps, Array.isArray(expected) ? expected : saying("FOREIGN KEY")]);
      return !Array.isArray(expected);
    });
  });
  expect(failures.length).toBeGreaterThan(24);
  expect(failures.length).toBeLessThan(108);
});

test("a start that defers its foreign keys fails if it leaves an orphan, unless it has switched them off", () => {
  const tables = "CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (id REFERENCES p)";
  const starting = (pragma: string) => () =>
    start(new NodeSql(), stepsOf([tables, pragma, "INSERT INTO c VALUES (1)"]));
  expect(starting("PRAGMA defer_foreign_keys = ON")).toThrow("FOREIGN KEY");
  expect(starting("PRAGMA foreign_keys = OFF")).not.toThrow();
});
