/** A transaction or update is whole, can be repeated, and lasts for its timeout. */

import { AsyncLocalStorage } from "node:async_hooks";
import { describe, expect, test, vi } from "vitest";
import { type RaftClient, remove, skip, type Transaction } from "../../../../src/client/index.ts";
import { partitionName } from "../../../../src/client/base/partition-name.ts";
import { inScene, type Scene } from "./calls-scene.ts";
import { adders } from "./hot-key.ts";
import { onStage } from "../stage.ts";
import { day } from "../world.ts";

const credit = (raft: RaftClient, key = "credits", options = {}) =>
  raft.transaction(
    async (tx) => {
      await tx.increment(key, 50);
      return { balance: await tx.getJson<number>(key) };
    },
    { idempotencyKey: "event/1", ...options },
  );

async function tenant(scene: Scene, name: string, quotas = {}): Promise<string> {
  const body = JSON.stringify({ name, role: "writer", groups: ["default"], prefixes: [`${name}/`], quotas });
  return ((await scene.project.ask("weur", "POST", "tokens", { body })).json as { token: string }).token;
}

describe("with an idempotency key", () => {
  test.each([undefined, 1, 2])(
    "concurrent deliveries take effect once and get the first result, with faults of seed %s",
    (seed) =>
      inScene(async (scene, reader) => {
        const keyed = { idempotencyKey: "event/2" };
        const results = await scene.together(6, (raft, at) =>
          Promise.all([
            credit(raft),
            raft.transaction((tx) => tx.increment("blind").then(() => at), keyed),
            ...["a", "a", "b"].map((key) => raft.update<number>(key, (count = 0) => count + 1, keyed)),
          ]),
        );
        for (const result of results) expect(result).toEqual([{ balance: 50 }, results[0]?.[1], 1, 1, 1]);
        expect((await reader.getMany(["credits", "blind", "a", "b"])).map((entry) => entry?.json())).toEqual([
          50, 1, 1, 1,
        ]);
      }, seed),
  );

  test("a result is kept for a day, or as long as the call asks", () =>
    inScene(async ({ project }, raft) => {
      const both = () =>
        Promise.all([credit(raft), credit(raft, "kept", { idempotencyKey: "k", idempotencyTtlMs: Infinity })]);
      await both();
      await project.sleep(day - 60_000);
      expect(await both()).toEqual([{ balance: 50 }, { balance: 50 }]);
      await project.sleep(180_000);
      expect(await both()).toEqual([{ balance: 100 }, { balance: 50 }]);
    }));

  test("a decision without writes is kept, but an error is not", () =>
    inScene(async (_, raft) => {
      const keyed = { idempotencyKey: "k" };
      await expect(raft.transaction((tx) => tx.put("a", "").then(() => new Map()), keyed)).rejects.toThrow("JSON");
      expect(await raft.transaction((tx) => tx.getText("a"), keyed)).toBeNull();
      expect(await raft.transaction(() => "second", keyed)).toBeNull();
      await expect(raft.transaction(() => 1, { idempotencyKey: "" })).rejects.toThrow("`idempotencyKey` must");
    }));

  test("tenants with prefixes keep their results apart", () =>
    inScene(async (scene, reader) => {
      for (const name of ["ada", "bob"]) {
        const raft = scene.client(0, await tenant(scene, name));
        await expect(credit(raft, `${name}/credits`)).rejects.toThrow(`Use "${name}/event/1".`);
        for (const _ of "12") await credit(raft, `${name}/credits`, { idempotencyKey: `${name}/event/1` });
        expect(await reader.getJson(`${name}/credits`)).toBe(50);
      }
    }));
});

