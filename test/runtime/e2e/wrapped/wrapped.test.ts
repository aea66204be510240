/** Tests that a class of `replicate()` does what the plain one does, in the real runtime. */

import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { Random } from "../../../simulation/core/random.ts";
import { steady } from "../../../harness/steady-timing.ts";
import type { Step } from "../../workers/wrapped-classes.ts";
import type { Order } from "../../workers/wrapped-worker.ts";
import { patience } from "../patience.ts";

let miniflare: Awaited<ReturnType<typeof startWorkers>>;

beforeAll(async () => {
  miniflare = await startWorkers([
    {
      name: "app",
      entry: "test/runtime/workers/wrapped-worker.ts",
      objects: {
        PLAIN: "Plain",
        BARE: "Bare",
        BASED: "Based",
        PLAIN_REMINDER: "PlainReminder",
        WRAPPED_REMINDER: "WrappedReminder",
        REPLICATED_REMINDER: "ReplicatedReminder",
      },
      services: { MAIL: { worker: "app", exportName: "Mail" } },
      // A node that was cut off needs a snapshot.
      variables: {
        ...steady,
        RAFT_LOG: { keepEntries: 3, maxEntries: 6 },
      },
      compatibilityDate: readDeployment().compatibilityDate,
    },
  ]);
});

afterAll(() => miniflare.dispose());

function objectOf(on: Order["on"], name: string): (action: string, ...steps: Step[]) => Promise<unknown> {
  return async (action, ...steps) => {
    const body = JSON.stringify({ on, name, action, steps });
    return await (await fetch(await miniflare.unsafeGetDirectURL("app"), { method: "POST", body })).json();
  };
}

const farMs = 4_000_000_000_000;
const tables = ["a", "b", "c"];
const everything: Step[] = [
  ["list"],
  ["getAlarm"],
  ...tables.map((table): Step => ["try", "", ["sql", `SELECT * FROM ${table} ORDER BY id`]]),
];

function creation(random: Random, table: string): string {
  const id = `id INTEGER PRIMARY KEY ${random.pick(["", "AUTOINCREMENT"])}`;
  return `CREATE TABLE IF NOT EXISTS ${table} (${id}, n ${random.pick(["", "UNIQUE", "CHECK (n < 9)"])})`;
}

function stepOf(random: Random): Step {
  const [table, n] = [random.pick(tables), random.pick([1, 2, 3, 4, 5, 6, 7])];
  const insertion = `INSERT INTO ${table} (n) VALUES (${n}) RETURNING *`;
  const text = random.pick([
    insertion,
    ...Array<string>(3).fill(`${creation(random, table)}; ${insertion}`),
    `UPDATE ${table} SET n = n + ${n} WHERE id = 1`,
    `DELETE FROM ${table} WHERE n = ${n}`,
    `ALTER TABLE ${table} ADD COLUMN c${n % 2} DEFAULT ${n}`,
    `CREATE INDEX ${table}_n ON ${table} (n)`,
    `${creation(random, "b")};
      CREATE TRIGGER IF NOT EXISTS copy AFTER INSERT ON a BEGIN INSERT OR IGNORE INTO b (n) VALUES (NEW.n); END`,
    "DROP TABLE IF EXISTS c",
  ]);
  return random.pick<Step>([
    ["sql", text],
    ["try", "", ["sql", text]],
    ["block", "", ["sql", text]],
    ["try", "", ["undo", text]],
    random.pick<Step>([["put", table, { n }], ["delete", table], ["count"], ["count"]]),
    random.pick<Step>([["throw"], ["throw"], ["erase"], ["name"], ["setAlarm", "", farMs + n]]),
  ]);
}

test.each([1, 2, 3])(
  "generated calls equal those of a plain object through evictions and lost leaders, seed %i",
  async (seed) => {
    const random = new Random(seed, "wrapped");
    const [plain, wrapped] = [objectOf("PLAIN", `s${seed}`), objectOf(seed % 2 === 0 ? "BARE" : "BASED", `s${seed}`)];
    await plain("define", ...tables.slice(0, seed % 3).map((table): Step => ["sql", creation(random, table)]));
    for (let at = 1; at < 50; at += 1) {
      if (at % 10 === 0) await wrapped(at % 20 === 0 ? "loseLeader" : "evict");
      const action = random.pick(["call", "fetch"]);
      const steps = [...Array.from({ length: 3 }, () => stepOf(random)), ...everything];
      expect({ steps, result: await wrapped(action, ...steps) }).toEqual({
        steps,
        result: await plain(action, ...steps),
      });
    }
  },
);

test.each<[string, Step]>([
  ["call", ["count"]],
  ["fetch", ["count"]],
  ["call", ["throw"]],
])("nothing leaves before a majority has the rows: %s, %s", async (action, last) => {
  const object = objectOf("BARE", `gate-${action}-${last[0]}`);
  await object("call", ["count"]);
  await object("clearMails");
  const result = object(action, ["cutOff"], ["count"], ["mail"], last);
  await expect.poll(() => object("isCutOff"), patience).toBe(true);
  expect(await Promise.race([result, sleep(300, "held")])).toBe("held");
  expect(await object("mails")).toEqual([]);
  // If the entry is lost, the call runs again and cuts the nodes off again.
  await expect.poll(() => Promise.race([result, object("heal")]), patience).not.toBeNull();
  expect(await object("call", ["list"])).toEqual([[["count", last[0] === "throw" ? 2 : 3]]]);
});

test("the calls of bindings leave after the commit", async () => {
  const object = objectOf("BARE", "mail");
  await object("clearMails");
  await object("call", ["mail"]);
  await expect
    .poll(async () => new Set((await object("mails")) as string[]), patience)
    .toEqual(new Set(["env", "exports", "field", "imported", "waitUntil"]));
});

