/** Tests the calls that the function of a transaction or an update makes through a client, and those of other code. */

import { AsyncLocalStorage } from "node:async_hooks";
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { connect, key, type ListResult, type RaftClient, type Transaction } from "../../../src/client/index.ts";
import { elsewhere } from "../../harness/elsewhere.ts";
import { isLong } from "../../harness/extent.ts";
import { withoutAsyncStorage } from "../../harness/without-async-storage.ts";
import { fetch, inFastTime, later } from "./fast-time.ts";

const [raft, other] = [connect("http://localhost:8787", { fetch }), connect("http://localhost:8787", { fetch })];

async function allOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all = [];
  for await (const item of items) all.push(item);
  return all;
}

async function lastOf(entries: AsyncIterable<{ readonly key: string; json(): unknown }>): Promise<unknown> {
  return (await allOf(entries)).find((entry) => entry.key.endsWith("/n"))?.json();
}

/** Each reads the key `n` below a prefix, which also has the key `a`. */
const reads: Record<string, (prefix: string) => Promise<unknown>> = {
  get: (prefix) => raft.getJson(`${prefix}n`),
  stale: (prefix) => raft.getJson(`${prefix}n`, { consistency: "stale" }),
  getMany: async (prefix) => (await raft.getMany([`${prefix}a`, `${prefix}n`]))[1]?.json(),
  list: (prefix) => lastOf(raft.list({ prefix })),
  "second page": (prefix) => lastOf(raft.list({ prefix, pageSize: 1 })),
  txn: async (prefix) =>
    (
      await raft
        .txn()
        .then(key(`${prefix}n`).get())
        .commit()
    ).results[0]?.entries[0]?.json(),
  async batch(prefix) {
    const [result] = await raft.batch([{ get: { prefix } }]);
    return result !== undefined && "entries" in result ? result.entries[1]?.json() : undefined;
  },
  collection: (prefix) => raft.collection(prefix, z.number()).get("n"),
  "collection's list": async (prefix) =>
    (await allOf(raft.collection(prefix, z.number()).list({ pageSize: 1 })))[1]?.value,
};
const readNames = Object.keys(reads);

/** Each makes `to` of the key `n`, which was `from`. A missing key stands for 0. */
const writes = {
  put: (tx, prefix, _, to) => (to === 0 ? tx.delete(`${prefix}n`) : tx.putJson(`${prefix}n`, to)),
  increment: (tx, prefix, from, to) => tx.increment(`${prefix}n`, to - from),
  update: (tx, prefix, _, to) =>
    raft
      .collection(prefix, z.number())
      .in(tx)
      .update("n", () => to),
} satisfies Record<string, (tx: Transaction, prefix: string, from: number, to: number) => Promise<unknown>>;
const writeNames = Object.keys(writes) as (keyof typeof writes)[];

const caller = fc.record({
  read: fc.constantFrom(...readNames),
  write: fc.constantFrom(...writeNames),
  startMs: fc.nat(100),
  workMs: fc.nat(200),
});

test.each([true, false])(
  "transactions that read through the client act as they would one by one (storage: %s)",
  async (hasStorage) => {
    if (!hasStorage) withoutAsyncStorage();
    let runs = 0;
    const law = fc.property(fc.nat(2), fc.array(caller, { minLength: 2, maxLength: 5 }), async (first, callers) => {
      const prefix = `own ${hasStorage} ${(runs += 1)}/`;
      await raft.put(`${prefix}a`, "0");
      if (first > 0) await raft.putJson(`${prefix}n`, first);
      const call = async ({ read, write, startMs, workMs }: (typeof callers)[number]): Promise<number> => {
        await later(startMs);
        return await raft.transaction(async (tx) => {
          const from = Number((await reads[read]!(prefix)) ?? 0);
          await later(workMs);
          await writes[write](tx, prefix, from, (from + 1) % 3);
          return from;
        });
      };
      const seen = await inFastTime(() => Promise.all(callers.map(call)));
      const expected = callers.map((_, at) => (first + at) % 3);
      expect(seen.toSorted((one, next) => one - next)).toEqual(expected.toSorted((one, next) => one - next));
      expect((await raft.getJson(`${prefix}n`)) ?? 0).toBe((first + callers.length) % 3);
    });
    await fc.assert(law, { seed: 1, numRuns: isLong ? 500 : 16 });
  },
);

