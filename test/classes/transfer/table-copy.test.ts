/** Tests the copy of a plain object's tables while it changes. */

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { TableCopy } from "../../../src/classes/transfer/table-copy.ts";
import {
  createImports,
  importMethod,
  importPages,
  type ImportStep,
  type TablePage,
} from "../../../src/classes/transfer/table-import.ts";
import { pageOf } from "../../../src/classes/transfer/table-pages.ts";
import { valuesShape } from "../../../src/classes/transfer/plain-values.ts";
import { StoredValues } from "../../../src/classes/tables/stored-values.ts";
import { WriteSetRecorder } from "../../../src/classes/tables/write-set-recorder.ts";
import { RowCapture } from "../../../src/classes/tables/row-capture.ts";
import { decodeValue, encodeValue } from "../../../src/classes/codec/values.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { Random } from "../../simulation/core/random.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { exactRows } from "../copies.ts";
import { drawStatement, ordinarySchema } from "../ordinary-sql.ts";

const create = (sql: Sql): void => {
  sql.exec("CREATE TABLE items (b TEXT, a INTEGER, text TEXT, bytes BLOB, number REAL, PRIMARY KEY (a, b))");
  sql.exec('CREATE TABLE "odd ""name" (id BLOB PRIMARY KEY) WITHOUT ROWID');
};
const content = (sql: Sql): unknown => [
  sql.exec("SELECT * FROM items ORDER BY a, b").toArray(),
  sql.exec('SELECT * FROM "odd ""name" ORDER BY id').toArray(),
];

function take(sql: NodeSql, page: ImportStep) {
  const recorder = new WriteSetRecorder();
  const host = {
    sql,
    recorder,
    capture: new RowCapture(sql, recorder),
    parts: {} as never,
    runner: { undone: () => expect.unreachable() },
  };
  const changes = recorder.begin();
  expect(sql.transaction(() => importPages(host, [page], { clusterMs: 0, timeMs: 0 } as never))).toBe(1);
  return changes;
}

/** A plain object's database, the replicated one, and the copy between them. `meanwhile` runs before each page. */
function pair(meanwhile: (plain: Sql) => void = () => {}) {
  const [plain, replicated] = [new NodeSql(), new NodeSql()];
  for (const sql of [plain, replicated]) create(sql);
  createImports(replicated);
  const pages: TablePage[] = [];
  const copy = new TableCopy(plain, 1, (page) => {
    meanwhile(plain);
    pages.push(page);
    take(replicated, decodeValue(encodeValue(page, "")) as TablePage);
    return Promise.resolve();
  });
  return { plain, replicated, copy, pages };
}

const put = (sql: Sql, a: number, b: string, text: string): void => {
  sql.exec("INSERT OR REPLACE INTO items VALUES (?, ?, ?, ?, ?)", b, a, text, new Uint8Array([a % 256]), a / 3);
};

test("all rows arrive, in pages, and a second time only what has changed", async () => {
  const { plain, replicated, copy, pages } = pair();
  for (let a = 0; a < 1000; a += 1) put(plain, a, "x", "t".repeat(1000));
  plain.exec('INSERT INTO "odd ""name" VALUES (?)', new Uint8Array([1, 2]));
  const sent = await copy.update();
  expect(sent).toBeGreaterThan(5);
  expect(content(replicated)).toEqual(content(plain));
  expect(await copy.update()).toBe(0);
  put(plain, 500, "x", "changed");
  plain.exec("DELETE FROM items WHERE a = 501");
  put(plain, 2000, "y", "new");
  expect(await copy.update()).toBe(2);
  expect(content(replicated)).toEqual(content(plain));
  expect(pages).toHaveLength(sent + 2);
});

test("whatever changes during the copy is there after a last update", async () => {
  const change = fc.tuple(
    fc.integer({ min: 0, max: 300 }),
    fc.constantFrom("x", "y"),
    fc.integer({ min: 0, max: 9000 }),
  );
  const changes = fc.array(change, { maxLength: 60 });
  await fc.assert(
    fc.property(changes, changes, async (before, during) => {
      const left = [...during];
      const apply = (sql: Sql, [a, b, length]: readonly [number, string, number]): void => {
        if (length % 3 === 0) sql.exec("DELETE FROM items WHERE a = ?", a);
        else put(sql, a, b, "t".repeat(length * 10));
      };
      const { plain, replicated, copy } = pair((sql) => {
        for (const one of left.splice(0, 3)) apply(sql, one);
      });
      for (const one of before) apply(plain, one);
      await copy.update();
      for (const one of left.splice(0)) apply(plain, one);
      await copy.update();
      expect(content(replicated)).toEqual(content(plain));
    }),
    { seed: 7, numRuns: 100 },
  );
});

