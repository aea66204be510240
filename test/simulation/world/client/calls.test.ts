/** The results, costs and limits of `update`, `transaction`, `limit`, `withPermit` and `once`, in virtual time. */

import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import type { Transaction, TransactionListOptions } from "../../../../src/client/index.ts";
import { extent } from "../../../harness/extent.ts";
import { inScene } from "./calls-scene.ts";

const fail = (): never => {
  throw new Error("of the caller");
};

test("an update costs a read and a write, and keeps the TTL and the metadata", () =>
  inScene(async (scene, raft) => {
    const { lease } = await raft.putJson("guests", ["Ada"], { ttlMs: 60_000, metadata: { by: 1 } });
    scene.requests = 0;
    // oxlint-disable-next-line typescript/no-unsafe-return, typescript/no-unsafe-assignment -- It must compile without a type.
    expect(await raft.update("guests", (list = []) => [...list, "Grace"])).toEqual(["Ada", "Grace"]);
    expect(scene.requests).toBe(2);
    expect(await raft.get("guests")).toMatchObject({ lease, metadata: { by: 1 } });
    await expect(raft.update("guests", () => {})).rejects.toThrow("must return");
    await raft.putJson("null", null);
    expect(await raft.update("null", (value) => value === null)).toBe(true);
  }));

test.each([extent({ share: 40, all: 100 })])("%i callers update one key within the default timeout", (callers) =>
  inScene(async (scene, reader) => {
    await scene.together(callers, (raft) => raft.update<number>("count", (count = 0) => count + 1));
    expect(await reader.getJson("count")).toBe(callers);
    expect(scene.requests).toBeLessThan(20 * callers);
  }),
);

test("a transaction reads its own writes, and drops them if it throws", () =>
  inScene(async (_, raft) => {
    await raft.batch(["a/1", "a/2", "a/3", "b"].map((key) => ({ put: { key, value: "old" } })));
    const work = async (tx: Transaction): Promise<void> => {
      const keys = async (options: TransactionListOptions) => (await tx.list(options)).map(({ key }) => key).join();
      await Promise.all([tx.delete("a/1"), tx.put("a/4", "new"), tx.put("c", "new")]);
      expect([await tx.get("a/1"), await tx.getText("a/4")]).toEqual([null, "new"]);
      expect(await keys({})).toBe("a/2,a/3,a/4,b,c,ready");
      expect(await keys({ prefix: "a/", limit: 1 })).toBe("a/2");
      expect(await keys({ prefix: "a/", limit: 2, reverse: true })).toBe("a/4,a/3");
      expect(await keys({ start: "a/3", end: "c" })).toBe("a/3,a/4,b");
      fail();
    };
    await expect(raft.transaction(work)).rejects.toThrow("of the caller");
    expect(await raft.get("c")).toBeNull();
  }));

test("a transaction detects a deletion among the most keys that it may read, and names its limits", () =>
  inScene(async (_, raft) => {
    for (const part of "abc") {
      await raft.batch(Array.from({ length: 1000 }, (__, at) => ({ put: { key: `k/${part}${at}`, value: "" } })));
    }
    const elsewhere = AsyncLocalStorage.snapshot();
    const work = (writes: number) => async (tx: Transaction) => {
      const { length } = await tx.list({ prefix: "k/" });
      for (let at = 0; at < writes; at += 1) await tx.putJson(`count/${at}`, length);
      await elsewhere(() => raft.delete(length === 3000 ? "k/a1" : "k/c500"));
    };
    await expect(raft.transaction(work(129))).rejects.toThrow("at most 128 keys");
    await expect(raft.transaction(work(1))).rejects.toThrow("at most 3000 keys");
    await raft.transaction(work(128));
    expect(await raft.getJson("count/127")).toBe(2998);
  }));

test("endless conflicts end with the timeout or the signal", () =>
  inScene(async (_, raft) => {
    const elsewhere = AsyncLocalStorage.snapshot();
    const change = async (): Promise<number> => (await elsewhere(() => raft.increment("n"))).revision;
    await expect(raft.update("n", change, { timeoutMs: 2000 })).rejects.toMatchObject({ code: "timeout" });
    await expect(raft.update("n", fail, { signal: AbortSignal.abort() })).rejects.toMatchObject({
      code: "aborted",
      ambiguous: false,
    });
  }));

