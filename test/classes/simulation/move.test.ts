/** Tests moves and restores during which the plain object or the replicated one changes, in virtual time. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { isHalfRestored } from "../../../src/classes/base/marks.ts";
import { type Replica, replicas } from "../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../src/classes/replicated.ts";
import { moveTables } from "../../../src/classes/transfer/move.ts";
import { hasMoved } from "../../../src/classes/transfer/moved-object.ts";
import { Random } from "../../simulation/core/random.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { TraceHash } from "../../simulation/system/trace-hash.ts";
import { Application, nodes } from "./application.ts";
import { Watcher } from "./watcher.ts";

const pending = "CREATE TABLE pending (cents)";
const settled = "CREATE TABLE settled (cents)";

class Till extends Replicated {
  protected override onCreate(): void {
    for (const table of [pending, settled]) this.sql.exec(table);
  }

  settleIn(ms: number): void {
    this.schedule(ms, "settle");
  }

  settleAfterEffect(): void {
    this.after({ object: "GENERATED", name: "b", call: "totals", args: [], then: "settle" });
  }

  addIn(ms: number): void {
    this.schedule(ms, "add", 1);
  }

  add(cents: number | string): void {
    this.sql.exec("INSERT INTO pending VALUES (?)", cents);
  }

  settle(): void {
    this.sql.exec("INSERT INTO settled SELECT cents FROM pending");
    this.sql.exec("DELETE FROM pending");
  }

  totals(): unknown {
    return ["pending", "settled"].map(
      (table) => this.sql.exec(`SELECT total(cents) AS cents FROM ${table}`).toArray()[0]?.["cents"],
    );
  }
}

let deployment: Application;

beforeEach(() => {
  deployment = new Application(1, new TraceHash());
  deployment.firstClass = Till;
});

afterEach(() => deployment.close());

const pass = (ms: number): Promise<unknown> => deployment.timeline.run(deployment.timeline.nowMs + ms);

async function inWorker<Result>(work: (namespace: never, env: object) => Promise<Result>): Promise<Result> {
  const { actor, env } = deployment.isolate(new Random(1));
  const outcome: { value?: Promise<Result>; isOver?: true } = {};
  deployment.timeline.after(0, actor, () => {
    outcome.value = work(env["GENERATED"] as never, env);
    void outcome.value.catch(() => undefined).finally(() => (outcome.isOver = true));
  });
  while (outcome.isOver !== true) await pass(50);
  return await (outcome.value as Promise<Result>);
}

const use = <Result>(work: (stub: Replica<Till>) => Promise<Result>): Promise<Result> =>
  inWorker((namespace, env) => work(replicas(namespace, env).get("a") as unknown as Replica<Till>));
const move = (ctx: DurableObjectState): Promise<void> =>
  inWorker((namespace, env) => moveTables(ctx, namespace, "a", env));
const totals = (): Promise<unknown> => use((stub) => stub.totals());

/** A plain object with 5 pending cents. `meanwhile` runs before the last pass of a move. */
function plainObject(id: string, meanwhile: (sql: NodeSql) => unknown = () => undefined): DurableObjectState {
  const [sql, values] = [new NodeSql(), new Map<string, unknown>()];
  for (const statement of [pending, settled, "INSERT INTO pending VALUES (5)"]) sql.exec(statement);
  const kv = Object.assign(values, { put: values.set.bind(values) });
  const blockConcurrencyWhile = async (work: () => Promise<void>): Promise<void> => {
    await meanwhile(sql);
    await work();
  };
  return { id, storage: { sql, kv, deleteAll: () => {} }, blockConcurrencyWhile } as unknown as DurableObjectState;
}

test("a scheduled method waits for the end of a move, which would replace a part of what it writes", async () => {
  const plain = plainObject("one", async (sql) => {
    await new Promise((resolve) => setTimeout(resolve, 1000));
    sql.exec("INSERT INTO settled VALUES (2)");
  });
  await use((stub) => stub.settleIn(500));
  await move(plain);
  await pass(100);
  expect(await totals()).toEqual([0, 7]);
});

test("scheduled methods run again ten minutes after a move was given up", async () => {
  await use((stub) => stub.settleIn(500));
  await expect(move(plainObject("one", () => Promise.reject(new Error("reset"))))).rejects.toThrow("reset");
  await pass(660_000);
  expect(await totals()).toEqual([0, 5]);
});

test("a second attempt does not keep the rows of a table that the plain object has dropped", async () => {
  const drops = ["DROP TABLE pending"];
  const plain = plainObject("one", (sql) => drops.splice(0).map((drop) => sql.exec(drop)));
  await expect(move(plain)).rejects.toThrow("no such table");
  await expect(move(plain)).rejects.toThrow("has dropped the table pending");
  expect(hasMoved(plain)).toBe(false);
  plain.storage.sql.exec(pending);
  await move(plain);
  expect(await totals()).toEqual([0, 0]);
});