/** Runs the work while another client keeps overwriting `n`, and the transaction's own client polls. */
async function whileBusy<Result>(prefix: string, poll: () => Promise<unknown>, work: () => Promise<Result>) {
  const end = new AbortController();
  const repeat = async (call: () => Promise<unknown>): Promise<void> => {
    while (!end.signal.aborted) await call().then(() => later(40));
  };
  await raft.put(`${prefix}a`, "0");
  const loops = () => [repeat(() => other.put(`${prefix}n`, "1")), repeat(poll)];
  return (await inFastTime(() => Promise.all([work().finally(() => end.abort()), ...loops()])))[0];
}

test("a transaction that only writes a busy key runs once, although other code of its client polls that key", async () => {
  let runs = 0;
  const scene = [fc.constantFrom(...readNames), fc.constantFrom("put", "increment"), fc.nat(1500)] as const;
  const law = fc.property(...scene, async (read, write, workMs) => {
    const prefix = `busy ${(runs += 1)}/`;
    const work = vi.fn(async (tx: Transaction): Promise<void> => {
      await later(workMs);
      await Promise.all([writes[write](tx, prefix, 0, 5), tx.increment(`${prefix}a`)]);
    });
    await whileBusy(
      prefix,
      () => reads[read]!(prefix),
      () => raft.transaction(work),
    );
    expect([await raft.getJson(`${prefix}a`), work.mock.calls.length]).toEqual([1, 1]);
  });
  await fc.assert(law, { seed: 1, numRuns: isLong ? 200 : 8 });
});

test("a function that reads a busy key through the client never commits what it has derived from an old value", async () => {
  const work = async (tx: Transaction): Promise<void> => {
    await raft.get("lost/n");
    await later(500);
    await tx.put("lost/n", "2");
  };
  const ended = whileBusy(
    "lost/",
    () => raft.get("lost/n"),
    () => raft.transaction(work, { timeoutMs: 8000 }),
  );
  await expect(ended).rejects.toMatchObject({ code: "timeout", ambiguous: false });
});

test("a function can write back what it has read from the history", async () => {
  const { revision } = await raft.put("page", "first");
  await raft.put("page", "second");
  const work = vi.fn(async (tx: Transaction) => tx.put("page", (await raft.getText("page", { revision })) ?? ""));
  await inFastTime(() => raft.transaction(work));
  expect([work.mock.calls.length, await raft.getText("page")]).toEqual([1, "first"]);
});

test.each([
  ["keys", 3100, 10],
  ["bytes", 950, 2000],
])(
  "a function may read more %s than a commit can guard, and its written keys stay guarded",
  async (name, count, length) => {
    const names = Array.from({ length: count }, (_, at) => `many/${at}`.padEnd(length, "x"));
    let runs = 0;
    const work = async (tx: Transaction): Promise<void> => {
      await raft.getMany(names);
      const before = (await raft.getJson<number>(name)) ?? 0;
      if ((runs += 1) === 1) await elsewhere(() => other.put(name, "10"));
      await tx.putJson(name, before + 1);
    };
    await inFastTime(() => raft.transaction(work));
    expect(await raft.getJson(name)).toBe(11);
  },
);

const letters = ["a", "b", "c", "d", "e"];
const letter = fc.constantFrom(...letters);
const pageOf = ({ entries, cursor }: ListResult) => ({ entries, isLast: cursor === null });
/** Each returns what it has seen of the keys below a prefix. */
const views = {
  get: async (prefix, name) => [await other.get(prefix + name)],
  page: async (prefix, name) => pageOf(await raft.list({ prefix, start: prefix + name, limit: 2 })),
  reverse: async (prefix, name) => pageOf(await raft.list({ prefix, end: prefix + name, limit: 2, reverse: true })),
  loop: (prefix, name) => allOf(raft.list({ prefix, end: prefix + name, pageSize: 1 })),
  txn: async (prefix, name) => (await raft.txn({ success: [{ get: { key: prefix + name } }] })).results[0]?.entries,
  transaction: (prefix, name) => raft.transaction((inner) => inner.list({ prefix, start: prefix + name })),
} satisfies Record<string, (prefix: string, name: string) => Promise<unknown>>;