test("a unique value can move to another row during the copy", async () => {
  const { plain, replicated, copy } = pair();
  for (const sql of [plain, replicated]) sql.exec("CREATE UNIQUE INDEX texts ON items (text)");
  for (let a = 0; a < 500; a += 1) put(plain, a, "x", `${a}`.padStart(1000));
  await copy.update();
  put(plain, 499, "x", "free");
  put(plain, 0, "x", "499".padStart(1000));
  await copy.update();
  expect(content(replicated)).toEqual(content(plain));
  expect(await copy.update()).toBe(0);
});

test.each(["IGNORE", "REPLACE"])("a table with ON CONFLICT %s loses no row when a unique value moves", async (way) => {
  const { plain, replicated, copy } = pair();
  for (const sql of [plain, replicated]) sql.exec(`CREATE TABLE seats (seat UNIQUE ON CONFLICT ${way}, note)`);
  for (const seat of [1, 2, 3]) plain.exec("INSERT INTO seats VALUES (?, zeroblob(200000))", seat);
  await copy.update();
  for (const change of ["seat = 4 WHERE rowid = 3", "seat = 3 WHERE rowid = 1"]) {
    plain.exec(`UPDATE seats SET ${change}`);
  }
  await copy.update();
  expect(exactRows(replicated)).toEqual(exactRows(plain));
});

test("a copy ends with an error if only the replicated table wants unique values", async () => {
  const { plain, replicated, copy } = pair();
  replicated.exec("CREATE UNIQUE INDEX texts ON items (text)");
  for (const a of [1, 2]) put(plain, a, "x", "same");
  await expect(copy.update()).rejects.toThrow("UNIQUE constraint failed: items.text");
});

test.each(["c0", "C1", "size"])("a key can have the name %s, like a column of the library's queries", async (key) => {
  const { plain, replicated, copy } = pair();
  for (const sql of [plain, replicated]) sql.exec(`CREATE TABLE named (${key} INTEGER PRIMARY KEY, text)`);
  for (let at = 0; at < 12; at += 1) {
    plain.exec("INSERT INTO named VALUES (?, ?)", at, String((at * 5) % 12).repeat(90_000 - at * 7000));
  }
  await copy.update();
  expect(exactRows(replicated)).toEqual(exactRows(plain));
});

const noItems = pageOf({ name: "items", key: ["a", "b"], columns: ["a", "b"] }, null, null, []);

test("a page of an earlier copy is refused, and so are tables that the class lacks", async () => {
  const { plain, replicated, copy } = pair();
  await copy.update();
  const page = { ...noItems, copy: 0 };
  expect(() => take(replicated, page)).toThrow("A later copy");
  expect(() => take(replicated, { ...page, copy: 1, columns: ["c"] })).toThrow("no column c");
  plain.exec("CREATE TABLE more (id INTEGER PRIMARY KEY)");
  const send = (sent: TablePage): Promise<void> => Promise.resolve(void take(replicated, sent));
  await expect(new TableCopy(plain, 2, send).update()).rejects.toThrow("no table more");
});

test("a table that an earlier release has created without rowids gets its rows by their primary key", async () => {
  const { plain, replicated, copy } = pair();
  replicated.exec("DROP TABLE items");
  replicated.exec(
    "CREATE TABLE items (b TEXT, a INTEGER, text TEXT, bytes BLOB, number REAL, PRIMARY KEY (a, b)) WITHOUT ROWID",
  );
  for (let a = 500; a > 0; a -= 1) put(plain, a, "x", "t".repeat(1000));
  await copy.update();
  expect(content(replicated)).toEqual(content(plain));
});

test.each([1, 2, 3])(
  "all that SQLite can store moves exactly, past triggers and foreign keys: seed %i",
  async (seed) => {
    class Target extends TestClass {
      create(): void {
        for (const statement of ordinarySchema) this.sql.exec(statement);
      }
    }
    const [plain, node, random] = [new NodeSql(), new ClassNode(new Target()), new Random(seed)];
    for (const statement of ordinarySchema) plain.exec(statement);
    const copy = new TableCopy(plain, 1, (page) => {
      const result = node.apply(write(importMethod, page));
      if (result.kind === "threw") throw result.error;
      return Promise.resolve();
    });
    for (let round = 0; round < 3; round += 1) {
      for (let count = 0; count < 80; count += 1) {
        try {
          plain.exec(drawStatement((most) => random.below(most)));
        } catch {
          // Many violate a constraint.
        }
      }
      await copy.update();
      expect(exactRows(node.sql)).toEqual(exactRows(plain));
    }
  },
);

