/** Tests that a user's state machine behaves the same on a node that sends a snapshot, one that has received it, and any other. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { MachineSnapshots } from "../../../src/machines/snapshot/machine-snapshots.ts";
import type { SqlSnapshots } from "../../../src/node/snapshot/sql-snapshots.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import { isVirtual } from "../../../src/support/sql/definitions.ts";
import { keptResultsTable } from "../../../src/support/sql/reserved-names.ts";
import { readSchema } from "../../../src/support/sql/table-shape.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { extent } from "../../harness/extent.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const snapshot = { index: 7, term: 2, timeMs: 1000, configuration: simpleConfiguration(["n1", "n2"]) };
const plain = "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, v UNIQUE)";

function start(statements: readonly string[], database = new NodeSql()) {
  const aborts: string[] = [];
  const store = new MachineSnapshots(
    database,
    (work) => database.transaction(work),
    (reason) => aborts.push(reason),
  );
  let sql: Sql = database;
  const schema = (): string => JSON.stringify(readSchema(database));
  const before = schema();
  const create = (given: Sql): StateMachine => {
    sql = given;
    // The statements are a migration, which is due until the schema has changed.
    if (schema() === before) for (const statement of statements) sql.exec(statement);
    return { apply: () => [], query: () => new Uint8Array() };
  };
  store.createMachine(create);
  /** Returns all that a state machine can see of a statement. */
  const run = (statement: string) => {
    try {
      const cursor = sql.exec(statement);
      // What a virtual table writes depends on the form of its index.
      const rowsWritten = readSchema(database).some(isVirtual) ? null : cursor.rowsWritten;
      return { rows: cursor.toArray(), rowsWritten };
    } catch (error) {
      return String(error);
    }
  };
  /** Runs a statement in a command that fails afterwards. */
  const undo = (statement: string): void => {
    const fail = (): never => {
      run(statement);
      throw new Error("undone");
    };
    expect(() => database.transaction(fail)).toThrow("undone");
    store.undone();
  };
  return { database, store, run, undo, aborts };
}

type Node = ReturnType<typeof start>;

/** Sends the open cut, a row or two in each page. */
function transfer(from: Pick<SqlSnapshots, "readCut" | "advanceCut">, to: Node, between = () => {}): void {
  to.store.beginStaging("cut", snapshot);
  for (let page = from.readCut(20); ; page = from.readCut(20)) {
    to.store.stage(page, 0);
    if (page.done) break;
    from.advanceCut(0);
    between();
  }
  to.store.installStaging();
}

function copy(from: Node, to: Node): void {
  from.store.openCut("cut", "n2", snapshot);
  transfer(from.store, to);
  from.store.closeCut();
}

const schemas: Readonly<Record<string, { statements: string[]; reads?: string[] }>> = {
  "plain tables": { statements: [plain] },
  AUTOINCREMENT: { statements: ["CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)"] },
  "a name in another case": {
    statements: ["CREATE TABLE T (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)"],
  },
  "rows that refer to themselves": {
    statements: [
      "CREATE TABLE t (id INTEGER PRIMARY KEY, v REFERENCES t ON UPDATE CASCADE)",
      "INSERT INTO t VALUES (1, 1)",
    ],
  },
  "foreign keys, a trigger and a view": {
    statements: [
      plain,
      "CREATE TABLE child (id INTEGER PRIMARY KEY, parent REFERENCES t (id) ON DELETE CASCADE)",
      "CREATE TRIGGER adds AFTER INSERT ON t BEGIN INSERT INTO child (parent) VALUES (NEW.id); END",
      "CREATE VIEW joined AS SELECT child.id, v FROM child JOIN t ON t.id = parent",
    ],
    reads: ["SELECT * FROM joined ORDER BY id"],
  },
  "virtual tables that store rows": {
    statements: [
      plain,
      "CREATE VIRTUAL TABLE notes USING fts5(body, tag UNINDEXED)",
      "INSERT INTO notes (notes, rank) VALUES ('rank', 'bm25(7)')",
      "CREATE VIRTUAL TABLE words USING fts5vocab(notes, row)",
      "CREATE VIRTUAL TABLE zones USING rtree(id, west, east, +label)",
      `CREATE TRIGGER adds AFTER INSERT ON t BEGIN INSERT INTO notes VALUES ('word ' || NEW.v, x'00');
        REPLACE INTO zones VALUES (NEW.id, NEW.v / 7.0, 1e9, NEW.v); END`,
      "CREATE TRIGGER drops AFTER DELETE ON t BEGIN DELETE FROM notes WHERE rowid = OLD.id; END",
    ],
    reads: ["SELECT rowid, *, rank FROM notes('word')", "SELECT * FROM words", "SELECT * FROM zones ORDER BY id"],
  },
};

