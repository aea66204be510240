/** Tests that ordinary code of a wrapped class neither keeps Raft waiting nor costs its instance, in virtual time. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { type Replica, replicate } from "../../../src/index.ts";
import { outsideRuns, presentRun } from "../../../src/classes/sandbox/late-code.ts";
import { instanceGatesOf } from "../../../src/classes/sandbox/instance-gates-of.ts";
import type { InstanceGates } from "../../../src/classes/wrapped/instance-gates.ts";
import { Random } from "../../simulation/core/random.ts";
import { Actor } from "../../simulation/system/timeline.ts";
import { TraceHash } from "../../simulation/system/trace-hash.ts";
import { Application, nodes } from "./application.ts";

let deployment: Application;
let instances: number;
let gates: InstanceGates;
const locked: WeakRef<object>[] = [];
/** How many steps of work have run at each virtual time. Code takes none, as on Cloudflare, so these have run without a pause. */
let stepsAt: Map<number, number>;

const nap = (delayMs: number): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, delayMs));
const unseenWait = (): Promise<unknown> => outsideRuns(() => nap(1));

function step(): void {
  const { nowMs } = deployment.timeline;
  stepsAt.set(nowMs, (stepsAt.get(nowMs) ?? 0) + 1);
}

class Shop {
  private readonly ctx: DurableObjectState;
  private readonly storage: DurableObjectStorage;
  private isStopped = false;
  private readonly polls: (() => void)[] = [];

  constructor(ctx: DurableObjectState) {
    instances += 1;
    this.ctx = ctx;
    this.storage = ctx.storage;
  }

  /** @param shownMs by how much the clock of the node advances */
  async work(kind: "write" | "read" | "later turn", shownMs: number): Promise<void> {
    if (kind === "later turn") await nap(1000 - (deployment.timeline.nowMs % 1000));
    step();
    deployment.timeline.current.skewMs += shownMs;
    if (kind !== "read") this.storage.kv.put("n", 1);
  }

  async job(): Promise<string> {
    for (let left = 2000; left > 0 && !this.isStopped; left -= 1) await nap(0);
    return this.isStopped ? "stopped" : "ran to its end";
  }

  stop(): void {
    this.isStopped = true;
  }

  poll(): Promise<string> {
    gates = instanceGatesOf(presentRun()?.instance ?? null) as InstanceGates;
    return new Promise((resolve) => this.polls.push(() => resolve("published")));
  }

  publish(): number {
    return this.polls.splice(0).map((end) => end()).length;
  }

  async lock(): Promise<void> {
    locked.push(new WeakRef(await this.ctx.blockConcurrencyWhile(() => Promise.resolve({}))));
  }

  async writeInParts(): Promise<number> {
    for (let part = 0; part < 10; part += 1) {
      this.storage.kv.put(`part ${part}`, "x".repeat(1_000_000));
      await nap(0);
    }
    return this.keys().length;
  }

  keys(): string[] {
    return Array.from(this.storage.kv.list(), ([key]) => key);
  }

  async orders(count: number, bytesBefore: number, areAtOnce: boolean): Promise<number> {
    this.storage.kv.put("before", "x".repeat(bytesBefore));
    const orders = [];
    for (let id = 0; id < count; id += 1) {
      const order = this.storage.transaction(async (open) => {
        await open.put(`order ${id}`, 1);
        if (id === count - 2) throw new Error("invalid");
      });
      orders.push(order);
      if (!areAtOnce) await order.catch(String);
    }
    await Promise.allSettled(orders);
    return this.keys().length;
  }

  async countInTransactions(count: number): Promise<unknown> {
    for (let left = count; left > 0; left -= 1) {
      await this.storage.transaction(async (open) => {
        step();
        await open.put("n", ((await open.get<number>("n")) ?? 0) + 1);
      });
    }
    return this.storage.kv.get("n");
  }

  /** The callback yields, as the scheduler of Effect does, and leaves a timer behind. */
  async yieldInTransaction(): Promise<string[]> {
    const undone = this.storage.transaction(async (open) => {
      await nap(0);
      await open.put("undone", 1);
      setTimeout(() => this.storage.kv.put("timer", 1), 0);
      throw new Error("invalid");
    });
    await undone.catch(String);
    await nap(10);
    return this.keys();
  }

