/** Tests how a plain object's tables move into a replicated one while it serves, in the real runtime. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Kysely } from "kysely";
import { DODialect } from "kysely-do";
import { afterEach, expect, test, vi } from "vitest";
import { moveTables } from "../../../src/classes/transfer/move.ts";
import { guardMove, hasMoved } from "../../../src/classes/transfer/moved-object.ts";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import type { Cart } from "./cart.ts";
import type { Sink } from "./gate-objects.ts";
import { LAB, lab } from "./lab.ts";
import { type Moving, movingTables } from "./moving.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { CART, MOVING, SINK } = env as unknown as {
  readonly MOVING: DurableObjectNamespace<Moving>;
  readonly CART: DurableObjectNamespace<Cart>;
  readonly SINK: DurableObjectNamespace<Sink>;
};

afterEach(() => reset());

const insert = "INSERT INTO items VALUES (?, ?, '') ON CONFLICT DO UPDATE SET count = count + excluded.count";

test("a plain object takes writes until its tables have moved, and none is lost", async () => {
  const plain = SINK.getByName("plain");
  /** Adds to the plain object, or after the move to the replicated one, as the class of a user would. */
  const add = (sku: string): Promise<unknown> =>
    runInDurableObject(plain, async (_, state) => {
      if (hasMoved(state)) return await replicas(CART).get("moved").add(sku);
      return state.storage.sql.exec(insert, sku, 1);
    });
  await runInDurableObject(plain, (_, { storage }) => {
    storage.sql.exec("CREATE TABLE items (sku TEXT PRIMARY KEY, count INTEGER NOT NULL, added TEXT NOT NULL)");
    for (let item = 0; item < 2000; item += 1) storage.sql.exec(insert, `${item}-${"x".repeat(500)}`, 0);
  });
  const moving = runInDurableObject(plain, (_, state) => moveTables(state, CART, "moved")).then(() => true);
  let added = 0;
  for (let isOver = false; !isOver || added < 40; isOver = await Promise.race([moving, Promise.resolve(false)])) {
    await add(`new-${added % 7}`);
    added += 1;
    // workerd lets the nodes exchange messages only when it is idle for a moment.
    await scheduler.wait(5);
  }
  for (let late = 0; late < 5; late += 1) await add("late");
  expect(await runInDurableObject(plain, (_, state) => hasMoved(state))).toBe(true);
  expect(await replicas(CART).get("moved").total()).toBe(added + 5);
  expect((await replicas(CART).get("moved").items()).size).toBe(2000 + Math.min(added, 7) + 1);
});

test("calls that overlap share one copy, so that none goes on after the move", async () => {
  const plain = SINK.getByName("twice");
  await runInDurableObject(plain, async (_, state) => {
    state.storage.sql.exec("CREATE TABLE items (sku TEXT PRIMARY KEY, count INTEGER NOT NULL, added TEXT NOT NULL)");
    state.storage.sql.exec(insert, "book", 1);
    const moves = [1, 2].map(() => moveTables(state, CART, "twice"));
    expect(await Promise.allSettled(moves)).toMatchObject([{ status: "fulfilled" }, { status: "fulfilled" }]);
  });
  expect(await replicas(CART).get("twice").total()).toBe(1);
});

test("a restarted object that has asked for its mark keeps it through deleteAll", async () => {
  await runInDurableObject(SINK.getByName("erased"), async (_, state) => {
    state.storage.sql.exec("CREATE TABLE items (sku TEXT PRIMARY KEY, count INTEGER NOT NULL, added TEXT NOT NULL)");
    await moveTables(state, CART, "erased");
  });
  await runInDurableObject(SINK.getByName("erased"), (_, state) => state.abort("restart")).catch(() => undefined);
  await runInDurableObject(SINK.getByName("erased"), async (_, state) => {
    hasMoved(state);
    await state.storage.deleteAll();
    expect(hasMoved(state)).toBe(true);
  });
});

test("a refusal in the last pass of a move does not reset the plain object", async () => {
  await runInDurableObject(SINK.getByName("refused"), async (_, state) => {
    const block = state.blockConcurrencyWhile.bind(state);
    state.blockConcurrencyWhile = (work) => {
      state.storage.sql.exec("CREATE TABLE unknown (a)");
      return block(work);
    };
    await expect(moveTables(state, CART, "refused")).rejects.toThrow("no table unknown");
    expect(hasMoved(state)).toBe(false);
  });
});

function expectOnlyReads({ sql }: DurableObjectStorage): void {
  const writes = ["DELETE FROM items", "UPDATE items SET count = 9 RETURNING sku", "DELETE FROM items; SELECT 1"];
  for (const write of writes) expect(() => sql.exec(write)).toThrow("has moved");
  expect(() => sql.exec(insert, "late", 1)).toThrow("has moved");
  const rows = sql.exec("SELECT DISTINCT count FROM items UNION SELECT 7 ORDER BY 1 DESC");
  expect([...rows.raw()]).toEqual([[7], [2], [1]]);
}