test.each([
  ["(id INTEGER PRIMARY KEY)", "(id INTEGER PRIMARY KEY, token DEFAULT (random()))", "lack the column token"],
  ["(id INTEGER PRIMARY KEY)", "(id TEXT PRIMARY KEY)", "is TEXT in the replicated class"],
  ["(a, b AS (a))", "(a, B)", "B of other is generated in the source"],
  ["(a)", "(a, b DEFAULT (json('[]')), c AS (json_array(b)) STORED)", "lack the column b"],
  ["(id INTEGER)", "(id)", "is untyped or BLOB in the replicated class"],
  ["(id TEXT PRIMARY KEY) WITHOUT ROWID", "(id TEXT PRIMARY KEY COLLATE NOCASE) WITHOUT ROWID", "TEXT COLLATE NOCASE"],
  ["(id TEXT PRIMARY KEY COLLATE NOCASE) WITHOUT ROWID", "(id TEXT PRIMARY KEY)", "TEXT COLLATE NOCASE"],
])("rows of %s are refused by %s, which would store or order them otherwise", async (from, to, cause) => {
  const { plain, replicated, copy } = pair();
  plain.exec(`CREATE TABLE other ${from}`);
  replicated.exec(`CREATE TABLE other ${to}`);
  await expect(copy.update()).rejects.toThrow(cause);
});

test("a column that is added during the copy arrives with its values", async () => {
  const { plain, replicated, copy } = pair();
  replicated.exec("ALTER TABLE items ADD note DEFAULT 'open'");
  put(plain, 1, "x", "one");
  await copy.update();
  plain.exec("ALTER TABLE items ADD note DEFAULT 'paid'");
  await copy.update();
  expect(content(replicated)).toEqual(content(plain));
});

test("an object that has moved can't replace the rows again", () => {
  const { replicated } = pair();
  const page = { ...noItems, copy: 1 };
  take(replicated, { moved: "one" });
  expect(() => take(replicated, { ...page, source: "one" })).toThrow("has moved before");
  take(replicated, { ...page, source: "other" });
});

const earlierJournal = "(id SERIAL PRIMARY KEY, hash)";
const laterJournal = "(id INTEGER PRIMARY KEY, hash, name DEFAULT 'unknown')";

function createJournal(sql: Sql, name: string, columns: string, count: number): void {
  sql.exec(`CREATE TABLE ${name} ${columns}`);
  for (let at = 0; at < count; at += 1) sql.exec(`INSERT INTO ${name} DEFAULT VALUES`);
}

test.each([
  ["__drizzle_migrations", earlierJournal, earlierJournal, 1],
  ["__drizzle_migrations", earlierJournal, laterJournal, 1],
  ["__drizzle_migrations", earlierJournal, laterJournal, 3],
  ["__drizzle_migrations", earlierJournal, earlierJournal, 3],
  ["kysely_migration", "(name)", "(name)", 0],
  ["migrations", "(id INTEGER PRIMARY KEY, name, applied_at)", "(id INTEGER PRIMARY KEY, name, applied_at)", 1],
])("a move is refused if %s would miss a migration: %s to %s, %i rows", async (name, from, to, count) => {
  const { plain, replicated, copy } = pair();
  createJournal(plain, name, from, count);
  createJournal(replicated, name, to, 2);
  await expect(copy.update()).rejects.toThrow(`is 2 in the replicated class, and ${count} in the source`);
});

test.each([
  ["__drizzle_migrations", 2],
  ["bird_migrations", 1],
  ["migrations", 1],
])("a move replaces two rows of %s with %i", async (name, count) => {
  const { plain, replicated, copy } = pair();
  createJournal(plain, name, "(hash DEFAULT 'plain')", count);
  createJournal(replicated, name, "(hash)", 2);
  await copy.update();
  expect(exactRows(replicated)).toEqual(exactRows(plain));
});

