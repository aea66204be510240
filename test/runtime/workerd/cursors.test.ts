/** Tests that the node's own definitions do not abort the cursors of a class. */

import { afterEach, expect, test } from "vitest";
import { type Kept, lab } from "./lab.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(() => reset());

const tables = `CREATE TABLE jobs (id INTEGER PRIMARY KEY); CREATE TABLE done (id CHECK (id <> 2));
  INSERT INTO jobs VALUES (1), (2), (3), (4), (5)`;

function ignoringErrors(work: () => unknown): void {
  try {
    work();
  } catch {
    // The class goes on.
  }
}

function doJobs({ sql, storage }: Kept): void {
  for (const { id } of sql.exec("SELECT id FROM jobs")) {
    ignoringErrors(() => storage.transactionSync(() => sql.exec("INSERT INTO done VALUES (?)", id)));
  }
}

test.each([
  ["as the first call", "run", doJobs],
  ["in an async method", "wait", doJobs],
  ["within a catch", "run", (kept: Kept) => ignoringErrors(() => doJobs(kept))],
] as const)("a loop over a cursor outlives an undone transaction %s", async (_, call, work) => {
  const object = lab(crypto.randomUUID(), tables);
  await object[call](work);
  expect(await object.exec("SELECT id FROM done")).toEqual([[1], [3], [4], [5]]);
});

test.each<[string, (kept: Kept) => Iterable<unknown>]>([
  ["rows of RETURNING", ({ sql }) => sql.exec("DELETE FROM jobs RETURNING id")],
  ["such rows as arrays", ({ sql }) => sql.exec("DELETE FROM jobs RETURNING id").raw()],
  [
    "rows after many reads",
    ({ sql }) => Array.from({ length: 1100 }, () => sql.exec("SELECT id FROM jobs").raw()).at(-1)!,
  ],
  [
    "values",
    ({ storage: { kv } }) => {
      for (const key of "bcdef") kv.put(key, 1);
      const list = kv.list();
      kv.put("a", 1);
      return list;
    },
  ],
])("%s can be read in parts", async (_, open) => {
  const lengths = await lab(crypto.randomUUID(), tables).run((kept) => {
    const rows = open(kept)[Symbol.iterator]() as IterableIterator<unknown> & {
      take(count: number): Iterable<unknown>;
    };
    return [1, 2, 3, 4].map(() => [...rows.take(2)].length);
  });
  expect(lengths).toEqual([2, 2, 1, 0]);
});

test.each([
  ["the platform's cursor", "SELECT id FROM jobs", 0, 5],
  ["a cursor after many reads", "SELECT id FROM jobs", 1100, 5],
  ["a cursor of RETURNING", "DELETE FROM jobs RETURNING id", 0, 0],
])("%s has no more rows once it is closed", async (_, statement, readsBefore, jobsLeft) => {
  for (const close of ["close", Symbol.dispose] as const) {
    const object = lab(crypto.randomUUID(), tables);
    const seen = await object.run(({ sql }) => {
      for (let read = 0; read < readsBefore; read += 1) sql.exec("SELECT 1");
      const cursor = sql.exec(statement);
      const [first, raw] = [cursor.next().value, cursor.raw()];
      cursor[close]();
      cursor[close]();
      expect(() => cursor.one()).toThrow("no results");
      return [first, cursor.next().done, cursor.toArray(), [...raw], cursor.columnNames];
    });
    expect(seen).toEqual([{ id: 1 }, true, [], [], ["id"]]);
    expect(await object.exec("SELECT count(*) FROM jobs")).toEqual([[jobsLeft]]);
  }
});

const megabytes =
  "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20) SELECT zeroblob(1000000) FROM n";

test("a migration reads a long cursor to its end, and gets an error if it has dropped a table meanwhile", async () => {
  const object = lab(crypto.randomUUID(), ({ sql }) => {
    sql.exec("CREATE TABLE seen (what); CREATE TABLE old (a)");
    sql.exec("INSERT INTO seen VALUES (?)", sql.exec(megabytes).toArray().length);
    const cursor = sql.exec(megabytes);
    sql.exec("DROP TABLE old");
    ignoringErrors(() => sql.exec("INSERT INTO seen VALUES (?)", cursor.toArray().length));
  });
  expect(await object.exec("SELECT * FROM seen")).toEqual([[20]]);
});

test("values are listed in pages, in both directions", async () => {
  const object = lab(crypto.randomUUID(), "");
  await object.run(({ storage }) => ["", "a", "b", "é"].map((key) => storage.kv.put(key, "v".repeat(1_000_000))));
  const keys = (options: SyncKvListOptions) =>
    object.read(({ storage }) => Array.from(storage.kv.list(options), ([key]) => key));
  expect(await keys({})).toEqual(["", "a", "b", "é"]);
  expect(await keys({ reverse: true })).toEqual(["é", "b", "a", ""]);
  expect(await keys({ start: "a", limit: 2 })).toEqual(["a", "b"]);
});

test("a check of too many tables fails its statement, and leaves the node's transaction intact", async () => {
  // Each table adds 60,000 steps to the check.
  const columns = `c CHECK (c IN (${Array(20_000).fill(1).join()}))`;
  const object = lab(crypto.randomUUID(), ({ sql }) => {
    for (let at = 0; at < 6; at += 1) {
      sql.exec(`CREATE TABLE w${at} (${columns})`);
      ignoringErrors(() => at % 5 === 0 && sql.exec("SELECT * FROM pragma_quick_check").toArray());
    }
  });
  await expect(object.exec("SELECT * FROM pragma_quick_check()")).rejects.toThrow("SQLITE_NOMEM");
  expect(await object.exec("SELECT * FROM pragma_quick_check('W1')")).toEqual([["ok"]]);
  expect(await object.exec("SELECT * FROM pragma_foreign_key_check")).toEqual([]);
});

test("a view that is too large to compile leaves the node's transaction intact", async () => {
  const object = lab(crypto.randomUUID(), ({ sql }) => {
    sql.exec(`CREATE TABLE v0 (${Array.from({ length: 50 }, (_, at) => `c${at}`).join()})`);
    sql.exec("CREATE VIRTUAL TABLE f USING fts5(c0, content = 'v0')");
    for (let at = 0; at < 6; at += 1) {
      sql.exec(
        `CREATE VIEW v${at + 1} AS ${Array.from({ length: 5 }, () => `SELECT * FROM v${at}`).join(" UNION ALL ")}`,
      );
    }
    ignoringErrors(() => sql.exec("PRAGMA table_list").toArray());
  });
  expect(await object.exec("INSERT INTO v0 (c0) VALUES (1) RETURNING c0")).toEqual([[1]]);
});

test("an allocation above SQLite's limit fails its statement, and leaves the node's transaction intact", async () => {
  const object = lab(crypto.randomUUID(), ({ sql }) => sql.exec(tables));
  const counting = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3600)";
  const list = `${counting} SELECT jsonb_group_array(printf('%.1000c', 'x')) FROM n, jobs`;
  await expect(object.exec(`INSERT INTO done VALUES (1); ${list}`)).rejects.toThrow("SQLITE_NOMEM");
  expect(await object.exec("SELECT json(jsonb_group_array(id)) FROM done")).toEqual([["[]"]]);
});
