/** Tests moves during which the plain object or the replicated one changes, in virtual time. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { type Replica, replicas } from "../../../src/replicated/replicas.ts";
import { Replicated } from "../../../src/replicated/replicated.ts";
import { hasMoved, moveTables } from "../../../src/replicated/transfer/move.ts";
import { Random } from "../../sim/random.ts";
import { NodeSql } from "../../support/node-sql.ts";
import { TraceHash } from "../../system/trace-hash.ts";
import { Deployment } from "./deployment.ts";

const pending = "CREATE TABLE pending (cents)";
const settled = "CREATE TABLE settled (cents)";

class Till extends Replicated {
  protected override onCreate(): void {
    for (const table of [pending, settled]) this.sql.exec(table);
  }

  settleIn(ms: number): void {
    this.schedule(ms, "settle");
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

let deployment: Deployment;

beforeEach(() => {
  deployment = new Deployment(1, new TraceHash());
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
