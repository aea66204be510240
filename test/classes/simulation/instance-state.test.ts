/** Tests the size, the pragmas, the locks and the aborts of a wrapped class where the random stories do not reach, in virtual time. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { replicate } from "../../../src/index.ts";
import { outsideRuns } from "../../../src/classes/sandbox/late-code.ts";
import { Random } from "../../simulation/core/random.ts";
import { TraceHash } from "../../simulation/system/trace-hash.ts";
import { Application, nodes } from "./application.ts";

type Work = (ctx: DurableObjectState) => unknown;

let deployment: Application;
let works: readonly Work[];
let onAlarm: Work;

class Runner {
  private readonly ctx: DurableObjectState;

  constructor(ctx: DurableObjectState) {
    this.ctx = ctx;
  }

  async run(position: number): Promise<unknown> {
    return await works[position]?.(this.ctx);
  }

  async alarm(): Promise<void> {
    await onAlarm(this.ctx);
  }
}

beforeEach(
  () => void (deployment = new Application(1, new TraceHash(), { nodeClass: class extends replicate(Runner) {} })),
);
afterEach(() => deployment.close());

const wait = (ms: number): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, ms));
const waitUnseen = (ms: number): Promise<unknown> => outsideRuns(() => wait(ms));
const pass = (ms: number): Promise<unknown> => deployment.timeline.run(deployment.timeline.nowMs + ms, () => false);
const exec = (text: string): Promise<unknown[]> =>
  call(({ storage }) => [...storage.sql.exec(text).raw<number[]>()].join());
const upTo = (last: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${last})`;

/** Runs each function in a call of its own, all at once. Returns their results, or the texts of their errors. */
async function call(...given: Work[]): Promise<unknown[]> {
  const [{ timeline }, { actor, objects }] = [deployment, deployment.isolate(new Random(1, "caller"))];
  const outcomes: unknown[] = [];
  const start = async (at: number): Promise<unknown> =>
    outcomes.push(await (objects.get("a") as unknown as Runner).run(at).catch(String));
  works = given;
  for (const at of given.keys()) timeline.after(0, actor, () => void start(at));
  await timeline.run(timeline.nowMs + 600_000, () => outcomes.length === given.length);
  return outcomes;
}

test.for([50_000, 400])("a class that trims rows of %i bytes by databaseSize keeps nearly its limit", async (bytes) => {
  await exec(`CREATE TABLE log (text); ${upTo(1_200_000 / bytes)} INSERT INTO log SELECT zeroblob(${bytes}) FROM n`);
  await call(({ storage: { sql } }) => {
    for (let id = 1; sql.databaseSize > 1_000_000 && id <= 3000; id += 1) {
      sql.exec("DELETE FROM log WHERE rowid = ?", id);
    }
  });
  const keptBytes = Number(await exec("SELECT total(length(text)) FROM log"));
  expect(keptBytes).toBeGreaterThan(900_000);
  expect(keptBytes).toBeLessThan(1_000_000);
  expect(await call(({ storage }) => storage.deleteAll().then(() => storage.sql.databaseSize))).toEqual([4096]);
});

test("a deletion of many parents without foreign keys keeps their children on every node", async () => {
  await exec(`PRAGMA foreign_keys = OFF; CREATE TABLE users (id INTEGER PRIMARY KEY);
    CREATE TABLE orders (user INTEGER REFERENCES users ON DELETE CASCADE);
    ${upTo(10_100)} INSERT INTO users SELECT i FROM n; INSERT INTO orders VALUES (1), (2)`);
  expect(await exec("DELETE FROM users; SELECT changes()")).toEqual(["10100"]);
  await pass(10_000);
  const select = "SELECT (SELECT count(*) FROM users) AS users, count(*) AS orders FROM orders";
  for (const id of nodes) {
    expect(deployment.object(`a/${id}`).sql.exec(select).toArray()).toEqual([{ users: 0, orders: 2 }]);
  }
});

test("foreign keys stay off until the instance ends, unless a plain object would have ignored the pragma", async () => {
  await exec("CREATE TABLE notes (text); PRAGMA foreign_keys = OFF");
  expect(await exec("PRAGMA foreign_keys")).toEqual(["1"]);
  await exec("PRAGMA foreign_keys = OFF");
  expect(await exec("PRAGMA foreign_keys")).toEqual(["0"]);
  await call((ctx) => ctx.abort());
  expect(await exec("PRAGMA foreign_keys")).toEqual(["1"]);
});

test.for([
  ["ALTER TABLE notes ADD COLUMN text", "0"],
  ["CREATE TABLE notes (text)", "0"],
  ["INSERT INTO missing VALUES (1)", "0"],
  ["INSERT INTO notes VALUES (NULL)", "1"],
  ["INSERT INTO notes VALUES (json('{'))", "1"],
  ["DELETE FROM notes WHERE 0", "1"],
  ["ANALYZE", "1"],
] as const)("after %s and an OFF, other calls find foreign_keys = %s while a timer runs", async ([text, expected]) => {
  await exec("CREATE TABLE notes (text NOT NULL)");
  await call(({ storage: { sql } }) => {
    try {
      sql.exec(text);
    } catch {
      // Constructors ignore such errors.
    }
    sql.exec("PRAGMA foreign_keys = OFF");
    setInterval(() => undefined, 1000);
  });
  expect(await exec("PRAGMA foreign_keys")).toEqual([expected]);
});

test("locks that are requested and ended after unseen waits run one after the other", async () => {
  const add: Work = async (ctx) => {
    await waitUnseen(3000);
    return await ctx.blockConcurrencyWhile(async () => {
      const count = (ctx.storage.kv.get<number>("count") ?? 0) + 1;
      await waitUnseen(3000);
      ctx.storage.kv.put("count", count);
      return count;
    });
  };
  expect(await call(add, add, add)).toEqual([1, 2, 3]);
});

test.for([
  ["no wait", () => Promise.resolve()],
  ["a known wait", wait],
  ["an unseen wait", waitUnseen],
] as const)("an alarm that aborts after %s is retried until it passes retryAlarm: false", async ([, pause]) => {
  let runs = 0;
  onAlarm = async (ctx) => {
    runs += 1;
    await pause(100);
    ctx.abort("given up", { retryAlarm: runs < 2 });
  };
  await call(({ storage }) => storage.setAlarm(Date.now() + 1000));
  await pass(60_000);
  expect([runs, await call(({ storage }) => storage.getAlarm())]).toEqual([2, [null]]);
});