test.each([
  [earlierJournal],
  [
    "(id SERIAL PRIMARY KEY, hash, created_at, name, applied_at)",
    "(id INTEGER PRIMARY KEY, hash, created_at, name, applied_at)",
  ],
])("a journal keeps its rows if those of the source have the format %s", async (from, to = laterJournal) => {
  const { plain, replicated, copy } = pair();
  const name = "__drizzle_migrations";
  createJournal(plain, name, from, 2);
  createJournal(replicated, name, to, 2);
  replicated.exec(`UPDATE ${name} SET name = id`);
  const before = exactRows(replicated);
  // A restore begins with such a page.
  take(replicated, { ...pageOf({ name, key: ["id"], columns: ["id", "hash"] }, null, null, []), copy: 1 });
  await copy.update();
  expect(exactRows(replicated)).toEqual(before);
});

test.each([
  ["Drizzle", "id SERIAL PRIMARY KEY, hash text NOT NULL, created_at numeric", "NULL, 'a', 1"],
  [
    "Drizzle 1.0",
    "id INTEGER PRIMARY KEY, hash text NOT NULL, created_at numeric, name text, applied_at TEXT",
    "1, 2, 3, 4, 5",
  ],
  ["Kysely", '"name" varchar(255) not null primary key, "timestamp" varchar(255) not null', "1, 2"],
  [
    "Effect",
    "migration_id integer PRIMARY KEY NOT NULL, created_at datetime NOT NULL DEFAULT current_timestamp, name VARCHAR(255) NOT NULL",
    "1, 2, 3",
  ],
  [
    "Knex",
    "`id` integer not null primary key autoincrement, `name` varchar(255), `batch` integer, `migration_time` datetime",
    "1, 2, 3, 4",
  ],
  [
    "workers-qb",
    "id INTEGER PRIMARY KEY AUTOINCREMENT,\n name  TEXT UNIQUE, applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP NOT NULL",
    "1, 2, 3",
  ],
])("the journal of %s is recognized under any name", async (_, columns, row) => {
  const { plain, replicated, copy } = pair();
  for (const sql of [plain, replicated]) sql.exec(`CREATE TABLE history (${columns})`);
  replicated.exec(`INSERT INTO history VALUES (${row})`);
  await expect(copy.update()).rejects.toThrow("is 1 in the replicated class, and 0 in the source");
});

test.each([
  "(name TEXT PRIMARY KEY, timestamp TEXT)",
  "(id INTEGER PRIMARY KEY, name, applied_at)",
  "(version DEFAULT 2)",
])("an ordinary table %s can lose rows in a move", async (columns) => {
  const { plain, replicated, copy } = pair();
  createJournal(plain, "history", columns, 0);
  createJournal(replicated, "history", columns, 2);
  await copy.update();
  expect(exactRows(replicated)).toEqual(exactRows(plain));
});

test.each([
  ["_schema_version", "version INTEGER PRIMARY KEY", "(?)"],
  ["metadata", "key TEXT PRIMARY KEY, value TEXT", "('other', 99), ('schema_version', ?)"],
])("a move can't change the schema version in %s", async (name, columns, rows) => {
  const { plain, replicated, copy } = pair();
  for (const sql of [plain, replicated]) sql.exec(`CREATE TABLE ${name} (${columns})`);
  const store = `REPLACE INTO ${name} VALUES ${rows}`;
  plain.exec(store, 9);
  replicated.exec(store, 10);
  await expect(copy.update()).rejects.toThrow("is 10 in the replicated class, and 9 in the source");
  plain.exec(store, 10);
  await copy.update();
  expect(exactRows(replicated)).toEqual(exactRows(plain));
  plain.exec(store, 11);
  await expect(copy.update()).rejects.toThrow("is 10 in the replicated class, and 11 in the source");
});

test("a move refuses a row that a call could not store either, because its snapshot would end the node", async () => {
  const { plain, replicated, copy } = pair();
  put(plain, 1, "x", "t".repeat(1_999_900));
  await expect(copy.update()).rejects.toThrow("A row of items is too large");
  expect(content(replicated)).toEqual([[], []]);
});

test("a row for which an index of the replicated table fails is reported with its table", async () => {
  const { plain, replicated, copy } = pair();
  replicated.exec("CREATE INDEX texts ON items (json(text))");
  put(plain, 1, "x", "{");
  await expect(copy.update()).rejects.toThrow(/items of the replicated class refuses a row.*malformed JSON/);
});

test.each(["raft_log", "Raft_Cut_x", "replicated_schedules"])("a table named %s is refused", async (name) => {
  const { plain, copy } = pair();
  plain.exec(`CREATE TABLE ${name} (id INTEGER PRIMARY KEY)`);
  await expect(copy.update()).rejects.toThrow(`reserves the name ${name}`);
});