  async writeAfterRollback(): Promise<void> {
    const undone = this.storage.transaction(async (open) => {
      await open.put("undone", 1);
      open.rollback();
      await this.storage.put("lost", 1);
    });
    await undone.catch(String);
  }

  async drawAroundTransactions(): Promise<number> {
    const drawn = new Set([Math.random()]);
    for (let left = 2; left > 0; left -= 1) {
      drawn.add(await this.storage.transaction(() => Promise.resolve(Math.random()))).add(Math.random());
    }
    return drawn.size;
  }

  /** Its first turn is not applied yet when the second one runs. Returns the keys that are left. */
  async useKeysUnseen(count: number): Promise<unknown> {
    const { kv } = this.storage;
    for (let key = 0; key < count; key += 1) kv.put(`${key}`, key);
    await unseenWait();
    for (let key = 0; key < count; key += 1) {
      kv.put("sum", (kv.get<number>("sum") ?? 0) + (kv.get<number>(`${key}`) ?? Number.NaN));
      if (!kv.delete(`${key}`) || kv.get(`${key}`) !== undefined) throw new Error(`${key} is wrong.`);
    }
    return [...kv.list()];
  }

  async eraseUnseen(): Promise<unknown> {
    await unseenWait();
    this.storage.kv.put("new", 1);
    void this.storage.deleteAll();
    this.storage.kv.put("newest", 1);
    return [...(await this.storage.get(["before", "new", "newest"])).keys()];
  }

  async selectUnseen(pending: number, reads: number): Promise<string> {
    for (let key = 0; key < pending; key += 1) this.storage.kv.put("n", key);
    await unseenWait();
    for (let left = reads; left > 0; left -= 1) this.storage.sql.exec("SELECT 1").toArray();
    return "done";
  }
}

class Wrapped extends replicate(Shop) {}

beforeEach(async () => {
  deployment = new Application(1, new TraceHash(), { nodeClass: Wrapped });
  [instances, stepsAt] = [0, new Map<number, number>()];
  await call((stub) => stub.keys());
});

afterEach(() => deployment.close());

/** Returns the result, or the text of the error. */
async function call(work: (stub: Replica<Shop>) => Promise<unknown>, timeoutMs = 10_000): Promise<unknown> {
  const [{ timeline }, { actor, objects }] = [deployment, deployment.isolate(new Random(1, "caller"))];
  const outcomes: unknown[] = [];
  const start = async (): Promise<unknown> =>
    outcomes.push(await work(objects.get("a", { timeoutMs }) as never).catch(String));
  timeline.after(0, actor, () => void start());
  await timeline.run(timeline.nowMs + 600_000, () => outcomes.length > 0);
  return outcomes[0];
}

describe.for(["write", "read", "later turn"] as const)("60 concurrent calls that work in a %s", (kind) => {
  async function mostAtOnce(shownMs: number): Promise<number> {
    const results = await call((stub) => Promise.all(Array.from({ length: 60 }, () => stub.work(kind, shownMs))));
    expect([results, instances]).toEqual([Array.from({ length: 60 }), 1]);
    return Math.max(...stepsAt.values());
  }

  test("pause for Raft after a count if the clock stands still", async () => {
    expect(await mostAtOnce(0)).toBeLessThanOrEqual(32);
  });

  test("pause for Raft after half a heartbeat if the clock runs", async () => {
    expect(await mostAtOnce(10)).toBeLessThanOrEqual(5);
  });
});

test("blockConcurrencyWhile() keeps no result of its callbacks", async () => {
  for (let left = 5; left > 0; left -= 1) await call((stub) => stub.lock());
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  expect(locked.map((result) => result.deref())).toEqual(Array.from({ length: 5 }));
});