test("a plain object can't replace the tables that another one has moved", async () => {
  await move(plainObject("one"));
  await use((stub) => stub.settle());
  await expect(move(plainObject("other"))).rejects.toThrow("Another plain object has moved");
  expect(await totals()).toEqual([0, 5]);
});

class MigratedTill extends Till {
  static override readonly version = 2;

  protected override onMigrate(): void {
    this.settle();
  }
}

async function recreate(): Promise<void> {
  const { $admin } = deployment.isolate(new Random(1)).objects.get("a");
  await $admin.delete();
  await $admin.create();
}

async function migrate(): Promise<void> {
  for (const object of deployment.objects.values()) Object.assign(object, { nodeClass: MigratedTill }).crash();
  await Promise.resolve();
}

test.each([
  ["lost", recreate],
  ["migrated", migrate],
])("a move fails if the replicated object has %s its first rows, and can be repeated", async (_, disturb) => {
  const once = [disturb];
  const plain = plainObject("one", () => once.pop()?.());
  await expect(move(plain)).rejects.toThrow("during the move");
  await move(plain);
  expect(await totals()).toEqual([5, 0]);
});

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

test.each([
  ["is scheduled", (stub: Replica<Till>) => stub.settleIn(0)],
  ["gets the result of an effect", (stub: Replica<Till>) => stub.settleAfterEffect()],
])("a method that %s during a move waits for its end", async (_, request) => {
  const plain = plainObject("one", async (sql) => {
    await request(deployment.isolate(new Random(1)).objects.get("a") as unknown as Replica<Till>);
    await sleep(1000);
    sql.exec("INSERT INTO settled VALUES (2)");
  });
  await move(plain);
  await pass(100);
  expect(await totals()).toEqual([0, 7]);
});

test("overdue methods run in the order of their times, after a failed move and after a restore", async () => {
  await use((stub) => stub.settleIn(90_000).then(() => stub.addIn(60_000)));
  const bytes = await use((stub) => stub.$admin.export());
  const fail = (): Promise<void> => move(plainObject("one", () => Promise.reject(new Error("reset"))));
  await expect(fail()).rejects.toThrow("reset");
  await pass(660_000);
  expect.soft(await totals()).toEqual([0, 6]);
  await expect(fail()).rejects.toThrow("reset");
  await use((stub) => stub.$admin.restore(bytes));
  await pass(100);
  expect(await totals()).toEqual([0, 1]);
});

test("a plain object can't replace the tables of one that has moved and has not reported it yet", async () => {
  const plain = plainObject("one");
  plain.blockConcurrencyWhile = (work) => work().then(() => Promise.reject(new Error("reset")));
  await expect(move(plain)).rejects.toThrow("reset");
  expect(hasMoved(plain)).toBe(true);
  await use((stub) => stub.settle());
  await expect(move(plainObject("other"))).rejects.toThrow("Another plain object has moved");
  await move(plain);
  expect(await totals()).toEqual([0, 5]);
});

test("of two moves that begin in the same millisecond, one succeeds with its own rows", async () => {
  const plains = [plainObject("one"), plainObject("other")];
  plains[1]?.storage.sql.exec("UPDATE pending SET cents = 6");
  await inWorker((namespace, env) => Promise.allSettled(plains.map((ctx) => moveTables(ctx, namespace, "a", env))));
  expect(plains.filter(hasMoved)).toHaveLength(1);
  expect(await totals()).toEqual([5 + plains.findIndex(hasMoved), 0]);
});

test("an object that has moved does not report a move to another name as done", async () => {
  const plain = plainObject("one");
  await move(plain);
  await expect(inWorker((namespace, env) => moveTables(plain, namespace, "b", env))).rejects.toThrow('moved to "a"');
});

/** Returns an export of 2 pending cents that takes two steps to restore, and leaves them settled. */
async function largeExport(): Promise<Uint8Array> {
  return await use(async (stub) => {
    // This creates the table that `hasHalf` reads.
    await stub.$admin.restore(await stub.$admin.export());
    for (const cents of ["1", "1"]) await stub.add(cents.padEnd(510_000));
    const bytes = await stub.$admin.export();
    await stub.settle();
    return bytes;
  });
}

const hasHalf = (id: string): boolean => isHalfRestored(deployment.object(`a/${id}`).sql);

async function untilHalfRestored(): Promise<void> {
  while (!nodes.some(hasHalf)) await sleep(1);
}

test("a move is refused during a restore, whose repetition would replace the moved rows", async () => {
  const [bytes, plain] = [await largeExport(), plainObject("one")];
  await inWorker(async (namespace, env) => {
    const moving = untilHalfRestored().then(() => moveTables(plain, namespace, "a", env));
    const restoring = replicas(namespace, env).get("a").$admin.restore(bytes);
    await Promise.all([expect(moving).rejects.toThrow("A restore of this object"), restoring]);
  });
  expect(hasMoved(plain)).toBe(false);
  expect(await totals()).toEqual([2, 0]);
});

