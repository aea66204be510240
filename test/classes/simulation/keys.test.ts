/** Tests the keys with which callers repeat a call of a method, in virtual time. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { ApiError } from "../../../src/group/base/errors.ts";
import { type Replica, replicas } from "../../../src/classes/caller/replicas.ts";
import { replicate } from "../../../src/classes/replicate.ts";
import { Replicated } from "../../../src/classes/replicated.ts";
import { loadReplicated, previousRelease } from "../../releases/nodes.ts";
import { Random } from "../../simulation/core/random.ts";
import { seeds } from "../../harness/extent.ts";
import { TraceHash } from "../../simulation/system/trace-hash.ts";
import { Application, nodes } from "./application.ts";

const previous = await loadReplicated(previousRelease);

function bookOn(base: typeof Replicated) {
  return class extends base {
    static override readonly reads = ["orders"];

    protected override onCreate(): void {
      this.sql.exec("CREATE TABLE orders (item TEXT)");
    }

    place(item: string): string {
      this.sql.exec("INSERT INTO orders VALUES (?)", item);
      if (this.ctx.storage.kv.get("closed") === true) throw new Error("closed");
      return crypto.randomUUID();
    }

    close(isClosed: unknown): void {
      this.ctx.storage.kv.put("closed", isClosed);
    }

    async erase(): Promise<void> {
      await this.ctx.storage.deleteAll();
    }

    orders(): string[] {
      const rows = this.sql.exec<{ item: string }>("SELECT item FROM orders ORDER BY item").toArray();
      return rows.map(({ item }) => item);
    }
  };
}

const [Book, OldBook] = [bookOn(Replicated), bookOn(previous.Replicated)];
type Stub = Replica<InstanceType<typeof Book>>;

let deployment: Application;

beforeEach(() => void (deployment = new Application(1, new TraceHash(), { nodeClass: Book })));
afterEach(() => deployment.close());

/** Calls the object from a Worker. */
async function use<Result>(key: unknown, work: (stub: Stub) => Promise<Result>): Promise<Result> {
  const { timeline } = deployment;
  const { actor, env } = deployment.isolate(new Random(1));
  const outcome: { value?: Promise<Result>; isOver?: true } = {};
  const call = async (): Promise<Result> =>
    await work(replicas(env["GENERATED"] as never, env).get("a", { key: key as string }) as unknown as Stub);
  timeline.after(0, actor, () => {
    outcome.value = call();
    void outcome.value.catch(() => undefined).finally(() => (outcome.isOver = true));
  });
  while (outcome.isOver !== true) await timeline.run(timeline.nowMs + 50);
  return await (outcome.value as Promise<Result>);
}

const place = (key: unknown, item = "tea"): Promise<string> => use(key, (stub) => stub.place(item));
const orders = (): Promise<string[]> => use(null, (stub) => stub.orders());
const pass = (ms: number): Promise<unknown> => deployment.timeline.run(deployment.timeline.nowMs + ms);
const change = (id: string, fields: object): void => Object.assign(deployment.object(`a/${id}`), fields).crash();
const reused = { code: "idempotency_key_reused", ambiguous: false };

test.each(seeds({ share: 3, all: 12 }))(
  "each key takes effect once and has one result, while nodes crash and change between releases (seed %i)",
  async (seed) => {
    const random = new Random(seed);
    const results = new Map<string, string>();
    const keys = Array.from({ length: 8 }, (_, at) => `key ${at}`);
    const repeat = async (key: string): Promise<void> => {
      const result = await place(key, key);
      expect(result).toBe(results.get(key) ?? result);
      results.set(key, result);
    };
    await orders();
    for (let step = 0; step < 25; step += 1) {
      const [id, nodeClass] = [random.pick(nodes), random.pick([Book, Book, OldBook])];
      deployment.timeline.after(random.below(300), deployment.isolate(random).actor, () => change(id, { nodeClass }));
      await repeat(random.pick(keys)).catch((error: unknown) => {
        if (!(error instanceof ApiError && ["unavailable", "timeout", "no_leader"].includes(error.code))) throw error;
      });
    }
    await pass(1000);
    for (const id of nodes) change(id, { nodeClass: Book });
    for (const key of keys) await repeat(key);
    expect(await orders()).toEqual(keys);
  },
);

test("a key outlasts a rollback to the previous release, and the next upgrade", async () => {
  const first = await place("one");
  await pass(3000);
  for (const id of nodes) change(id, { nodeClass: OldBook });
  expect(await place("one")).toEqual(first);
  const second = await place("two", "rye");
  for (const id of nodes) change(id, { nodeClass: Book });
  expect([await place("one"), await place("two", "rye"), await orders()]).toEqual([first, second, ["rye", "tea"]]);
});

test("a stub with a key makes one call, however often and concurrently, and any number of reads", async () => {
  await use("key", async (stub) => {
    expect(await stub.orders()).toEqual([]);
    expect(new Set(await Promise.all([1, 2, 3].map(() => stub.place("tea")))).size).toBe(1);
    await expect(stub.place("rye")).rejects.toMatchObject(reused);
    await expect(stub.close("tea")).rejects.toMatchObject(reused);
    await expect(stub.fetch("https://book/")).rejects.toThrow("fetch() takes no key");
    await expect(stub.connect(new Request("https://book/"), { topics: [] })).rejects.toThrow("connect() takes no key");
    expect(await stub.orders()).toEqual(["tea"]);
  });
});

test("a method that throws leaves its key unused", async () => {
  await use(null, (stub) => stub.close(true));
  await expect(place("key")).rejects.toThrow("closed");
  await use(null, (stub) => stub.close(false));
  await place("key", "rye");
  expect(await orders()).toEqual(["rye"]);
});

test("a key lasts for a day, even through deleteAll", async () => {
  // The results of these calls expire first, so the key's own is not deleted in time.
  for (let count = 0; count < 8; count += 1) await place(`earlier ${count}`);
  const first = await place("key");
  await use(null, (stub) => stub.erase());
  await pass(23.9 * 3_600_000);
  expect([await place("key"), await orders()]).toEqual([first, []]);
  await pass(0.2 * 3_600_000);
  const second = await place("key", "rye");
  expect([await place("key", "rye"), await orders()]).toEqual([second, ["rye"]]);
});

test("null and undefined are no key, and other keys that are not text are refused", async () => {
  for (const key of [null, null, undefined, undefined]) await place(key);
  for (const key of ["", 17, "\ud800"]) await expect(place(key)).rejects.toMatchObject({ code: "invalid_parameter" });
  expect(await orders()).toHaveLength(4);
});

test("after a restore, an earlier key neither runs again nor reports a call that was undone", async () => {
  await place("before");
  const exported = await use(null, (stub) => stub.$admin.export());
  await place("after");
  await use(null, (stub) => stub.$admin.restore(exported));
  for (const key of ["before", "after"]) await expect(place(key)).rejects.toThrow("before the object was restored");
  expect([await place("new"), await orders()]).toEqual([await place("new"), ["tea", "tea"]]);
});

test("a wrapped class refuses a key before its method runs", async () => {
  let runs = 0;
  class Plain {
    place(): void {
      runs += 1;
    }
  }
  deployment.close();
  deployment = new Application(1, new TraceHash(), { nodeClass: class extends replicate(Plain as never) {} });
  await expect(place("key")).rejects.toThrow("A class from replicate() takes no key. Pass the key as an argument");
  await place(null);
  expect(runs).toBe(1);
});