test("a function runs again exactly if a read through the client would now return something else", async () => {
  let scenes = 0;
  const view = fc.constantFrom(...(Object.keys(views) as (keyof typeof views)[]));
  const law = fc.property(
    fc.subarray(letters),
    view,
    letter,
    letter,
    fc.boolean(),
    async (stored, kind, name, changed, isPut) => {
      const prefix = `view ${(scenes += 1)}/`;
      await raft.txn({ success: stored.map((one) => key(prefix + one).put("")) });
      const look = async (): Promise<string> => JSON.stringify(await views[kind](prefix, name));
      const seen: string[] = [];
      const work = async (tx: Transaction): Promise<void> => {
        seen.push(await look());
        if (seen.length === 1) {
          await elsewhere<unknown, []>(() => (isPut ? raft.put(prefix + changed, "") : raft.delete(prefix + changed)));
        }
        await tx.put("decision", "");
      };
      await inFastTime(() => raft.transaction(work));
      const now = await look();
      // A cursor does not promise another key, so it stays right when the keys behind it are gone.
      const isSame = [now, now.replace('"isLast":true', '"isLast":false')].includes(seen[0]!);
      expect(seen).toEqual(isSame ? [seen[0]] : [seen[0], now]);
    },
  );
  await fc.assert(law, {
    seed: 1,
    numRuns: isLong ? 1000 : 80,
    examples: [
      [["b", "c", "e"], "reverse", "e", "a", true],
      [["a", "b"], "page", "a", "c", true],
      [["a", "b", "c"], "page", "a", "c", false],
    ],
  });
});

test("a function that only reads through the client returns a state that has existed", async () => {
  await raft.txn({ success: [key("sum/a").put("100"), key("sum/b").put("0")] });
  let runs = 0;
  const sum = async (): Promise<number> => {
    const first = Number(await raft.getText("sum/a"));
    const transfer = [key("sum/a").increment(-30), key("sum/b").increment(30)];
    if ((runs += 1) === 1) await elsewhere(() => raft.txn({ success: transfer }));
    return first + Number(await raft.getText("sum/b"));
  };
  expect(await inFastTime(() => raft.transaction(sum))).toBe(100);
});

test("a stale read, or one of another group, causes no conflict", async () => {
  const archive = connect("http://localhost:8787", { fetch, group: "archive" });
  await archive.put("copied", "old");
  const work = vi.fn(async (tx: Transaction) => {
    await raft.get("visits", { consistency: "stale" });
    await elsewhere(() => raft.increment("visits"));
    await tx.put("copied", (await archive.getText("copied")) ?? "");
    await archive.put("copied", "done");
  });
  await inFastTime(() => raft.transaction(work));
  expect([work.mock.calls.length, await raft.getText("copied")]).toEqual([1, "old"]);
});

const limit = { max: 5, windowMs: 60_000 };
const slips: Record<string, (client: RaftClient) => Promise<unknown>> = {
  put: (client) => client.put("slip", ""),
  upload: (client) => client.put("slip", new Blob(["a"])),
  putJson: (client) => client.putJson("slip", 1),
  delete: (client) => client.delete("slip"),
  take: (client) => client.take("slip"),
  deleteMany: (client) => client.deleteMany({ prefix: "slip" }),
  increment: (client) => client.increment("slip"),
  setTtl: (client) => client.setTtl("slip", 5000),
  update: (client) => client.update("slip", () => 1),
  copy: (client) => client.copy("slip", "slip2"),
  move: (client) => client.move("slip", "slip2"),
  revert: (client) => client.revert("slip", 1),
  txn: (client) => client.txn().else(key("slip").put("")).commit(),
  batch: (client) => client.batch([key("slip").get(), key("slip").delete()]),
  transaction: (client) => client.transaction((inner) => inner.put("slip", "")),
  limit: (client) => client.limit("slip", limit),
  refundLimit: (client) => client.refundLimit("slip", { allowed: true, revision: 1 } as never, limit),
  resetLimit: (client) => client.resetLimit("slip"),
  revokeLease: (client) => client.revokeLease("1"),
  "collection's put": (client) => client.collection("slip/", z.number()).put("a", 1),
  "collection's update": (client) => client.collection("slip/", z.number()).update("a", () => 1),
};

test.each(Object.entries(slips))("a function that calls %s of a client writes nothing", async (_, slip) => {
  const send = vi.fn(fetch);
  const [own, second] = [false, true].map((stream) => connect("http://localhost:8787", { fetch: send, stream }));
  for (const client of [own!, second!]) {
    const ways = [() => slip(client), () => slip(client).catch(() => {}), () => later(1).then(() => slip(client))];
    for (const way of ways) {
      const ended = own!.transaction((tx) => Promise.all([tx.put("half", ""), way()]));
      await expect(ended).rejects.toThrow(/^invalid_parameter.*`tx`/);
    }
  }
  expect(send).not.toHaveBeenCalled();
});

