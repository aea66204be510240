/** Tests that all nodes get the rows that one plain SQLite would have. */

import { expect, test } from "vitest";
import { DefinedSnapshots } from "../../src/node/snapshot/defined-snapshots.ts";
import type { Sql } from "../../src/state-machine.ts";
import { Random } from "../sim/random.ts";
import { extent } from "../support/extent.ts";
import { NodeSql } from "../support/node-sql.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";
import { bySnapshot, exactRows } from "./copies.ts";
import { drawStatement, ordinarySchema } from "./ordinary-sql.ts";

/** Runs the statements, and goes on after each error. A list is a transaction that is undone. */
function perform(
  sql: Sql,
  attempt: (work: () => void) => void,
  steps: readonly (string | readonly string[])[],
): readonly string[] {
  return steps.map((step) => {
    try {
      if (typeof step === "string") sql.exec(step).toArray();
      else {
        attempt(() => {
          perform(sql, attempt, step);
          throw new Error("undo");
        });
      }
      return "done";
    } catch (error) {
      return String(error);
    }
  });
}

class Any extends TestClass {
  private readonly versions: readonly (readonly string[])[];

  constructor(...versions: readonly (readonly string[])[]) {
    super();
    this.versions = versions;
  }

  create(): void {
    this.migrate(0);
  }

  override migrate(from: number): void {
    for (const statement of this.versions[from] ?? []) this.sql.exec(statement);
  }

  run(...steps: readonly (string | readonly string[])[]): readonly string[] {
    return perform(this.sql, this.scope.attempt, steps);
  }

  select(statement: string): unknown {
    return this.sql.exec(statement).toArray();
  }
}

const failureOf = (...statements: readonly string[]): string =>
  String((new ClassNode(new Any(statements)).apply(write("run")) as { readonly error?: unknown }).error);

const seeds = Array.from({ length: extent({ share: 12, all: 300 }) }, (_, at) => at + 1);

test.each(seeds)(
  "nodes have the rows of a plain SQLite, also through snapshots and changes of leader: seed %i",
  (seed) => {
    const random = new Random(seed);
    const draw = (): string => drawStatement((count) => random.below(count));
    const plain = new NodeSql();
    for (const statement of ordinarySchema) plain.exec(statement);
    let [leader, other] = [new ClassNode(new Any(ordinarySchema)), new ClassNode(new Any(ordinarySchema))];
    const call = (others: readonly ClassNode[]): void => {
      const steps = Array.from({ length: 1 + random.below(5) }, () => (random.chance(0.1) ? [draw(), draw()] : draw()));
      const value = plain.transaction(() => perform(plain, (work) => plain.transaction(work), steps));
      expect([steps, leader.apply(write("run", ...steps), {}, others)]).toEqual([steps, { kind: "returned", value }]);
    };
    for (let round = 0; round < 2; round += 1) {
      for (let count = 0; count < 25; count += 1) call([other]);
      for (const node of [leader, other]) expect(exactRows(node.sql)).toEqual(exactRows(plain));
      let left = 10;
      const meanwhile = (): void => void ((left -= 1) > 0 && call([]));
      [leader, other] = [bySnapshot(leader, new Any(ordinarySchema), meanwhile, other), leader];
      for (const node of [leader, other]) {
        expect(exactRows(node.sql)).toEqual(exactRows(plain));
        node.sql.exec("INSERT INTO search (search, rank) VALUES ('integrity-check', 1)");
      }
    }
  },
);

test("what SQL draws or reads from the clock is stored as the caller has seen it", () => {
  const schema = [
    "CREATE TABLE t (id DEFAULT (hex(randomblob(8))) PRIMARY KEY, n, at DEFAULT (strftime('%f')))",
    "CREATE TABLE log (n)",
    "CREATE TRIGGER logs AFTER INSERT ON t BEGIN INSERT INTO log VALUES (random()); END",
    "INSERT INTO t (n) VALUES (random() % 1000000)",
  ];
  const [leader, other] = [
    new ClassNode(new Any(schema), { isEmpty: true, checksMethods: true }),
    new ClassNode(new Any(schema), { isEmpty: true }),
  ];
  const { value } = leader.apply(write("select", "INSERT INTO t (n) VALUES (random() % 1000000) RETURNING *"), {}, [
    other,
  ]) as { value: unknown };
  expect(other.sql.exec("SELECT * FROM t WHERE rowid = 2").toArray()).toEqual(value);
  expect(exactRows(other.sql)).toEqual(exactRows(leader.sql));
  expect(exactRows(other.sql)).toHaveLength(4);
});

test("a deferred foreign key fails the call that leaves it violated", () => {
  const schema = [
    "CREATE TABLE a (id INTEGER PRIMARY KEY)",
    "CREATE TABLE b (a REFERENCES a DEFERRABLE INITIALLY DEFERRED)",
  ];
  const node = new ClassNode(new Any(schema));
  expect(node.apply(write("run", "INSERT INTO b VALUES (1)", "INSERT INTO a VALUES (1)"))).toEqual({
    kind: "returned",
    value: ["done", "done"],
  });
  expect(node.apply(write("run", "DELETE FROM a"))).toMatchObject({
    error: { message: expect.stringContaining("FOREIGN KEY") as string },
  });
  expect(exactRows(node.sql)).toHaveLength(2);
});