const value = fc.nat({ max: 9 });
const statement = fc.oneof(
  value.map((v) => `INSERT OR IGNORE INTO t (v) VALUES (${v}) RETURNING id`),
  value.map((v) => `INSERT OR REPLACE INTO t (v) VALUES (${v})`),
  value.map((v) => `INSERT INTO t (v) VALUES (${v})`),
  fc.tuple(value, value).map(([v, id]) => `UPDATE OR IGNORE t SET v = ${v} WHERE id = ${id}`),
  fc.tuple(value, value).map(([to, id]) => `UPDATE OR IGNORE t SET id = ${to} WHERE id <= ${id} AND id = v`),
  value.map((id) => `DELETE FROM t WHERE id > ${id}`),
);
const statements = fc.array(statement, { maxLength: 20, size: "max" });

const definition = fc.constantFrom(
  plain,
  "CREATE TABLE IF NOT EXISTS u AS SELECT * FROM t",
  "CREATE TABLE child (parent REFERENCES t ON DELETE CASCADE)",
  "CREATE TABLE misfit (parent REFERENCES t (w))",
  "INSERT INTO child SELECT nullif(id, 1) FROM t",
  "CREATE UNIQUE INDEX IF NOT EXISTS ring ON t (v % 3)",
  "CREATE INDEX IF NOT EXISTS main.by_v ON t (v)",
  "CREATE TRIGGER IF NOT EXISTS skips BEFORE DELETE ON t BEGIN SELECT RAISE(IGNORE); END",
  "CREATE VIEW IF NOT EXISTS seen AS SELECT 1",
  "CREATE VIRTUAL TABLE IF NOT EXISTS notes USING fts5(v)",
  "INSERT INTO notes SELECT v FROM t ORDER BY id",
  "ALTER TABLE t ADD COLUMN w DEFAULT 5",
  'ALTER TABLE "T" RENAME TO u',
  "ALTER TABLE notes RENAME TO u",
  ...["INDEX ring", "TRIGGER skips", "TABLE IF EXISTS main.t", "TABLE u", "TABLE notes"].map((what) => `DROP ${what}`),
);

/** The names in the schema, each table with its rows. */
function contentOf({ database }: Node): unknown {
  const entries = readSchema(database).filter(({ name }) => !/_(?:data|idx|docsize|config)$/.test(name));
  const rowsOf = (name: string) => database.exec(`SELECT rowid AS number, * FROM "${name}" ORDER BY 1`).toArray();
  return Object.fromEntries(entries.map(({ type, name }) => [name, type === "table" ? rowsOf(name) : type]));
}