test.each(Object.entries(slips))("an update whose function calls %s of a client writes nothing", async (_, slip) => {
  const updates = [
    (modify: () => Promise<number>) => raft.update("updated/a", modify),
    (modify: () => Promise<number>) => raft.collection("updated/", z.number()).update("a", modify),
  ];
  const send = vi.fn(fetch);
  const client = connect("http://localhost:8787", { fetch: send });
  for (const update of updates) {
    for (const way of [() => slip(client), () => later(1).then(() => slip(client).catch(() => {}))]) {
      await expect(update(() => way().then(() => 1))).rejects.toThrow(/^invalid_parameter.*function of `update`/);
    }
  }
  expect([send.mock.calls, await raft.get("updated/a")]).toEqual([[], null]);
});

test("the function of an update may read and lock, and a refusal spares the updates that share its commit", async () => {
  const add = (work: () => Promise<unknown>) => raft.update<number>("shared", (n = 0) => work().then(() => n + 1));
  const works = [() => raft.put("slip", ""), () => raft.get("shared"), () => raft.withLock("shared", () => {})];
  expect(await Promise.allSettled(works.map(add))).toMatchObject([{ status: "rejected" }, { value: 1 }, { value: 2 }]);
});

test("after a refusal, the other branches of the function are refused too", async () => {
  let late: Promise<unknown> | undefined;
  const work = () => Promise.all([raft.put("first", ""), (late = later(1).then(() => raft.put("second", "")))]);
  await expect(raft.transaction(work)).rejects.toThrow("`tx`");
  await expect(late).rejects.toThrow("`tx`");
});

test.each([
  ["returned", 10, () => Promise.resolve()],
  ["thrown", 61_000, () => raft.put("slip", "")],
])("after a refusal, a timer of a function that has %s writes again", async (name, waitMs, end) => {
  const flush = () => raft.put(`flushed/${name}`, "1");
  await inFastTime(async () => {
    let late: Promise<unknown> | undefined;
    const work = async (): Promise<void> => {
      late = later(waitMs).then(flush);
      await flush().catch(() => {});
      await end();
    };
    await expect(raft.transaction(work)).rejects.toThrow("`tx`");
    await late;
  });
  expect(await raft.getText(`flushed/${name}`)).toBe("1");
});

test("a function may take leases and locks, and its timers may write after it has returned", async () => {
  const afterwards = Promise.withResolvers<void>();
  let late: Promise<unknown> | undefined;
  await raft.transaction(async (tx) => {
    const { id } = await raft.grantLease(60_000);
    const name = await raft.withLock("names", () => raft.once("name", () => "Ada"));
    await tx.put("session", name, { lease: id });
    late = afterwards.promise.then(() => raft.put("log", ""));
  });
  afterwards.resolve();
  await late;
  expect([await raft.getText("session"), await raft.getText("log")]).toEqual(["Ada", ""]);
});

test.each([
  ["a transaction", (work: () => Promise<void>) => raft.transaction(work), () => raft.put("job", "")],
  [
    "a lock",
    (work: () => Promise<void>) => raft.withLock("job", work),
    () => raft.withLock("job", { waitMs: 0 }, () => {}),
  ],
])("a queue that %s starts is its own, unless it starts through a snapshot from outside", async (_, enclose, job) => {
  const outside = AsyncLocalStorage.snapshot();
  const isOwn = async (start: typeof outside): Promise<boolean> => {
    let outcome = "";
    const drain = () =>
      later(1)
        .then<unknown>(job)
        .then(() => "done", String);
    await enclose(async () => void (outcome = await start(drain))).catch(() => {});
    return /through the client|its own caller/.test(outcome);
  };
  expect([await isOwn((run, ...values) => run(...values)), await isOwn(outside)]).toEqual([true, false]);
});

test("with `stream`, a write of other code is sent although it waits behind a read of the function", async () => {
  const client = connect("http://localhost:8787", { fetch, stream: true });
  await client.transaction((tx) =>
    Promise.all([client.get("queued"), elsewhere(() => client.put("upload", new Blob(["a"]))), tx.put("own", "")]),
  );
  expect(await raft.getText("upload")).toBe("a");
});