test("a migration rebuilds a table that is larger than the log takes, and a call can change all its rows", () => {
  const first = ["CREATE TABLE t (id INTEGER PRIMARY KEY, text, at DEFAULT CURRENT_TIMESTAMP)"];
  const second = [
    "CREATE TABLE next (id INTEGER PRIMARY KEY, text, at DEFAULT CURRENT_TIMESTAMP, note)",
    "INSERT INTO next (id, text, at) SELECT id, text, at FROM t",
    "DROP TABLE t",
    "ALTER TABLE next RENAME TO t",
    "UPDATE t SET note = random() % 1000",
  ];
  const [one, two] = [new ClassNode(new Any(first)), new ClassNode(new Any(first))];
  for (let count = 0; count < 9; count += 1) {
    one.apply(write("run", "INSERT INTO t (text) VALUES (hex(zeroblob(480000)))"), {}, [two]);
  }
  const deployed = ({ sql }: ClassNode): ClassNode => new ClassNode(new Any(first, second), { version: 2, sql });
  const [leader, other] = [deployed(one), deployed(two)];
  leader.index = one.index;
  expect(leader.apply(write("run", "UPDATE t SET text = text || 'x'"), {}, [other])).toEqual({
    kind: "returned",
    value: ["done"],
  });
  expect(leader.apply(write("run", "UPDATE t SET text = text || random()"), {}, [other])).toMatchObject({
    error: { name: "RangeError" },
  });
  const rows = ({ sql }: ClassNode): unknown[] =>
    sql.exec("SELECT id, length(text) AS length, at, note FROM t").toArray();
  expect(rows(other)).toEqual(rows(leader));
  expect(rows(other)).toMatchObject(Array.from({ length: 9 }, () => ({ length: 960_001 })));
});

test("a class can drop a column while its node sends a snapshot", () => {
  const first = ["CREATE TABLE t (id INTEGER PRIMARY KEY, old)"];
  const node = new ClassNode(new Any(first, ["ALTER TABLE t DROP COLUMN old"]), {
    version: 2,
    sql: new ClassNode(new Any(first)).sql,
  });
  new DefinedSnapshots(node.sql).openCut("cut", "n2", {} as never, node.machine.tables);
  const [entries = []] = node.machine.prepare([write("run")], {
    index: 9,
    timeMs: 0,
    most: 1,
    rules: node.machine.rules,
  });
  expect(node.machine.changesTables(entries.map((command) => ({ index: 9, term: 1, timeMs: 0, command })))).toBe(true);
  expect(node.sql.exec("SELECT 1 FROM sqlite_schema WHERE name = 'raft_cut_t_before_update'").toArray()).toHaveLength(
    1,
  );
});

test("a class finds only its own tables in the schema", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (a)"]));
  expect(node.apply(write("select", "SELECT sqlite_master.name FROM sqlite_master"))).toEqual({
    kind: "returned",
    value: [{ name: "t" }],
  });
});

test.each([
  ["CREATE VIRTUAL TABLE f USING fts5(a)", "content = 'table'"],
  ["CREATE TABLE raft_log (a)", "belongs to the node"],
  ["PRAGMA case_sensitive_like = ON", "would reach one node only"],
  ["CREATE TABLE t (a UNIQUE ON CONFLICT ROLLBACK)", "would undo other calls"],
  ["CREATE TABLE t (a CHECK (a < CURRENT_TIMESTAMP))", "could fail on another node"],
  ["CREATE TABLE t AS SELECT random()", "could compute other rows"],
  ["CREATE TABLE t (a REFERENCES missing)", "can't be copied to other nodes"],
  ["CREATE TABLE t (rowid, oid, _rowid_)", "all three names"],
])("a class learns at once that it can't have %s", (statement, reason) => {
  expect(failureOf(statement)).toMatch(new RegExp(`onCreate\\(\\) failed: .*${reason}`));
});

test("beside nodes of an earlier release a class gets only tables that those can keep", () => {
  const keyed = new ClassNode(new Any(["CREATE TABLE t (id TEXT PRIMARY KEY) STRICT"]), { isEmpty: true });
  expect(keyed.apply(write("select", "SELECT wr FROM pragma_table_list('t')"), { rules: 1 })).toMatchObject({
    value: [{ wr: 1 }],
  });
  const counting = new ClassNode(new Any(["CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)"]), { isEmpty: true });
  expect(counting.apply(write("run"), { rules: 1 })).toMatchObject({
    error: { message: expect.stringContaining("deploy") as string },
  });
  expect(counting.apply(write("run"))).toMatchObject({ kind: "returned" });
});

test("a digest comes to its end in a table whose keys no number can tell apart", () => {
  const fill =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) INSERT INTO t SELECT (1 << 62) + i FROM n";
  const { machine } = new ClassNode(new Any(["CREATE TABLE t (id INTEGER PRIMARY KEY)", fill]));
  let part = machine.digest("", 20);
  for (let left = 100; left > 0 && part.next !== ""; left -= 1) part = machine.digest(part.next, 20);
  expect(part.next).toBe("");
});
