/** Tests replicated objects in the real runtime, through the loss of a node. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { CallBudget } from "../../../src/node/transport/call-budget.ts";
import { type DeferredCall, deferCalls } from "../../../src/classes/sandbox/deferred-calls.ts";
import { LeftCalls } from "../../../src/classes/sandbox/deferred-call-queue.ts";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import { isolate, MemoryBudget } from "../../../src/support/memory/memory.ts";
import type { Cart } from "./cart.ts";
import { rowsOf } from "./node-rows.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { CART } = env as unknown as { readonly CART: DurableObjectNamespace<Cart> };

afterEach(() => reset());

test("methods are called by the names of objects, with values, results and errors as they are", async () => {
  const cart = replicas(CART).get("u1");
  const { total, at } = await cart.add("book", 2);
  expect([total, at instanceof Date]).toEqual([2, true]);
  expect(await cart.total()).toBe(2);
  const thrown: unknown = await cart.add("brick", 1000).then(String, (error: unknown) => error);
  expect(thrown).toBeInstanceOf(RangeError);
  expect(thrown).toMatchObject({ message: "The cart is full.", most: 100 });
  expect(await cart.items()).toEqual(new Map([["book", 2]]));
  expect(await replicas(CART).get("u2").total()).toBe(0);
});

test("a statement can return rows that its method does not read", async () => {
  const cart = replicas(CART).get("u6");
  for (const sku of ["a", "b", "c"]) await cart.add(sku);
  expect(await cart.clear()).toBe("a");
  expect(await cart.items()).toEqual(new Map([["after", 1]]));
  expect(await cart.restock()).toBe("after");
  expect(await cart.items()).toEqual(new Map([["after", 1]]));
});

test("a statement that is too long for the platform is its caller's error", async () => {
  const cart = replicas(CART).get("u7");
  // It compiles to 600,000 steps. The platform's limit is undocumented, and has grown before.
  const wide = `v0 AS NOT MATERIALIZED (SELECT 1 FROM items WHERE count IN (${Array(8000).fill(1).join()}))`;
  const views = Array.from(
    { length: 2 },
    (_, at) => `v${at + 1} AS NOT MATERIALIZED (${Array(5).fill(`SELECT * FROM v${at}`).join(" UNION ALL ")})`,
  );
  expect(await cart.first(`WITH ${wide}, ${views.join()} SELECT * FROM v2`).then(String, String)).toContain(
    "SQLITE_NOMEM",
  );
  expect(await cart.add("book")).toMatchObject({ total: 1 });
});

test("a statement ends with its call, however many rows are unread, because it would keep the node from dropping tables", async () => {
  const cart = replicas(CART).get("u8");
  await cart.add("book");
  const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n CROSS JOIN items";
  expect(await cart.first(endless)).toEqual({ i: 1 });
  expect(await cart.next()).toBeUndefined();
});

test("all nodes have the same rows, and an object without its leader goes on", async () => {
  const cart = replicas(CART).get("u3");
  await Promise.all(Array.from({ length: 20 }, (_, at) => cart.add(`sku-${at % 3}`)));
  await runInDurableObject(CART.getByName("u3/n1"), (_, state) => state.abort("lost")).catch(() => undefined);
  await cart.add("sku-0");
  expect(await cart.total()).toBe(21);
  expect(await rowsOf(CART, "u3")).toHaveLength(3);
});

test("the result of a call is kept for as long as its caller may repeat it", async () => {
  const hourMs = 3_600_000;
  await replicas(CART).get("u5", { timeoutMs: hourMs }).add("book");
  const keptMs = (): Promise<number> =>
    runInDurableObject(CART.getByName("u5/n1"), (_, { storage }) => {
      const kept = "SELECT ifnull(max(kept_until_ms) - max(time_ms), 0) AS ms FROM replicated_calls, replicated_state";
      return storage.sql.exec<{ ms: number }>(kept).one().ms;
    });
  await expect.poll(keptMs).toBeGreaterThan(hourMs);
});

test("a method that is called on the object itself reaches no table", async () => {
  await replicas(CART).get("u4").total();
  await runInDurableObject(CART.getByName("u4/n1"), (object: Cart) => {
    expect(() => object.total()).toThrow("through replicas()");
  });
});

test.each([
  ["calls", 100_000, 1],
  ["shortCalls", 1, 100_000],
] as const)("while %s fill their memory, only another of their size is refused", async (use, length, otherLength) => {
  // Other files share this isolate. A call of an object that they have aborted holds its memory until its timeout.
  const own = vi.spyOn(isolate, "memory").mockReturnValue(new MemoryBudget());
  onTestFinished(() => own.mockRestore());
  const cart = replicas(CART).get(use);
  const others = isolate.memory().share(use);
  others.hold(44 * 1024 * 1024, 60_000);
  await expect(cart.add("x".repeat(length))).rejects.toMatchObject({ code: "overloaded", ambiguous: false });
  expect(await cart.add("x".repeat(otherLength))).toHaveProperty("total", 1);
  others.release();
  expect(await cart.add("x".repeat(length))).toHaveProperty("total", 2);
  expect(isolate.memory().usedBytes(use)).toBe(0);
});

const fourCalls = new CallBudget();
fourCalls.configure(["peer"], 1000);

test("the calls that a method has left go through its node a few at a time, although other calls fill the memory", async () => {
  const others = isolate.memory().share("shortCalls");
  others.hold(44 * 1024 * 1024, 60_000);
  const calls: DeferredCall[] = [];
  const endMethod = deferCalls(calls, {}, {});
  // Only the namespace of the node reaches an object.
  const added = Array.from({ length: 10 }, () =>
    replicas({} as typeof CART)
      .get("behind")
      .add("tea"),
  );
  endMethod();
  const limit = vi.fn(() => CART as unknown as DurableObjectNamespace);
  const callQueue = new LeftCalls(limit, fourCalls, () => undefined);
  for (const call of calls) call.make(callQueue);
  await Promise.resolve();
  expect.soft(limit).toHaveBeenCalledTimes(4);
  await Promise.all(added).finally(() => others.release());
  expect(await replicas(CART).get("behind").total()).toBe(10);
  expect(isolate.memory().usedBytes("leftCalls")).toBe(0);
});

test("a method can't leave calls without end, and those that exceed the memory throw at their node", () => {
  const cart = replicas(CART).get("many");
  const calls: DeferredCall[] = [];
  const endMethod = deferCalls(calls, {}, {});
  expect.soft(() => Array.from({ length: 5000 }, () => cart.add("tea"))).toThrow("about 4,000 times");
  endMethod();
  expect(calls.length).toBeGreaterThan(4000);
  const others = isolate.memory().share("leftCalls");
  others.hold(40 * 1024 * 1024, 60_000);
  expect
    .soft(() =>
      calls[0]?.make(
        new LeftCalls(
          (namespace) => namespace,
          fourCalls,
          () => undefined,
        ),
      ),
    )
    .toThrow("fill the memory");
  others.release();
});