test.each([
  ["(a, id INT PRIMARY KEY)", "(a, id INTEGER PRIMARY KEY)", "has NULL in id"],
  ["(a PRIMARY KEY, id INT) WITHOUT ROWID", "(a, id INTEGER PRIMARY KEY)", "other values in id"],
  ["(a PRIMARY KEY, rowid INT)", "(a PRIMARY KEY)", "other values in rowid"],
])("a null of %s does not become a number in %s", async (from, to, cause) => {
  const { plain, replicated, copy } = pair();
  plain.exec(`CREATE TABLE other ${from}`);
  plain.exec("INSERT INTO other VALUES (1, NULL)");
  replicated.exec(`CREATE TABLE other ${to}`);
  await expect(copy.update()).rejects.toThrow(cause);
  expect(exactRows(replicated)).toEqual([]);
});

test.each([
  ["plain", "replicated"],
  ["replicated", "plain"],
] as const)("a row of the %s object whose key is null does not fall between the ranges", async (side, other) => {
  const both = pair();
  both[side].exec("CREATE TABLE other (a PRIMARY KEY, b)");
  both[other].exec("CREATE TABLE other (a PRIMARY KEY, b) WITHOUT ROWID");
  both.plain.exec("INSERT INTO other VALUES (1, zeroblob(200000)), (2, 2)");
  if (side === "plain") await both.copy.update();
  both[side].exec("INSERT INTO other VALUES (NULL, 3)");
  await expect(both.copy.update()).rejects.toThrow("has NULL in a");
});

test("rows are refused for which each node would draw rowids", async () => {
  const { plain, replicated, copy } = pair();
  plain.exec("CREATE TABLE other (a PRIMARY KEY, b) WITHOUT ROWID");
  plain.exec("INSERT INTO other VALUES (1, zeroblob(200000)), (2, 2)");
  replicated.exec("CREATE TABLE other (id INTEGER PRIMARY KEY, a, b)");
  replicated.exec("INSERT INTO other VALUES (9223372036854775807, 3, 3)");
  await expect(copy.update()).rejects.toThrow("has the highest rowid");
});

test.each([
  [0, "2 rows"],
  [1, "same columns"],
])("a table with the name of a journal and %i rows of its own skips no page", async (own, outcome) => {
  const { plain, replicated, copy } = pair();
  createJournal(plain, "_user_migrations", "(a DEFAULT (zeroblob(200000)))", 2);
  createJournal(replicated, "_user_migrations", "(a, b)", own);
  const count = (): string => `${exactRows(replicated).length} rows`;
  expect(await copy.update().then(count, String)).toContain(outcome);
});

