/** Many requests change one key: they share commits within an isolate, take turns across isolates, and may be canceled. */

import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { type RaftBinding, type RaftClient, remove, skip, type Transaction } from "../../../../src/client/index.ts";
import { bindingUrl } from "../../../../src/client/transport/http.ts";
import { extent } from "../../../harness/extent.ts";
import type { AppWorker } from "../app-worker.ts";
import { inScene } from "./calls-scene.ts";
import { adders, rush } from "./hot-key.ts";
import { atRandom, every } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import type { World } from "../world.ts";

const { update: add } = adders;
const stored = (stage: World) => stage.other.request((raft) => raft.getJson<number>("hot"));
const append = (raft: RaftClient, item: number, options = {}) =>
  raft.update<number[]>("list", (list = []) => [...list, item], options);

/** A client of the worker whose requests pass through `wire`. Calling `send` again repeats a request. */
function wired(
  worker: AppWorker,
  wire: (send: () => Promise<Response>, url: string, body: string) => Promise<Response>,
): RaftClient {
  const fetch = (url: string, init: RequestInit) =>
    wire(() => worker.env.RAFT.fetch(url, init as never), url, init.body as string);
  return worker.modules.connect({ fetch, connect() {} } as RaftBinding);
}

/** Its requests end as soon as their visitors leave, as any request does 30 seconds later. */
function withoutGrace(worker: AppWorker): AppWorker {
  worker.modules.platform.waitUntil = () => {};
  return worker;
}

test("50 requests of an isolate share two calls, and each has its own revision", () =>
  onStage({ isAged: true, isolates: 1, at: ["us"] }, async (stage) => {
    const before = stage.worker(0).calls;
    const added = await rush(stage, "update", 50);
    expect(stage.worker(0).calls - before).toBe(2);
    expect(added.map(({ sum }) => sum)).toEqual(added.map((_, at) => at + 1));
    expect((await stage.other.request((raft) => raft.list({ prefix: "_raft/" }))).entries).toEqual([]);
  }));

test("all visitors that stay are served during an overload, while others leave", () =>
  onStage({ isAged: true, isolates: 6 }, async (stage) => {
    for (const worker of stage.workers.slice(3)) withoutGrace(worker);
    const visits = extent({ share: 160, all: 480 });
    const served: number[] = [];
    const timesMs = await every(stage, atRandom(stage, 8), visits, async (at) => {
      const visit = stage.worker(at).visit((raft) => append(raft, at));
      if (stage.random.chance(0.8)) return await stage.timed(() => visit.response.then(() => served.push(at)));
      await stage.sleep(stage.random.below(600));
      visit.leave();
      return 0;
    });
    const list = (await stage.other.request((raft) => raft.getJson<number[]>("list"))) ?? [];
    expect(served.filter((at) => !list.includes(at))).toEqual([]);
    expect(new Set(list).size).toBe(list.length);
    expect(Math.max(...timesMs)).toBeLessThan(20_000);
  }));

const enroll = (raft: RaftClient) =>
  raft.transaction(async (tx: Transaction) =>
    tx.putJson(`rows/${crypto.randomUUID()}`, (await tx.list({ prefix: "rows/" })).length),
  );

test.each(Object.entries<(raft: RaftClient) => Promise<unknown>>({ ...adders, "transaction with a list": enroll }))(
  "a distant %s gets its turn beside a near caller that never pauses",
  (_, act) =>
    onStage({ isAged: true }, async (stage) => {
      const endMs = stage.nowMs + 5000;
      const distant = stage.timed(() => stage.worker(2).request(act));
      while (stage.nowMs < endMs) await stage.worker(0).request(act);
      expect(await distant).toBeLessThan(3000);
    }),
);