test.each([false, true])("an admission and a first refusal are one log entry each, with sliding: %s", (sliding) =>
  inScene(async ({ project }, raft) => {
    const index = async () =>
      Number(
        (
          await project.caller("weur").fetch("GET", "kv/ready", { headers: { authorization: "Bearer root" } })
        ).headers.get("x-raft-index"),
      );
    const options = { max: 3, windowMs: 5000, sliding };
    const keyed = { ...options, cost: 2, idempotencyKey: "second" };
    const before = await index();
    expect(await raft.limit("user", options)).toMatchObject({
      allowed: true,
      remaining: 2,
      retryAfterMs: 0,
      resetMs: 5000,
    });
    await project.sleep(2000);
    expect(await raft.limit("user", { ...options, cost: 0 })).toMatchObject({ allowed: true, remaining: 2 });
    expect(await raft.limit("user", keyed)).toMatchObject({ allowed: true, remaining: 0 });
    expect(await raft.limit("user", options)).toMatchObject({ allowed: false, remaining: 0 });
    expect(await index()).toBe(before + 3);
    expect(await raft.limit("user", keyed)).toMatchObject({ allowed: true });
    await project.sleep((await raft.limit("user", options)).retryAfterMs - 200);
    const { allowed, retryAfterMs } = await raft.limit("user", options);
    expect(allowed).toBe(false);
    await project.sleep(retryAfterMs);
    expect(await raft.limit("user", options)).toMatchObject({ allowed: true, remaining: sliding ? 0 : 2 });
    await project.sleep(140_000);
    expect((await raft.list({ prefix: "_raft/" })).entries).toEqual([]);
  }),
);

test("a token with a prefix has the names with that prefix", () =>
  inScene(async (scene) => {
    const body = JSON.stringify({ name: "shop", role: "writer", groups: ["default"], prefixes: ["shop/"] });
    const reply = await scene.project.ask("weur", "POST", "tokens", { body });
    const raft = scene.client(0, (reply.json as { token: string }).token);
    const calls = (name: string) => [
      raft.limit(name, { max: 1, windowMs: 1000 }),
      raft.limit(name, { max: 1, windowMs: 1000, sliding: true }),
      raft.withPermit(name, { slots: 1 }, () => 1),
      raft.once(name, {}, () => 1),
      raft.transaction(async (tx) => tx.putJson(name, (await tx.list({ prefix: name })).length)),
    ];
    await Promise.all(calls("shop/"));
    for (const outcome of await Promise.allSettled(calls("other/"))) {
      expect(outcome).toMatchObject({ reason: { code: "forbidden" } });
    }
  }));

test("permits go out in the order of arrival, and a caller that gives up leaves the queue", () =>
  inScene(async (scene, reader) => {
    const order: number[] = [];
    const outcomes = await scene.together(7, async (raft, at) => {
      await scene.project.sleep(at * 1500);
      const options = {
        slots: 2,
        ...(at === 2 && { waitMs: 2000 }),
        ...(at === 3 && { signal: AbortSignal.timeout(2000) }),
      };
      const work = async (): Promise<void> => {
        order.push(at);
        await scene.project.sleep(12_000);
      };
      return await raft.withPermit("gpu", options, work).catch((error: unknown) => error);
    });
    expect(order).toEqual([0, 1, 4, 5, 6]);
    expect(outcomes.slice(2, 4)).toMatchObject([{ code: "lock_held" }, { code: "timeout" }]);
    expect((await reader.list({ prefix: "_raft/" })).entries).toEqual([]);
  }));

test("once runs again after an error or its TTL, but not after a result that it cannot store", () =>
  inScene(async ({ project }, raft) => {
    await expect(raft.once("a", { ttlMs: -1 }, fail)).rejects.toThrow("ttlMs");
    await expect(raft.once("a", {}, fail)).rejects.toThrow("of the caller");
    await expect(raft.once("a", { ttlMs: 5000 }, () => {})).resolves.toBeUndefined();
    await expect(raft.once("a", {}, fail)).resolves.toBeUndefined();
    await project.sleep(15_000);
    expect(await raft.once("a", {}, () => 2)).toBe(2);
    expect(await raft.once("fits", {}, () => '"'.repeat(500_000))).toHaveLength(500_000);
    for (const [code, result] of [
      ["too_large", "x".repeat(2 ** 20)],
      ["invalid_body", new Map()],
    ] as const) {
      for (const work of [() => result, fail]) await expect(raft.once(code, {}, work)).rejects.toMatchObject({ code });
    }
  }));