test("what can't work fails with its remedy and writes nothing", async () => {
  const object = objectOf("BASED", "refused");
  const dangling = "CREATE TABLE a (n); CREATE TRIGGER copy AFTER INSERT ON a BEGIN DELETE FROM b; END";
  expect(await object("call", ["count"], ["sql", dangling])).toContain("no such table: main.b");
  expect(await object("direct")).toContain("Use replicas(binding)");
  expect(await object("fetch", ["put", "a", "x".repeat(1_100_000)])).toContain("at most 1 MiB");
  expect(await object("call", ["count"])).toEqual([1]);
  expect(await object("fetch", ["put", "a", "x".repeat(1_048_000)], ["list"])).toContain(201);
});

test("an alarm that throws keeps its writes and is retried, in an object with any name", async () => {
  const name = "Zoë's room/1";
  const object = objectOf("BARE", name);
  await object("fetch", ["setAlarm", "", Date.now()]);
  await expect
    .poll(() => object("call", ["list"], ["getAlarm"]), { ...patience, interval: 300 })
    .toEqual([[0, 1].map((count) => [`alarm ${count}`, name]), null]);
});

test.for(["PLAIN_REMINDER", "WRAPPED_REMINDER", "REPLICATED_REMINDER"] as const)(
  "%s sees its alarm in the constructor that it wakes and between retries, but not in the handler",
  async (on) => {
    const object = objectOf(on, "reminder");
    const atMs = await object("call", ["setAlarm"]);
    await object("evict");
    await expect.poll(() => object("sightings"), patience).toContainEqual([atMs, atMs, null]);
    await expect.poll(() => object("call"), patience).toBe(atMs);
  },
);

const insert: Step = ["sql", "INSERT INTO rows SELECT count(*) FROM rows"];
const abort: Step = ["abort"];

test.for<[string, Step[]]>([
  ["writes that are only awaited", [["count"], insert, abort]],
  ["sync()", [["count"], insert, ["sync"], ["count"], insert, abort]],
  ["deleteAll()", [["erase"], ["count"], abort]],
  ["a transaction", [["transaction", "", [["count"], insert]], insert, abort]],
  ["half a transaction", [["transaction", "", [insert, ["transaction", "", [["count"]]], abort]]]],
  ["many transactions", [...Array.from({ length: 120 }, (): Step => ["transaction", "", [insert]]), abort]],
  ["blockConcurrencyWhile()", [["block", "", insert], ["count"], abort]],
  ["an error in blockConcurrencyWhile()", [insert, ["sync"], ["failBlock"], abort]],
  ["definitions", [["sql", "ALTER TABLE rows ADD more"], ["sync"], ["sql", "DROP TABLE rows"], abort]],
  ["sync(), if the class catches it,", [insert, ["sync"], ["try", "", abort], insert, ["sync"]]],
])("abort() after %s keeps what a plain object keeps", async ([name, steps]) => {
  const tell = async (on: Order["on"]): Promise<unknown> => {
    const object = objectOf(on, name);
    await object("define", ["sql", "CREATE TABLE IF NOT EXISTS rows (n)"]);
    await object("call", ["count"], insert);
    expect(await object("call", ...steps)).toBe("Error: aborted");
    return await object("call", ["list"], ["count"], ["sql", "SELECT * FROM rows"]);
  };
  expect(await tell("BASED")).toEqual(await tell("PLAIN"));
});

test("a unique id is found by its text, and a stub keeps the order of its calls", async () => {
  const object = objectOf("BARE", "ordered");
  const [id, results] = (await object("unique", ["count"], ["id"], ["name"])) as unknown[];
  expect([id, results]).toEqual([expect.stringMatching(/^[\da-f]{64}$/), [2, id, null]]);
  expect(await object("together", ["count"], ["count"], ["count"])).toEqual([[1], [2], [3]]);
});

test("a move and a restore bring the definitions, rows, values and alarm", async () => {
  const schema = `CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT, n TEXT); CREATE UNIQUE INDEX a_n ON a (n);
    CREATE TABLE b (id REFERENCES a ON DELETE CASCADE); CREATE VIEW c AS SELECT * FROM a;
    CREATE VIRTUAL TABLE words USING fts5(n, content = 'a', content_rowid = 'id');
    CREATE TRIGGER copy AFTER INSERT ON a BEGIN
      INSERT INTO b VALUES (NEW.id); INSERT INTO words (rowid, n) VALUES (NEW.id, NEW.n); END;
    INSERT INTO a (n) VALUES ('red fox')`;
  const before: Step[] = [["sql", schema], ["count"], ["setAlarm", "", farMs]];
  const insertion: Step = ["try", "", ["sql", "INSERT INTO a (n) VALUES ('red hen')"]];
  const after: Step[] = [
    insertion,
    insertion,
    ["count"],
    ["sql", "SELECT n FROM words('red')"],
    ...everything,
    ["erase"],
    ...everything,
  ];
  for (const name of ["staying", "moving in"]) await objectOf("PLAIN", name)("call", ...before);
  await objectOf("BASED", "whole copy")("call", ["sql", "CREATE TABLE b (other); CREATE TABLE d AS SELECT 1 AS n"]);
  expect(await objectOf("BASED", "staying")("move")).toContain("Call guardMove(ctx)");
  for (const action of ["move", "copy"]) expect(await objectOf("BASED", "moving in")(action)).toBeNull();
  const expected = await objectOf("PLAIN", "staying")("call", ...after);
  expect(expected).toContainEqual([{ n: "red fox" }, { n: "red hen" }]);
  for (const name of ["moving in", "whole copy", "streamed copy"]) {
    expect(await objectOf("BASED", name)("call", ...after)).toEqual(expected);
  }
});