test.each([{}, { keys: 1 }])("a crowd of a tenant with the quotas %j updates one key", (quotas) =>
  inScene(async (scene, reader) => {
    const token = await tenant(scene, "ada", quotas);
    const clients = [0, 1, 2, 3].map((at) => scene.client(at, token));
    await Promise.all(
      [...clients, ...clients, ...clients].map((raft) => raft.update<number>("ada/5%", (count = 0) => count + 1)),
    );
    expect(await reader.getJson("ada/5%")).toBe(12);
  }),
);

test("partitions keep their updates and results apart", () =>
  onStage({ isolates: 0 }, ({ other }) =>
    other.request(async (raft) => {
      const admin = new other.modules.RaftAdmin(raft);
      for (const index of [0, 1]) await admin.putGroup(partitionName({ base: "shop", count: 2, index }));
      const parts = other.modules.connect(other.env.RAFT, { group: "shop", partitions: 2 }).allPartitions();
      expect(await Promise.all([...parts, ...parts].map(adders.update))).toEqual([1, 1, 2, 2]);
      await Promise.all([...parts, ...parts].map((part) => credit(part)));
      expect(await Promise.all(parts.map((part) => part.getJson("credits")))).toEqual([50, 50]);
    }),
  ));

test("transactions that only increment do not conflict, and a bound refuses all writes", () =>
  inScene(async (scene, reader) => {
    await reader.putJson("stock", 7);
    scene.requests = 0;
    const outcomes = await scene.together(10, (raft, at) =>
      raft
        .transaction((tx) => Promise.all([tx.increment("stock", -1, { min: 0 }), tx.put(`orders/${at}`, "")]))
        .catch(String),
    );
    expect(scene.requests).toBe(10);
    expect(outcomes.filter((outcome) => String(outcome).includes("number_below_min"))).toHaveLength(3);
    expect((await reader.list({ prefix: "orders/" })).entries).toHaveLength(7);
  }));

test("an increment builds on the transaction's earlier write of its key", () =>
  inScene(async (_, raft) => {
    await raft.batch(["n/a", "n/b", "n/c"].map((key) => ({ put: { key, value: "10" } })));
    const seen = await raft.transaction(async (tx) => {
      await Promise.all([tx.increment("n/a", 5), tx.putJson("n/b", 3, { metadata: 1 }), tx.delete("n/c")]);
      for (const key of "abcd") await tx.increment(`n/${key}`, 2n);
      return await tx.list({ prefix: "n/" });
    });
    for (const entries of [seen, (await raft.list({ prefix: "n/" })).entries]) {
      expect(entries.map((entry) => [entry.json(), entry.metadata])).toEqual([
        [17, null],
        [5, 1],
        [2, null],
        [2, null],
      ]);
    }
    const borrow = (sum: number) =>
      raft.transaction((tx) =>
        Promise.all([tx.increment("n/a", -sum, { min: 0 }), tx.increment("n/a", sum, { min: 1 })]),
      );
    await borrow(17);
    await expect(borrow(18)).rejects.toMatchObject({ code: "number_below_min" });
  }));

test("calls outlast an outage that is longer than the client's timeout", () =>
  onStage({}, async (stage) => {
    void stage.outage(25_000);
    const sums = await Promise.all(Object.values(adders).map((add) => stage.other.request(add)));
    expect(new Set(sums)).toEqual(new Set([1, 2]));
  }));

const takeOne = async (tx: Transaction): Promise<void> =>
  await tx.putJson("stock", Number(await tx.getJson("stock")) - 1);

/** A helper whose checks are async, although they wait for nothing. */
async function checkAndPut(tx: Transaction): Promise<void> {
  for (let check = 0; check < 20; check += 1) await Promise.resolve();
  await tx.put("stock", "0");
}