test("a page whose statements are long waits for the next call, or is refused by its check", () => {
  const columns = ["id", ...Array.from({ length: 50 }, (_, at) => `c${at}`.padEnd(220, "x"))];
  class Wide extends TestClass {
    create(): void {
      this.sql.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, ${columns.slice(1).join()})`);
    }
  }
  const rowOf = (id: number) => [id, ...columns.slice(1).map((_, at) => ((id >> at) % 2 === 1 ? 1n : null))];
  const page = (after: number, count: number): TablePage => {
    const rows = Array.from({ length: count }, (_, at) => rowOf(after + at + 1));
    return { ...pageOf({ name: "t", key: ["id"], columns }, [after], [after + count], rows), copy: 1, version: 1 };
  };
  const node = new ClassNode(new Wide());
  expect(node.apply(write(importMethod, { ...page(0, 900), isCheck: true }))).toHaveProperty(
    "error.message",
    expect.stringContaining("Nothing was changed"),
  );
  expect(node.apply(write(importMethod, page(0, 200), page(200, 600)))).toHaveProperty("value", 1);
  expect(node.apply(write(importMethod, page(200, 600)))).toHaveProperty("value", 1);
  expect(node.sql.exec("SELECT id FROM t").toArray()).toHaveLength(800);
});

test("every node deletes the rows of a tree with an index, which does not stay", () => {
  const sql = new NodeSql();
  createImports(sql);
  sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES t ON DELETE CASCADE)");
  for (let id = 1; id <= 300; id += 1) sql.exec("INSERT INTO t VALUES (?, nullif(?, 0))", id, id >> 1);
  const changes = take(sql, {
    ...pageOf({ name: "t", key: ["id"], columns: ["id", "parent"] }, null, null, []),
    copy: 1,
  });
  expect(changes.map(({ statement }) => statement).join()).toMatch(
    /CREATE INDEX.*"parent".*DELETE FROM "t".*DROP INDEX/s,
  );
  expect(sql.exec("SELECT id FROM t UNION SELECT name FROM pragma_index_list('t')").toArray()).toEqual([]);
});

test("a table moves after those that it refers to", async () => {
  const { plain, replicated, copy, pages } = pair();
  for (const sql of [plain, replicated]) {
    sql.exec("CREATE TABLE lines (of INTEGER REFERENCES orders)");
    sql.exec("CREATE TABLE orders (id INTEGER PRIMARY KEY)");
  }
  await copy.update();
  expect(pages.slice(-2).map(({ table }) => table)).toEqual(["orders", "lines"]);
});

test.each([
  ["later ones arrive with", 1, true],
  ["earlier ones arrive without", -1, false],
])("rows that refer to %s an index on their whole key", (_, step, isIndexed) => {
  class List extends TestClass {
    create(): void {
      this.sql.exec(
        "CREATE TABLE t (org, id, next, PRIMARY KEY (org, id), FOREIGN KEY (org, next) REFERENCES t) WITHOUT ROWID",
      );
    }
  }
  const node = new ClassNode(new List());
  const rows = Array.from({ length: 300 }, (_row, id) => ["a", id, id % 299 === 0 ? null : id + step]);
  const page = pageOf({ name: "t", key: ["org", "id"], columns: ["org", "id", "next"] }, null, null, rows);
  node.apply(write(importMethod));
  const exec = vi.spyOn(node.sql, "exec");
  expect(node.apply(write(importMethod, { ...page, copy: 1 }))).toHaveProperty("value", 1);
  expect(exec.mock.calls.some(([text]) => text.startsWith('CREATE INDEX "raft_staged_'))).toBe(isIndexed);
  expect(node.sql.exec("SELECT id FROM t").toArray()).toHaveLength(300);
});

test("a numeric foreign key gets no index that would convert the text of its parent", () => {
  class List extends TestClass {
    create(): void {
      this.sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, code TEXT UNIQUE, next INTEGER REFERENCES t (code))");
      this.sql.exec("CREATE VIRTUAL TABLE f USING fts5(code, content = t, content_rowid = id)");
    }
  }
  const node = new ClassNode(new List());
  const rows = Array.from({ length: 300 }, (_, id) => [id, id < 299 ? `00${id}` : "999", 999]);
  const page = pageOf({ name: "t", key: ["id"], columns: ["id", "code", "next"] }, null, null, rows);
  for (const copy of [1, 2]) {
    expect(node.apply(write(importMethod, { ...page, copy }))).toHaveProperty("value", 1);
    expect(node.sql.exec("SELECT code FROM f('007')").toArray()).toEqual([{ code: "007" }]);
    node.sql.exec("INSERT INTO f (f, rank) VALUES ('integrity-check', 1)");
  }
});

/** Returns a function that moves values into an object that has its own, and returns all that it then has. */
function movingValues(own: object) {
  const { replicated } = pair();
  const values = new StoredValues(replicated);
  values.put(Object.entries(own));
  return (source: object) => {
    const rows = Object.entries(source).map(([key, value]) => [key, encodeValue(value, "")]);
    take(replicated, { ...pageOf(valuesShape, null, null, rows), copy: 1 });
    return Object.fromEntries(values.list({}));
  };
}

test.each([
  ["__sql_migrations_lastID", 2, 1],
  ["schemaVersion", 2, 3],
  ["db:version", "1.2", "1.1"],
  ["migrations", ["a", "b"], ["a"]],
  ["migrated_v2", true, false],
])("a move can't change or delete the stored journal %s", (key, own, other) => {
  const move = movingValues({ [key]: own });
  expect(() => move({ [key]: other })).toThrow(`The stored value "${key}" is`);
  expect(() => move({ count: 1 })).toThrow("and missing in the source");
  expect(move({ [key]: own, count: 1 })).toEqual({ [key]: own, count: 1 });
});

test("times of migrations, other values and those of earlier pages can change in a move", () => {
  const move = movingValues({ migratedAt: 1_800_000_000_000, version: 9 });
  for (const count of [2, 1]) {
    const source = { migratedAt: 1_700_000_000_000, version: count, "migration:storks": count };
    expect(move(source)).toEqual(source);
  }
});