describe("a snapshot of a user's state machine", () => {
  test.each(Object.entries(schemas))("changes no result with %s", async (_, { statements: schema, reads = [] }) => {
    await fc.assert(
      fc.property(statements, statements, (before, after) => {
        const [sender, receiver, other] = [start(schema), start(schema), start(schema)];
        for (const text of before) for (const node of [sender, other]) node.run(text);
        const later = [...after, "SELECT * FROM t ORDER BY id", ...reads];
        const results: unknown[] = [];
        const step = (): void => void results.push(...later.slice(results.length, results.length + 3).map(sender.run));
        sender.store.openCut("cut", "n2", snapshot);
        step();
        transfer(sender.store, receiver, step);
        while (results.length < later.length) step();
        const expected = later.map(other.run);
        expect(results).toEqual(expected);
        expect(later.map(receiver.run)).toEqual(expected);
      }),
      { numRuns: extent({ share: 10, all: 300 }), examples: [[[], ["UPDATE t SET id = 7 WHERE id = 1"]]] },
    );
  });

  test("has the state of its beginning or is given up, whatever commands define, also if they are undone", async () => {
    const step = fc.record({ text: fc.oneof(statement, definition), isUndone: fc.boolean() });
    const steps = fc.array(step, { maxLength: 12, size: "max" });
    await fc.assert(
      fc.property(steps, steps, (before, after) => {
        const [sender, receiver, other] = [start([plain]), start([plain, "CREATE TABLE own (a)"]), start([plain])];
        for (const { text } of before) for (const node of [sender, other]) node.run(text);
        const state = contentOf(sender);
        sender.store.openCut("cut", "n2", snapshot);
        for (const { text, isUndone } of after) {
          const result = isUndone ? sender.undo(text) : sender.run(text);
          expect(sender.aborts).toEqual([]);
          expect(result).toEqual(isUndone ? undefined : other.run(text));
        }
        const { isCutSpoiled } = sender.store;
        if (!isCutSpoiled) transfer(sender.store, receiver);
        expect(contentOf(receiver)).toEqual(isCutSpoiled ? { t: [], own: [] } : state);
        copy(sender, receiver);
        for (const node of [sender, receiver]) expect(contentOf(node)).toEqual(contentOf(other));
      }),
      { numRuns: extent({ share: 100, all: 3000 }), seed: 1 },
    );
  });

  test.each(["CREATE TABLE notes (v)", "CREATE VIRTUAL TABLE notes USING fts5(v)"])(
    "erases no row that 0.9.0 has left on one node, through whichever nodes it passes (%s)",
    async (notes) => {
      const inherit = (...texts: string[]): Node => {
        const database = new NodeSql();
        for (const text of [notes, ...texts]) database.exec(text);
        return start([], database);
      };
      const hasRow = ({ database }: Node): boolean => database.exec("SELECT v FROM notes").toArray().length > 0;
      const route = fc.shuffledSubarray([0, 1, 2], { minLength: 2, maxLength: 2 });
      await fc.assert(
        fc.property(fc.array(route, { minLength: 2, maxLength: 6 }), (routes) => {
          // A table that has arrived in a snapshot has its name in quotes.
          const partial = [1, 2].map(() => inherit(`CREATE TABLE "${keptResultsTable}" (v)`));
          const nodes = [inherit(`CREATE TABLE ${keptResultsTable} (v)`, "INSERT INTO notes VALUES ('x')"), ...partial];
          for (const [from, to] of routes) {
            const [sender, receiver] = [nodes[from!]!, nodes[to!]!];
            const isExpected = hasRow(sender) || hasRow(receiver);
            copy(sender, receiver);
            expect(hasRow(receiver)).toBe(isExpected);
          }
        }),
        { numRuns: extent({ share: 40, all: 500 }), seed: 1 },
      );
    },
  );

  test.each([
    ["(v)", "('x'), ('x'), ('y')", "('x')", ["x", "y"]],
    ["(k TEXT COLLATE NOCASE PRIMARY KEY, v) WITHOUT ROWID", "('a', 1), ('b', 2)", "('A', 1), ('b', 2)", [1]],
    ["(k INTEGER PRIMARY KEY REFERENCES notes, v ANY)", "(1, NULL), (2, 'x')", "(1, NULL), (2, 'y')", ["x"]],
    ["(v ANY) STRICT", "('1'), (2)", "(1), (2)", ["1"]],
    ["(v)", "('x')", "('x'), ('y')", null],
  ])("sets only the rows aside that a partial sender lacks: %s", (shape, own, sent, saved) => {
    const [receiver, sender] = [own, sent].map((rows) => {
      const database = new NodeSql();
      database.exec(`CREATE TABLE "notes" ${shape}`);
      database.exec(`INSERT INTO notes VALUES ${rows}`);
      return start([], database);
    }) as [Node, Node];
    copy(sender, receiver);
    // The rows that have arrived are not the node's own.
    sender.run("DELETE FROM notes");
    copy(sender, receiver);
    const { setAside = [] } = receiver.store.comparison.inheritance() ?? {};
    const valuesIn = (table: string) => Array.from(receiver.database.exec(`SELECT v FROM ${table}`), ({ v }) => v);
    expect(setAside.map(valuesIn)).toEqual(saved === null ? [] : [saved]);
  });

  test("is given up for a new unique index, by which a later row can replace others unseen", () => {
    const sender = start([plain, "INSERT INTO t VALUES (1, 1)"]);
    sender.store.openCut("cut", "n2", snapshot);
    sender.run("CREATE UNIQUE INDEX ring ON t (v % 2)");
    expect(sender.store.isCutSpoiled).toBe(true);
  });

  test("outlasts definitions that change nothing of its state", () => {
    const index = "CREATE UNIQUE INDEX IF NOT EXISTS single ON t (v)";
    const sender = start([plain, index, "INSERT INTO t VALUES (1, 1)"]);
    sender.store.openCut("cut", "n2", snapshot);
    for (const text of [plain, index, "CREATE TABLE scratch (a)", "DROP TABLE scratch", "DROP TABLE IF EXISTS gone"]) {
      expect(sender.run(text)).toMatchObject({ rows: [] });
    }
    expect(sender.store.isCutSpoiled).toBe(false);
  });

  test.each([
    ["a unique index", ["CREATE UNIQUE INDEX only ON t (v % 2)"], "INSERT INTO t (v) VALUES (3)"],
    ["a column", ["ALTER TABLE t ADD COLUMN w DEFAULT 5"], "SELECT * FROM t"],
    ["a table", ["CREATE TABLE u (w)", "INSERT INTO u VALUES (1)"], "SELECT * FROM u"],
    ["the end of all tables", ["DROP TABLE t"], "CREATE TABLE t (w)"],
  ])("brings %s that commands have made", (_, changes, probe) => {
    const [sender, receiver] = [start([plain]), start([plain])];
    for (const text of ["INSERT INTO t (v) VALUES (1)", ...changes]) sender.run(text);
    copy(sender, receiver);
    expect(receiver.run(probe)).toEqual(sender.run(probe));
  });

  test("builds a full-text index anew", () => {
    const search = "CREATE VIRTUAL TABLE search USING fts5(v, content = 't', content_rowid = 'id')";
    const begin = () => start([plain, search]);
    const [sender, receiver] = [begin(), begin()];
    sender.run("INSERT INTO t (v) VALUES ('some words')");
    sender.run("INSERT INTO search (search) VALUES ('rebuild')");
    copy(sender, receiver);
    expect(receiver.run("SELECT v FROM search('words')")).toMatchObject({ rows: [{ v: "some words" }] });
  });

  test.each([
    ["a view", ["CREATE VIEW more AS SELECT * FROM t"]],
    ["a reference from another table", ["CREATE TABLE more (id REFERENCES t)", "INSERT INTO more VALUES (1)"]],
    ["a full-text index", ["CREATE VIRTUAL TABLE more USING fts5(v, content = 't')"]],
  ])("is installed at a node that alone has %s", (_, additions) => {
    const sender = start([plain, "INSERT INTO t VALUES (1, 'new')"]);
    const receiver = start([plain, "INSERT INTO t VALUES (1, 'old')", ...additions]);
    copy(sender, receiver);
    expect(contentOf(receiver)).toEqual(contentOf(sender));
  });

  test("keeps the order in which foreign keys act", () => {
    const schema = [
      plain,
      "CREATE TABLE notes (t REFERENCES t ON DELETE RESTRICT, o REFERENCES orders ON DELETE CASCADE)",
      "CREATE TABLE orders (id INTEGER PRIMARY KEY, t REFERENCES t ON DELETE CASCADE)",
    ];
    const tables = ["t", "orders", "notes"];
    const [sender, receiver] = [start(schema), start(schema)];
    for (const table of tables) sender.run(`INSERT INTO ${table} VALUES (1, 1)`);
    copy(sender, receiver);
    expect(receiver.run("DELETE FROM t")).toEqual(sender.run("DELETE FROM t"));
  });

  test("is given up if a cascade fails only because of it", () => {
    const begin = () => {
      const node = start(["CREATE TABLE t (id INTEGER PRIMARY KEY, parent REFERENCES t ON DELETE CASCADE)"]);
      for (let id = 1; id <= 10; id += 1) node.run(`INSERT INTO t VALUES (${id}, nullif(${id - 1}, 0))`);
      return node;
    };
    const [sender, other] = [begin(), begin()];
    sender.store.openCut("cut", "n2", snapshot);
    expect(other.run("DELETE FROM t WHERE id = 1")).toMatchObject({ rows: [] });
    sender.run("INSERT INTO t VALUES (1, NULL)");
    sender.undo("DELETE FROM t WHERE id = 1");
    expect(sender.store.isCutSpoiled).toBe(false);
    expect(sender.run("DELETE FROM t WHERE id = 1")).toMatchObject({ rows: [] });
    expect([contentOf(sender), sender.store.isCutSpoiled, sender.aborts]).toMatchObject([{ t: [] }, true, []]);
  });

  test("changes no error of a write, and no rows that it leaves, and outlasts the commands that fail", async () => {
    const table = (rest: string): string => `CREATE TABLE t (id INTEGER PRIMARY KEY, v${rest})`;
    const ordinary = [[table(" NOT NULL")], [table(" NOT NULL"), "CREATE UNIQUE INDEX mail ON t (lower(v))"]];
    const schema = fc.constantFrom(
      ...ordinary,
      [table("")],
      [table(" CHECK (json_valid(v))"), "CREATE UNIQUE INDEX mail ON t (v ->> 'mail')"],
      [table(", mail AS (v ->> 'mail') UNIQUE")],
    );
    const json = fc.constantFrom("'{}'", `'{"mail":1}'`, "'{'");
    const row = fc.tuple(fc.oneof(value, fc.constant("'x'")), json).map((values) => `(${values.join()})`);
    const verb = fc.constantFrom("INSERT", "INSERT OR FAIL", "INSERT OR IGNORE", "INSERT OR REPLACE");
    const write = fc.oneof(
      fc.tuple(verb, fc.array(row, { minLength: 1, maxLength: 3 })).map(([a, b]) => `${a} INTO t VALUES ${b.join()}`),
      fc.tuple(verb, json).map(([a, b]) => `${a} INTO t SELECT t.id + 10, value FROM t, json_each(${b})`),
      fc.constantFrom("UPDATE t SET v = json_set(v, '$.n', id)", "UPDATE t SET id = v", "INSERT INTO t VALUES (1)"),
    );
    const steps = fc.array(fc.record({ text: write, isUndone: fc.boolean() }), { maxLength: 8, size: "max" });
    await fc.assert(
      fc.property(schema, steps, (definitions, later) => {
        const first = [...definitions, "INSERT INTO t VALUES (1, '[]')"];
        const [sender, receiver, other] = [start(first), start(first), start(first)];
        const state = contentOf(sender);
        sender.store.openCut("cut", "n2", snapshot);
        for (const { text, isUndone } of later) {
          const wasSpoiled = sender.store.isCutSpoiled;
          expect(isUndone ? sender.undo(text) : sender.run(text)).toEqual(isUndone ? undefined : other.run(text));
          const isUsual = ordinary.includes(definitions) && !/FAIL|IGNORE/.test(text);
          expect(sender.store.isCutSpoiled && !wasSpoiled && (isUndone || isUsual)).toBe(false);
          expect(sender.run("SELECT * FROM t")).toEqual(other.run("SELECT * FROM t"));
        }
        expect(sender.aborts).toEqual([]);
        if (!sender.store.isCutSpoiled) transfer(sender.store, receiver);
        expect(contentOf(receiver)).toEqual(state);
      }),
      { numRuns: extent({ share: 150, all: 3000 }), seed: 1 },
    );
  });

  test("adds nothing to the count of a text with several statements, and lets any read fail", () => {
    const sender = start([plain, "INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)"]);
    sender.store.openCut("cut", "n2", snapshot);
    // As in workerd, the cursor is that of the last statement.
    const exec = sender.database.exec.bind(sender.database);
    sender.database.exec = (text) =>
      text
        .split("; ")
        .map((one) => exec(one))
        .at(-1) as never;
    const counted = sender.run("UPDATE t SET v = ';' WHERE id = 1; DELETE FROM t WHERE id > 1;");
    expect(counted).toMatchObject({ rowsWritten: 2 });
    expect(sender.run("WITH bad AS (SELECT json('{') AS v) SELECT v FROM bad;")).toContain("malformed JSON");
    expect(sender.aborts).toEqual([]);
  });

  test("has the rows that a later one replaces by an index of the rowid", () => {
    const schema = [plain, "CREATE UNIQUE INDEX ring ON t (id % 2)"];
    const [sender, receiver] = [start(schema), start(schema)];
    sender.run("INSERT INTO t (v) VALUES (1), (2)");
    const before = sender.run("SELECT * FROM t");
    sender.store.openCut("cut", "n2", snapshot);
    sender.run("INSERT OR REPLACE INTO t (v) VALUES (3)");
    transfer(sender.store, receiver);
    expect(receiver.run("SELECT * FROM t")).toEqual(before);
  });

  test("does not let the state machine catch a full disk, also without a cut", () => {
    const node = start([plain]);
    node.database.maxBytes = node.database.databaseSize + 8192;
    node.run("INSERT INTO t VALUES (1, 1), (1, 1)");
    expect(node.aborts).toEqual([]);
    node.run("INSERT INTO t VALUES (1, zeroblob(100000))");
    expect(node.aborts).toEqual([expect.stringContaining("SQLITE_FULL")]);
  });

  test("leaves a receiver as it is until the end, also one that was sending", () => {
    const schema = [
      plain,
      "CREATE TABLE empty (v)",
      "CREATE INDEX by_v ON empty (v)",
      "INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)",
    ];
    const [sender, receiver] = [start(schema), start(schema)];
    for (const { store } of [sender, receiver]) store.openCut("cut", "n2", snapshot);
    const reads: unknown[] = [];
    transfer(sender.store, receiver, () => reads.push(receiver.run("SELECT v FROM empty INDEXED BY by_v")));
    expect(reads[0]).toMatchObject({ rows: [] });
    expect(receiver.run("DELETE FROM t")).toMatchObject({ rowsWritten: 3 });
  });

  test("fits a table whose columns have another order", () => {
    const sender = start([plain, "ALTER TABLE t ADD COLUMN w"]);
    const receiver = start(["CREATE TABLE t (id INTEGER PRIMARY KEY, w, v UNIQUE)"]);
    sender.run("INSERT INTO t (v, w) VALUES ('v', 'w')");
    copy(sender, receiver);
    expect(receiver.run("SELECT v, w FROM t")).toMatchObject({ rows: [{ v: "v", w: "w" }] });
  });

  test("is not in the way of a migration at the next start of either node", () => {
    const schema = ["CREATE TABLE t (id INTEGER PRIMARY KEY, v, old)", "CREATE INDEX by_v ON t (v)"];
    const [sender, receiver] = [start(schema), start(schema)];
    sender.run("INSERT INTO t (v) VALUES (1), (2), (3), (4)");
    sender.store.openCut("cut", "n2", snapshot);
    receiver.store.beginStaging("cut", snapshot);
    receiver.store.stage(sender.store.readCut(20), 0);
    const migrated = ({ database }: Node) => start(["ALTER TABLE t DROP COLUMN old"], database);
    const [from, to] = [migrated(sender), migrated(receiver)];
    expect([from.store.cut(), to.store.staging()]).toEqual([null, null]);
    copy(from, to);
    expect(to.run("SELECT count(*) AS count FROM t INDEXED BY by_v")).toMatchObject({ rows: [{ count: 4 }] });
  });

  test.each([
    ["CREATE TABLE IF NOT EXISTS RAFT_cut_list (a)", "raft_cut_list is reserved"],
    ["CREATE VIEW main.snapshot_definitions AS SELECT 1", "snapshot_definitions is reserved"],
    ["CREATE TRIGGER [raft_staged_x] AFTER INSERT ON t BEGIN SELECT 1; END", "raft_staged_x is reserved"],
    ["ALTER TABLE t RENAME TO raft_peers", "raft_peers is reserved"],
    ["CREATE TABLE pragma_optimize (a)", "hides a function of SQLite"],
    ["CREATE VIRTUAL TABLE blind USING fts5(v, content = '')", "blind can't be copied"],
  ])("could not carry `%s`, so that is refused", (text, cause) => {
    const node = start([plain]);
    expect(node.run(text)).toContain(cause);
    expect(contentOf(node)).toEqual({ t: [] });
    expect(() => start([text], node.database)).toThrow(cause);
  });

  test.each([
    ["CREATE TABLE pragma_foreign_key_list (a)", "hides a function of SQLite"],
    ["CREATE VIRTUAL TABLE IF NOT EXISTS blind USING fts5(v, content = '')", "blind can't be copied"],
  ])("is refused if 0.9.0 has run `%s`", (text, cause) => {
    const database = new NodeSql();
    database.exec(text);
    expect(start(text.includes("IF NOT") ? [text] : [], database).store.refusal()).toContain(cause);
  });
});

