/** Tests the copy of a replicated object into a plain one, in the real runtime. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test, vi } from "vitest";
import { groupTarget } from "../../../src/group/base/target.ts";
import { groupEnvironment } from "../../../src/group/client/binding-clients.ts";
import { copyToPlain } from "../../../src/classes/transfer/plain-copy.ts";
import { type Kept, LAB, lab } from "./lab.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { SINK } = env as unknown as { readonly SINK: DurableObjectNamespace };
const targetOf = (name: string) => groupTarget(groupEnvironment(LAB, env), name, 30_000);
const inPlain = <Result>(name: string, work: (storage: DurableObjectStorage) => Result) =>
  runInDurableObject(SINK.getByName(name), (_, { storage }) => work(storage));

afterEach(() => reset());

const tables = `
  CREATE TABLE people (id INTEGER PRIMARY KEY AUTOINCREMENT, mail TEXT, boss REFERENCES people, loud AS (upper(mail)));
  CREATE UNIQUE INDEX mails ON people (mail);
  CREATE TABLE notes (text, mail REFERENCES people (mail) ON DELETE CASCADE);
  CREATE TABLE "odd values" (key PRIMARY KEY, value) WITHOUT ROWID;
  CREATE VIEW texts AS SELECT text FROM notes;
  CREATE VIRTUAL TABLE own USING fts5(text, tokenize = 'porter');
  CREATE VIRTUAL TABLE outside USING fts5(text, content = 'notes');
  CREATE TRIGGER noted AFTER INSERT ON notes BEGIN
    INSERT INTO "own" (rowid, text) VALUES (new.rowid * 2, new.text);
    INSERT INTO outside (rowid, text) VALUES (new.rowid, new.text);
  END;
  CREATE TRIGGER hired AFTER INSERT ON people WHEN (new.id > 9) OR 0 -- only later ones
  BEGIN UPDATE people SET boss = 1 WHERE id = new.id; END`;
const rows = `
  INSERT INTO people VALUES (1, 'a', 2), (2, 'b', NULL), (9, 'gone', NULL);
  DELETE FROM people WHERE id = 9;
  INSERT INTO notes (rowid, text, mail) VALUES (5, 'running dogs', 'a'), (70, 'cats', 'b');
  INSERT INTO "odd values" VALUES (1, 9223372036854775807), (2, 1.0), (3, x'00ff'), (4, CAST(x'ff00' AS TEXT))`;

/** Creates the triggers again from their stored text, as a restore or a migration does. */
function createTwice({ sql }: Kept): void {
  sql.exec(tables);
  const triggers = sql.exec<{ name: string; sql: string }>(
    "SELECT name, sql FROM sqlite_schema WHERE type = 'trigger'",
  );
  for (const trigger of triggers.toArray()) sql.exec(`DROP TRIGGER ${trigger.name}; ${trigger.sql}`);
}

async function fill(storage: DurableObjectStorage): Promise<void> {
  storage.sql.exec(rows);
  for (const key of ["", "a\0b", "\uFFFD", "é"]) storage.kv.put(key, new Map([[new Date(5), [1n, Uint8Array.of(7)]]]));
  await storage.setAlarm(4_000_000_000_000);
}

async function writeAndDescribe(storage: DurableObjectStorage): Promise<unknown> {
  const results = [
    "INSERT INTO people (mail) VALUES ('c'); INSERT INTO notes VALUES ('more dogs', 'c')",
    "SELECT name, sql FROM sqlite_schema ORDER BY name",
    "SELECT * FROM people",
    "SELECT rowid, * FROM notes",
    `SELECT typeof(value), hex(value) FROM "odd values"`,
    "SELECT rowid, text FROM own('dog')",
    "SELECT rowid, text FROM outside('dogs')",
  ].map((query) => [...storage.sql.exec(query).raw()]);
  return [results, [...storage.kv.list()], await storage.getAlarm()];
}

test("a copy replaces outdated data, and then behaves like an object that was always plain", async () => {
  await lab("created-twice", createTwice).wait(({ storage }) => fill(storage));
  const expected = await inPlain("reference", async (storage) => {
    storage.sql.exec(tables);
    storage.kv.put("durable-raft:moved", "stays");
    await fill(storage);
    return await writeAndDescribe(storage);
  });
  await inPlain("copy", async (storage) => {
    storage.sql.exec(`${tables}; ${rows}; CREATE TABLE dropped (a); INSERT INTO notes VALUES ('old dogs', 'a')`);
    storage.kv.put("durable-raft:moved", "stays");
    for (let key = 0; key < 1500; key += 1) storage.kv.put(`old ${key}`, key);
    await copyToPlain(storage, targetOf("created-twice"), 1, () => undefined);
    expect(await writeAndDescribe(storage)).toEqual(expected);
  });
});

test.for([
  { outcome: "continues within the same move", move: 1, first: "stored" },
  { outcome: "starts again in a later move", move: 3, first: null },
])("an interrupted copy of 6 MB $outcome", async ({ move, first }) => {
  const name = `large-${move}`;
  const source = lab(name, "CREATE TABLE files (id INTEGER PRIMARY KEY, next REFERENCES files, bytes, note)");
  for (let id = 12; id > 0; id -= 1) {
    await source.exec("INSERT INTO files VALUES (?1, nullif(?1 + 1, 13), zeroblob(500000), NULL)", id);
  }
  await inPlain(name, async (storage) => {
    const [onComplete, transaction] = [vi.fn<() => void>(), storage.transactionSync.bind(storage)];
    await storage.setAlarm(4_000_000_000_000);
    vi.spyOn(storage, "transactionSync")
      .mockImplementationOnce(transaction)
      .mockImplementationOnce(() => {
        throw new Error("interrupted");
      });
    await expect(copyToPlain(storage, targetOf(name), 1, onComplete)).rejects.toThrow("interrupted");
    expect(onComplete).not.toHaveBeenCalled();
    storage.sql.exec("UPDATE files SET note = 'stored' WHERE id = 1");
    await copyToPlain(storage, targetOf(name), move, onComplete);
    expect(onComplete).toHaveBeenCalledOnce();
    const summary = storage.sql.exec("SELECT sum(length(bytes)) AS bytes, max(note) AS first FROM files").one();
    expect(summary).toEqual({ bytes: 6_000_000, first });
    expect([[...storage.kv.list()], await storage.getAlarm()]).toEqual([[], null]);
  });
});