test("the turn of a canceled request expires within seconds", () =>
  onStage({}, async (stage) => {
    let runs = 0;
    const visit = withoutGrace(stage.worker(1)).visit((raft) => {
      const elsewhere = AsyncLocalStorage.snapshot();
      return raft.update("hot", async () => {
        if ((runs += 1) === 3) visit.leave();
        return (await elsewhere(() => raft.increment("hot"))).revision;
      });
    });
    while ((await stage.other.request((raft) => raft.get("_raft/hot/turn"))) === null);
    expect(await stage.timed(() => stage.other.request(add))).toBeLessThan(5000);
  }));

test.each([20, 110, 200])("the others finish if the sender's request is canceled after %i ms", (afterMs) =>
  onStage({ isolates: 1, at: ["us"] }, async (stage) => {
    const worker = withoutGrace(stage.worker(0));
    // Like a function that calls another service, this one can't finish in a request that has ended.
    const doomed = (raft: RaftClient) =>
      raft.update<number>("hot", (count = 0) => stage.sleep(1).then(() => count + 1));
    const sender = worker.visit(doomed);
    const others = Promise.all([1, 2, 3].map(() => worker.request(add)));
    await stage.sleep(afterMs);
    sender.leave();
    expect(await stage.timed(() => others)).toBeLessThan(3500);
    expect(await others).toEqual(afterMs === 20 ? [1, 2, 3] : [2, 3, 4]);
    expect(await stored(stage)).toBe((await others)[2]);
  }),
);

test("an update ends although its visitor leaves", () =>
  onStage({}, async (stage) => {
    stage.worker(1).visit(add).leave();
    await stage.sleep(1000);
    expect(await stored(stage)).toBe(1);
  }));

test("a caller whose time ends before the commit writes nothing, and one during it is in doubt", () =>
  onStage({}, (stage) =>
    stage.worker(1).request(async (raft) => {
      const slow = () => raft.update<number[]>("list", (list = []) => stage.sleep(200).then(() => list));
      expect(await Promise.allSettled([append(raft, 1), append(raft, 2, { timeoutMs: 200 }), slow()])).toMatchObject([
        { value: [1] },
        { reason: { code: "timeout", ambiguous: false } },
        { value: [1] },
      ]);
      expect(await Promise.allSettled([append(raft, 3, { timeoutMs: 200 }), append(raft, 4)])).toMatchObject([
        { reason: { code: "timeout", ambiguous: true } },
        { value: [1, 3, 4] },
      ]);
    }),
  ));

test("a slow function holds the others up for a second, and runs once if it is alone", () =>
  onStage({}, async (stage) => {
    let runs = 0;
    const slow = (raft: RaftClient) =>
      raft.update<number>("hot", (count = 0) => stage.sleep(5000).then(() => count + Math.sign((runs += 1))));
    expect([await stage.other.request(slow), runs]).toEqual([1, 1]);
    const second = stage.other.request(slow);
    expect(await stage.timed(() => stage.other.request(add))).toBeLessThan(1500);
    expect(await second).toBe(3);
  }));

test("each update of a shared commit has its own options, result and error", () =>
  inScene(async (_, raft) => {
    const outcomes = await Promise.allSettled([
      add(raft),
      raft.update("hot", () => Promise.reject(new Error("of the caller"))),
      raft.update("hot", () => skip),
      raft.update("hot", () => 50, { ttlMs: -1 }),
      raft.update("hot", () => remove),
      raft.update("hot", () => 10, { ttlMs: 60_000, metadata: "m" }),
      raft.update("hot", () => 70, { lease: "12345" }),
      add(raft),
    ]);
    expect(outcomes).toMatchObject([
      { value: 1 },
      { reason: { message: "of the caller" } },
      { value: 1 },
      { reason: { code: "invalid_body" } },
      { value: undefined },
      { value: 10 },
      { reason: { code: "lease_not_found" } },
      { value: 11 },
    ]);
    expect(await raft.get("hot")).toMatchObject({ version: 2, metadata: "m", lease: expect.any(String) as string });
  }));