test("a guarded object refuses writes from its move on, also after a restart", async () => {
  await runInDurableObject(SINK.getByName("guarded"), async (_, state) => {
    const { sql } = state.storage;
    sql.exec("CREATE TABLE items (sku TEXT PRIMARY KEY, count INTEGER NOT NULL, added TEXT NOT NULL)");
    guardMove(state);
    sql.exec(insert, "book", 1);
    sql.exec(insert, "pen", 2);
    await moveTables(state, CART, "guarded");
    expectOnlyReads(state.storage);
  });
  await runInDurableObject(SINK.getByName("guarded"), (_, state) => state.abort("restart")).catch(() => undefined);
  await runInDurableObject(SINK.getByName("guarded"), async (_, state) => {
    guardMove(state);
    await scheduler.wait(0);
    expectOnlyReads(state.storage);
    state.storage.sql.exec("DROP TABLE items");
    await state.storage.deleteAll();
    expect(hasMoved(state)).toBe(true);
  });
  expect(await replicas(CART).get("guarded").total()).toBe(3);
});

/** A plain object without a name, and the replicated one that it is to become. */
function movingPair() {
  const id = MOVING.newUniqueId();
  // The nodes of an earlier run can outlive `reset`, and would refuse new ones of their names.
  const name = String(id).slice(0, 16);
  return { name, plain: () => MOVING.get(id), successor: lab(name, movingTables) };
}

test("a constructor migrates a moved object, and no way to write is open from the first call on", async () => {
  const { name, plain } = movingPair();
  const refusals = Array.from({ length: 7 }, () => expect.stringContaining("has moved") as unknown);
  await runInDurableObject(plain(), (_, state) => moveTables(state, LAB, name));
  expect(await plain().writeInEachWay()).toEqual(refusals);
  await runInDurableObject(plain(), (_, state) => state.abort("restart")).catch(() => undefined);
  expect(await plain().writeInEachWay()).toEqual(refusals);
  expect(await plain().describe()).toEqual({ starts: 2, name, listed: 0 });
});

test("the mark of a move shortens no list", async () => {
  const { name, plain } = movingPair();
  const lists = await runInDurableObject(plain(), async (_, state) => {
    const { storage } = state;
    await storage.put({ a: 1, x: 1, y: 1, z: 1 });
    await moveTables(state, LAB, name);
    const entries = storage.kv.list({ limit: 3 });
    const [first] = entries;
    return [[first, ...entries], [...(await storage.list({ limit: 3 }))]].map((list) =>
      list.map((one) => one?.[0]).join(),
    );
  });
  expect(lists).toEqual(["a,x,y", "a,x,y"]);
});

test("a setup that fails stops a plain object, but not one that has moved", async () => {
  const [moved, other] = [movingPair(), movingPair()];
  await runInDurableObject(moved.plain(), (_, state) => moveTables(state, LAB, moved.name));
  for (const { plain } of [moved, other]) {
    await runInDurableObject(
      plain(),
      (_, { storage }) => void storage.sql.exec("CREATE UNIQUE INDEX one ON starts (at)"),
    );
    await runInDurableObject(plain(), (_, state) => state.abort("restart")).catch(() => undefined);
  }
  expect(await moved.plain().describe()).toEqual({ starts: 1, name: moved.name, listed: 0 });
  expect(await moved.plain().writeInEachWay()).not.toContain("written");
  expect(await other.plain().describe().catch(String)).toContain("UNIQUE");
});

test("the mark of a move adds no table that a migrator would find", async () => {
  const { name, plain } = movingPair();
  const list = () =>
    runInDurableObject(plain(), async (_, ctx) => [
      await new Kysely({ dialect: new DODialect({ ctx }) }).introspection.getTables(),
      ctx.storage.sql.exec("SELECT 1; SELECT name FROM main.sqlite_schema WHERE type = ?", "table").toArray(),
      ctx.storage.sql.exec("SELECT name FROM pragma_table_list ORDER BY name").toArray(),
    ]);
  const before = await list();
  expect(before[1]).toEqual([{ name: "starts" }, { name: "notes" }]);
  await runInDurableObject(plain(), (_, state) => moveTables(state, LAB, name));
  expect(await list()).toEqual(before);
  await runInDurableObject(plain(), (_, state) => state.abort("restart")).catch(() => undefined);
  expect(await list()).toEqual(before);
});