describe("a start of a user's state machine", () => {
  const admins = "CREATE TABLE IF NOT EXISTS admins (name TEXT PRIMARY KEY)";
  const roles = "CREATE TABLE IF NOT EXISTS roles (admin UNIQUE REFERENCES admins ON DELETE CASCADE)";
  const first = (table: string, name = "root"): string => `INSERT OR IGNORE INTO ${table} VALUES ('${name}')`;
  const seeded = [admins, roles, first("admins"), first("roles")];

  test("is undone whole if it throws", () => {
    const node = start([plain, "INSERT INTO t VALUES (1, 1), (2, 2)"]);
    const before = contentOf(node);
    const rebuild = [
      "ALTER TABLE t RENAME TO former",
      "CREATE TABLE t (v UNIQUE)",
      "INSERT INTO t SELECT 1 FROM former",
    ];
    expect(() => start(rebuild, node.database)).toThrow("UNIQUE constraint failed");
    expect(contentOf(node)).toEqual(before);
  });

  test("does not bring back first rows that a command has deleted", () => {
    const node = start(seeded);
    expect(node.run("SELECT * FROM roles")).toMatchObject({ rows: [{ admin: "root" }] });
    node.run("DELETE FROM admins");
    for (const _ of [1, 2]) expect(contentOf(start(seeded, node.database))).toEqual({ admins: [], roles: [] });
  });

  test("does not bring them back with a migration, unless that makes their table anew", () => {
    const node = start(seeded);
    node.run("DELETE FROM admins");
    expect(contentOf(start([...seeded, plain], node.database))).toEqual({ admins: [], roles: [], t: [] });
    const anew = start(["DROP TABLE roles", "ALTER TABLE admins RENAME TO former", ...seeded], node.database);
    expect(anew.run("SELECT * FROM roles")).toMatchObject({ rows: [{ admin: "root" }] });
  });

  test("keeps the rows of a table that each start empties and fills, also with a migration", () => {
    const refill = [admins, "DELETE FROM admins", first("admins")];
    const { database } = start(refill);
    for (const texts of [refill, [...refill, plain]]) {
      expect(start(texts, database).run("SELECT * FROM admins")).toMatchObject({ rows: [{ name: "root" }] });
    }
  });

  test("gives the first rows of a migration to the snapshot of a node with earlier code", () => {
    const later = [...seeded, plain, first("admins", "ada")];
    const receiver = start(later);
    copy(start(seeded), receiver);
    expect(start(later, receiver.database).run("SELECT * FROM admins WHERE name = 'ada'")).toMatchObject({
      rows: [{}],
    });
  });

  test("does not bring them back over the tables of 0.9.0 either", () => {
    const database = new NodeSql();
    for (const text of [admins, roles]) database.exec(text);
    for (const _ of [1, 2]) expect(contentOf(start(seeded, database))).toEqual({ admins: [], roles: [] });
  });

  test("is refused each time if a deploy only adds a row, and works again after the rollback", () => {
    const { database } = start(seeded);
    for (const _ of [1, 2]) {
      expect(() => start([...seeded, first("admins", "ada")], database)).toThrow(/Send a command.*'ada'/);
    }
    expect(start(seeded, database).run("SELECT * FROM admins")).toMatchObject({ rows: [{ name: "root" }] });
  });

  test.each([
    ["fills a new column", ["ALTER TABLE admins ADD COLUMN v", "UPDATE admins SET v = 1"], "admins"],
    ["fills a new table", ["CREATE TABLE u (v)", "INSERT INTO u VALUES (1)"], "u"],
    ["makes a table anew", ["DROP TABLE t", plain, "INSERT INTO t VALUES (1, 1)"], "t"],
    [
      "tunes a full-text table",
      ["INSERT INTO notes (notes, rank) VALUES ('automerge', 1)", "INSERT INTO notes (notes) VALUES ('rebuild')"],
      "notes_config",
    ],
  ])("takes effect if it %s", (_, migration, table) => {
    const { database } = start([...seeded, plain, "CREATE VIRTUAL TABLE notes USING fts5(v)"]);
    expect(start(migration, database).run(`SELECT v FROM ${table} WHERE v = 1`)).toMatchObject({ rows: [{ v: 1 }] });
  });
});