test.each<[string, (tx: Transaction) => unknown]>([
  ["a write after async checks", (tx) => void checkAndPut(tx)],
  ["a read in flight", (tx) => void tx.get("stock")],
  ["a list in flight", (tx) => void tx.list({ prefix: "stock" })],
  ["a write after a read", (tx) => void takeOne(tx)],
  [
    "writes after reads that need no request",
    (tx) => tx.get("stock").then(() => void tx.getJson("stock").then(() => takeOne(tx))),
  ],
])("a forgotten await commits nothing: %s", (_, forget) =>
  inScene(async (__, raft) => {
    const order = raft.transaction(async (tx) => {
      await tx.put("order", "placed");
      await forget(tx);
    });
    await expect(order).rejects.toThrow("Await each call");
    expect(await raft.getMany(["order", "stock"])).toEqual([null, null]);
  }),
);

test("a transaction without writes may leave a read behind, unless a write follows it", () =>
  inScene(async (_, raft) => {
    await raft.transaction((tx) => void tx.get("stock"));
    await expect(raft.transaction((tx) => void takeOne(tx))).rejects.toThrow("Await each call");
  }));

test("an update whose function writes its key is told why it conflicts", () =>
  inScene(async (_, raft) => {
    // As in a browser, the write does not show where it comes from.
    const unseen = AsyncLocalStorage.snapshot();
    const modify = async (): Promise<number> => Number((await unseen(() => raft.increment("stock"))).value);
    await expect(raft.update("stock", modify, { timeoutMs: 20_000 })).rejects.toThrow("conflicts with itself");
  }));

test("a number that JSON lacks fails the call, which names its field", () =>
  inScene(async (_, raft) => {
    for (const [value, words] of [
      [Number.NaN, '"a" is NaN'],
      [{ cart: [{ sum: 1 }, { sum: -Infinity }] }, "-Infinity in `cart[1].sum`"],
      [{ due: new Date("soon") }, "Invalid Date in `due`"],
    ] as const) {
      await expect(raft.update("a", () => value)).rejects.toThrow(words);
      const hidden = (tx: Transaction) => Promise.allSettled([tx.put("b", "").then(() => tx.putJson("a", value))]);
      await expect(raft.transaction(hidden)).rejects.toThrow(words);
    }
    await expect(raft.transaction((tx) => tx.increment("a", Number.NaN))).rejects.toThrow("`by`");
    expect(await raft.getMany(["a", "b"])).toEqual([null, null]);
  }));

test("the sum of an increment can be stored as JSON", () =>
  inScene(async (_, raft) => {
    const { value } = await raft.increment("n", 2n ** 60n);
    await raft.putJson("a", { value }, { metadata: [value] as never });
    const entry = await raft.get("a");
    expect([entry?.json(), entry?.metadata]).toEqual([{ value: `${value}` }, [`${value}`]]);
  }));

test("an update can skip or delete", () =>
  inScene(async (_, raft) => {
    const { modRevision } = await raft.putJson("a", { n: 1 });
    const keep = vi.fn<() => typeof skip>(() => skip);
    expect(await raft.update("a", keep)).toEqual({ n: 1 });
    expect(keep).toHaveBeenCalledOnce();
    expect(await raft.get("a")).toMatchObject({ modRevision });
    expect(await raft.update<{ n: number }>("a", (value) => (value?.n === 1 ? remove : skip))).toBeUndefined();
    expect(await raft.update<{ n: number }>("a", (value) => value && { n: value.n + 1 })).toBeUndefined();
    expect(await raft.get("a")).toBeNull();
  }));

test("reads that begin together share a request, unless its response would be too large", () =>
  inScene(async (scene, raft) => {
    const keys = Array.from({ length: 200 }, (_, at) => `k${at}`);
    const read = (count: number) =>
      raft.transaction((tx) => Promise.all(keys.slice(0, count).map((key) => tx.get(key))));
    scene.requests = 0;
    await read(200);
    expect(scene.requests).toBe(2);
    for (const key of keys.slice(0, 9)) await raft.put(key, "x".repeat(1_000_000));
    expect((await read(9)).filter((entry) => entry?.valueBytes === 1_000_000)).toHaveLength(9);
  }));