test("after a conflict, no later update of the commit acts on a value that was never stored", () =>
  inScene(async (_, raft) => {
    const elsewhere = AsyncLocalStorage.snapshot();
    const overtaken = raft.update<number>("hot", async (count = 0) => {
      if (count === 0) await elsewhere(() => raft.putJson("hot", 1, { metadata: "theirs" }));
      return count + 1;
    });
    expect(await Promise.all([overtaken, raft.update("hot", () => skip), add(raft)])).toEqual([2, 2, 3]);
    expect(await raft.get("hot")).toMatchObject({ metadata: "theirs" });
  }));

test("an update that skips sees a write that ended before it began", () =>
  onStage({}, (stage) =>
    stage.other.request(async (direct) => {
      const raft = wired(stage.other, (send) => send().then((response) => stage.sleep(300).then(() => response)));
      const early = raft.update("hot", () => skip);
      await stage.sleep(100);
      await direct.putJson("hot", 1);
      expect(await Promise.all([early, raft.update("hot", () => skip)])).toEqual([undefined, 1]);
    }),
  ));

test.each(Object.entries(adders))("a delayed copy of a failed commit of %s has no effect", (_, act) =>
  onStage({}, (stage) =>
    stage.other.request(async (raft) => {
      const key = "_raft/hot/turn";
      await raft.put(key, "another caller");
      const delayed = wired(stage.other, async (send, url) => {
        const response = await send();
        if (url.includes("/batch") && (await raft.take(key)) !== null) await send();
        return response;
      });
      expect([await act(delayed), await raft.getJson("hot")]).toEqual([1, 1]);
    }),
  ),
);

test("calls go on without turns if the store forbids their keys", () =>
  onStage({}, (stage) =>
    stage.other.request(async () => {
      const refusal = JSON.stringify({ error: { code: "forbidden", message: "", ambiguous: false } });
      const raft = wired(stage.other, async (send, _, body) =>
        body.includes(btoa("_raft/")) ? new Response(body.replaceAll(/.+/g, refusal)) : await send(),
      );
      expect(new Set(await Promise.all([add(raft), add(raft), adders.transaction(raft)]))).toEqual(new Set([1, 2, 3]));
    }),
  ));

test("clients with different bindings or tokens share no commit", () =>
  onStage({}, ({ other }) =>
    other.request(async (raft) => {
      const refusal = JSON.stringify({ error: { code: "forbidden", message: "", ambiguous: false } });
      const refuse = () => Promise.resolve(new Response(refusal, { status: 403 }));
      const service = {
        fetch: (url: string, init: RequestInit) =>
          JSON.stringify(init.headers).includes("reader") ? refuse() : other.env.RAFT.fetch(url, init as never),
        connect() {},
      };
      const withTokens = ["writer", "reader"].map((token) =>
        other.modules.connect(bindingUrl, { fetch: service, token }),
      );
      const outcomes = await Promise.allSettled([raft, wired(other, refuse), ...withTokens].map(add));
      expect(outcomes.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled", "rejected"]);
    }),
  ));

test.each(
  Array.from({ length: Number(process.env["CALLS_SEEDS"] ?? extent({ share: 1, all: 2 })) }, (_, at) => at + 1),
)("shared commits lose and double nothing under the faults of seed %i", (seed) =>
  inScene(async (scene, reader) => {
    const { project } = scene;
    const outcomes = await scene.together(4, (raft, isolate) =>
      every(project, atRandom(project, 3), 40, (at) => {
        const [item, options] = [100 * isolate + at, at % 3 === 0 ? { timeoutMs: 1 + project.random.below(1500) } : {}];
        return append(raft, item, options).then(
          (seen) => ({ item, seen, ambiguous: false }),
          (error: unknown) => ({ item, seen: [], ambiguous: (error as { ambiguous: boolean }).ambiguous }),
        );
      }),
    );
    const list = await append(reader, -1);
    expect(new Set(list).size).toBe(list.length);
    expect(list.length).toBeGreaterThan(104);
    for (const { item, seen } of outcomes.flat().filter(({ ambiguous }) => !ambiguous)) {
      expect(seen).toEqual(list.slice(0, list.indexOf(item) + 1));
    }
  }, seed),
);