test("a restore fails if a recovery has lost its first step, and can be repeated", async () => {
  const setDown = (id: string, isDown: boolean): void =>
    Object.assign(deployment.object(`a/${id}`), { isDown, alarmLagMs: 10_000_000 }).crash();
  for (const id of nodes) setDown(id, false);
  const bytes = await largeExport();
  await use(async ({ $admin }) => {
    setDown("n3", true);
    const recovering = untilHalfRestored().then(async () => {
      await sleep(6);
      for (const id of nodes) setDown(id, true);
      await sleep(500);
      setDown("n3", false);
      await $admin.recover("n3", { confirm: recoveryConfirmation });
    });
    await Promise.all([expect($admin.restore(bytes)).rejects.toThrow("during the restore"), recovering]);
    await $admin.restore(bytes);
  });
  expect(await totals()).toEqual([2, 0]);
});

test("a move fails if it has stalled for so long that scheduled methods ran", async () => {
  const pauses = [660_000];
  const plain = plainObject("one", () => sleep(pauses.pop() ?? 0));
  await use((stub) => stub.settleIn(500));
  await expect(move(plain)).rejects.toThrow("has stalled");
  await move(plain);
  expect(await totals()).toEqual([5, 0]);
});

function tillWith(statements: string): typeof Till {
  return class extends Till {
    protected override onCreate(): void {
      super.onCreate();
      this.sql.exec(statements);
    }
  };
}

test.each([
  ["(a INT PRIMARY KEY)", "NULL", "(a INTEGER PRIMARY KEY)", "has NULL in a"],
  ["(a, b AS (a))", "1", "(a, b)", "generated in the source"],
  ["(a)", "zeroblob(2900)", "(a, b DEFAULT (zeroblob(1997000)))", "too large"],
  ["(a)", "zeroblob(2900)", "(a, b DEFAULT (zeroblob(1997000))); INSERT INTO t VALUES (1, 1)", "too large"],
  ["(a)", "1", "(a); CREATE TABLE more AS SELECT 1 AS a", "no table more"],
])("a restore of %s with %s into %s is refused, and changes nothing", async (from, value, to, cause) => {
  deployment.firstClass = tillWith(`CREATE TABLE t ${from}; INSERT INTO t VALUES (${value})`);
  const bytes = await inWorker((namespace, env) => replicas(namespace, env).get("b").$admin.export());
  deployment.firstClass = tillWith(`CREATE TABLE t ${to}`);
  await use((stub) => stub.add(3));
  await expect(use((stub) => stub.$admin.restore(bytes))).rejects.toThrow(cause);
  expect(await totals()).toEqual([3, 0]);
});

test("a call can't change the tables of a move until its end", async () => {
  const stub = deployment.isolate(new Random(1)).objects.get("a") as unknown as Replica<Till>;
  await move(plainObject("one", () => expect(stub.add(1)).rejects.toThrow("is being moved")));
  await use((moved) => moved.add(2));
  expect(await totals()).toEqual([7, 0]);
});

test("a client that has connected before the end of a move gets the state again", async () => {
  const [watcher, isolate] = [new Watcher("a"), deployment.isolate(new Random(1))];
  deployment.timeline.after(0, isolate.actor, () => void watcher.listen(isolate));
  await move(plainObject("one", () => sleep(1000)));
  await pass(1000);
  expect([watcher.first, watcher.hasMissed]).toEqual([0, true]);
});

test("a table moves while REPLACE keeps giving its first rows new rowids", async () => {
  const table = "CREATE TABLE t (name TEXT PRIMARY KEY, body)";
  deployment.firstClass = tillWith(table);
  const state = { isBlocked: false };
  const plain = plainObject("one", () => (state.isBlocked = true));
  const { sql } = plain.storage;
  sql.exec(table);
  for (let name = 0; name < 1000; name += 1) sql.exec("INSERT INTO t VALUES (?, 0)", name);
  sql.exec("INSERT INTO t VALUES ('large', zeroblob(200000))");
  await inWorker((namespace, env) => {
    const write = async (): Promise<void> => {
      for (; !state.isBlocked; await sleep(2)) {
        sql.exec("REPLACE INTO t SELECT * FROM t WHERE body = 0 ORDER BY rowid LIMIT 1");
      }
    };
    return Promise.all([write(), moveTables(plain, namespace, "a", env)]);
  });
  await pass(1000);
  const select = "SELECT rowid, name FROM t ORDER BY rowid";
  expect(deployment.object("a/n1").sql.exec(select).toArray()).toEqual(sql.exec(select).toArray());
});