test("values move with the rows, so that no concurrent write is lost", async () => {
  const { name, plain, successor } = movingPair();
  const increment = ({ kv }: DurableObjectStorage): void => kv.put("count", (kv.get<number>("count") ?? 0) + 1);
  const add = () =>
    runInDurableObject(plain(), async (_, state) =>
      hasMoved(state) ? await successor.run(({ storage }) => increment(storage)) : increment(state.storage),
    );
  await add();
  const moving = runInDurableObject(plain(), (_, state) => moveTables(state, LAB, name)).then(() => true);
  let added = 1;
  for (let isOver = false; !isOver; isOver = await Promise.race([moving, scheduler.wait(5).then(() => false)])) {
    await add();
    added += 1;
  }
  expect(await successor.read(({ storage }) => [...storage.kv.list()])).toEqual([["count", added]]);
});

/** Moves the object, and runs `meanwhile` with each call of the last pass. */
function moveWith(state: DurableObjectState, name: string, meanwhile: () => unknown): Promise<void> {
  const blocks = vi.spyOn(state, "blockConcurrencyWhile");
  const getByName = (node: string) => ({
    fetch: async (url: string, init: RequestInit) => {
      if (blocks.mock.calls.length > 0 && !hasMoved(state)) await meanwhile();
      return await LAB.getByName(node).fetch(url, init);
    },
  });
  return moveTables(state, { getByName } as unknown as typeof LAB, name).finally(() => blocks.mockRestore());
}

test("a method that goes on during the last pass loses neither its row nor its value", async () => {
  const { name, plain, successor } = movingPair();
  await runInDurableObject(plain(), async (_, state) => {
    const waits = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    void waits[0]!.promise.then(() => state.storage.sql.exec("INSERT INTO notes VALUES ('late')"));
    void waits[1]!.promise.then(() => state.storage.kv.put("late", 1));
    await moveWith(state, name, () => waits.shift()?.resolve());
  });
  expect(await successor.exec("SELECT * FROM notes")).toEqual([["late"]]);
  expect(await successor.read(({ storage }) => storage.kv.get("late"))).toBe(1);
});

test.each([
  ["DROP", ({ sql }: DurableObjectStorage) => void sql.exec("DROP TABLE notes")],
  ["deleteAll", (storage: DurableObjectStorage) => storage.deleteAll()],
])("nor is its %s lost", async (_name, erase) => {
  const { name, plain, successor } = movingPair();
  await runInDurableObject(plain(), async (_, state) => {
    state.storage.sql.exec("INSERT INTO notes VALUES ('erased')");
    const erasures = [erase];
    await moveWith(state, name, async () => {
      await erasures.pop()?.(state.storage);
      state.storage.sql.exec(movingTables);
    });
  });
  expect(await successor.exec("SELECT * FROM notes")).toEqual([]);
});

test("values of many pages arrive as they are at the end, also after a failed attempt", async () => {
  const { name, plain, successor } = movingPair();
  const all = await runInDurableObject(plain(), async (_, state) => {
    const { kv } = state.storage;
    for (let at = 0; at < 12; at += 1) kv.put(`k${at}é`, new Map([[BigInt(at), "v".repeat(99_000)]]));
    kv.put("match", /a/.exec("a"));
    await expect(moveTables(state, LAB, name)).rejects.toThrow('"match" contains an array with named properties');
    await expect(successor.run(({ storage }) => storage.kv.put("own", 1))).rejects.toThrow("is being moved here");
    for (const key of ["match", "k0é"]) kv.delete(key);
    const changes = [() => kv.delete("k1é"), () => kv.put("", new Date(5)), () => kv.put("k4é", null)];
    await moveWith(state, name, () => changes.shift()?.());
    return [...kv.list()];
  });
  expect(all).toHaveLength(11);
  expect(await successor.read(({ storage }) => [...storage.kv.list()])).toEqual(all);
});

test("tables can be dropped after a move of values, also after one that has failed", async () => {
  const { name, plain } = movingPair();
  await runInDurableObject(plain(), async (_, state) => {
    const { kv, sql } = state.storage;
    for (const key of ["b", "c"]) kv.put(key, 1);
    kv.put("a", /a/.exec("a"));
    await expect(moveTables(state, LAB, name)).rejects.toThrow("named properties");
    expect(() => sql.exec("CREATE TABLE spare (a); DROP TABLE spare")).not.toThrow();
    kv.delete("a");
    await moveTables(state, LAB, name);
    expect(() => sql.exec("DROP TABLE notes")).not.toThrow();
  });
});

test("a second object that moves to a name leaves its values alone", async () => {
  const { name, plain, successor } = movingPair();
  await runInDurableObject(plain(), (_, state) => moveTables(state, LAB, name));
  await successor.run(({ storage }) => storage.kv.put("own", 1));
  await runInDurableObject(SINK.getByName(name), async (_, state) => {
    guardMove(state);
    state.storage.kv.put("other", 2);
    await expect(moveTables(state, LAB, name)).rejects.toThrow("would replace the values");
    state.storage.kv.delete("other");
    await moveTables(state, LAB, name);
  });
  expect(await successor.read(({ storage }) => [...storage.kv.list()])).toEqual([["own", 1]]);
});