describe("a call that waits for another one", () => {
  test("gives up its slot when its caller has gone", async () => {
    const { timeline } = deployment;
    const { objects } = deployment.isolate(new Random(1, "caller"));
    const caller = new Actor("leaving");
    timeline.after(0, caller, () => void (objects.get("a") as unknown as Replica<Shop>).poll());
    await timeline.run(timeline.nowMs + 1000, () => false);
    expect([gates.calls.size, gates.isBusy]).toEqual([1, true]);
    const { size } = gates.instance.cleanups;
    caller.alive = false;
    await timeline.run(timeline.nowMs + 45_000, () => false);
    expect([gates.calls.size, gates.isBusy, gates.instance.cleanups.size]).toEqual([0, false, size - 1]);
  });

  test.for([5000, 400_000])("keeps it for minutes while a caller with a timeout of %i ms waits", async (timeoutMs) => {
    const publish = (stub: Replica<Shop>): Promise<number> => nap(300_000).then(() => stub.publish());
    expect(await call((stub) => Promise.all([stub.poll(), publish(stub)]), timeoutMs)).toEqual(["published", 1]);
  });

  test("is interrupted if all slots are taken, but the call that ends the others runs", async () => {
    const results = await call(async (stub) => {
      const first = stub.poll();
      await nap(100);
      while (gates.calls.size < 5000) gates.calls.add({ state: "valid" });
      return [await stub.poll().catch(String), await stub.publish(), await first];
    });
    expect(results).toEqual([expect.stringMatching(/interrupted.*5000 calls/), 2, "published"]);
  });
});

describe("setTimeout() without a delay", () => {
  test("lets another call stop a job", async () => {
    const [result] = (await call((stub) => Promise.all([stub.job(), nap(50).then(() => stub.stop())]))) as [string];
    expect(result).toBe("stopped");
  });

  test("ends the turn, so that 10 MB can be written in parts", async () => {
    expect([await call((stub) => stub.writeInParts()), instances]).toEqual([10, 1]);
  });

  test("can be awaited within a transaction, and one that is left behind is not undone with it", async () => {
    expect([await call((stub) => stub.yieldInTransaction()), instances]).toEqual([["timer"], 1]);
  });
});

describe("storage.transaction()", () => {
  test.for<[string, number, number, boolean]>([
    ["is the 119th of its call", 120, 1, false],
    ["follows 1.1 MB of writes", 2, 1_100_000, false],
    ["is one of three at once", 3, 1, true],
  ])("is undone alone, on every node, if it %s", async ([, count, bytesBefore, areAtOnce]) => {
    expect([await call((stub) => stub.orders(count, bytesBefore, areAtOnce)), instances]).toEqual([count, 1]);
    await call(() => nap(1000));
    const rows = nodes.map((id) =>
      deployment.object(`a/${id}`).sql.exec("SELECT key FROM replicated_values").toArray(),
    );
    expect(rows.map(({ length }) => length)).toEqual([count, count, count]);
  });

  test("pauses for Raft in a long loop, and keeps other calls out meanwhile", async () => {
    const results = await call((stub) =>
      Promise.all([stub.countInTransactions(450), nap(2).then(() => stub.countInTransactions(1))]),
    );
    expect([results, instances]).toEqual([[450, 451], 1]);
    expect(Math.max(...stepsAt.values())).toBeLessThanOrEqual(200);
  });

  test("fails only its call if that writes between rollback() and the end of the transaction", async () => {
    expect(await call((stub) => stub.writeAfterRollback())).toContain("Await it first");
    expect([await call((stub) => stub.keys()), instances]).toEqual([[], 1]);
  });

  test("does not repeat the random numbers of its turn", async () => {
    expect(await call((stub) => stub.drawAroundTransactions())).toBe(5);
  });
});

describe("after an unseen wait", () => {
  test("a long loop reads, writes and deletes keys, also those that are not applied yet", async () => {
    expect([await call((stub) => stub.useKeysUnseen(600)), instances]).toEqual([[["sum", 300 * 599]], 1]);
  });

  test("a read of keys sees an earlier deleteAll()", async () => {
    await call((stub) => stub.orders(0, 1, false));
    expect(await call((stub) => stub.eraseUnseen())).toEqual(["newest"]);
  });

  test("the waiting changes of other turns do not count against a loop of SQL", async () => {
    expect([await call((stub) => stub.selectUnseen(900, 230)), instances]).toEqual(["done", 1]);
  });
});
