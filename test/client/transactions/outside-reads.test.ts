/** Tests transactions whose client reads their keys outside `tx`, in their function or elsewhere. */

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { connect, type Transaction } from "../../../src/client/index.ts";
import { isLong } from "../../support/extent.ts";
import { fetch, inFastTime, later } from "./fast-time.ts";

const [raft, other] = [connect("http://localhost:8787", { fetch }), connect("http://localhost:8787", { fetch })];

async function allOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all = [];
  for await (const item of items) all.push(item);
  return all;
}

async function lastOf(entries: AsyncIterable<{ readonly key: string; json(): unknown }>): Promise<unknown> {
  return (await allOf(entries)).find(({ key }) => key.endsWith("/n"))?.json();
}

/** Each reads the key `n` below a prefix, which also has the key `a`. */
const reads: Record<string, (prefix: string) => Promise<unknown>> = {
  get: (prefix) => raft.getJson(`${prefix}n`),
  stale: (prefix) => raft.getJson(`${prefix}n`, { consistency: "stale" }),
  getMany: async (prefix) => (await raft.getMany([`${prefix}a`, `${prefix}n`]))[1]?.json(),
  list: (prefix) => lastOf(raft.list({ prefix })),
  "second page": (prefix) => lastOf(raft.list({ prefix, pageSize: 1 })),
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

test("concurrent transactions that read a key through the client act as they would one by one", async () => {
  let runs = 0;
  const law = fc.property(fc.nat(2), fc.array(caller, { minLength: 2, maxLength: 5 }), async (first, callers) => {
    const prefix = `outside ${(runs += 1)}/`;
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
});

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

test("a transaction that only writes a busy key commits, although other code of its client polls that key", async () => {
  let runs = 0;
  const scene = [fc.constantFrom(...readNames), fc.constantFrom("put", "increment"), fc.nat(1500)] as const;
  const law = fc.property(...scene, async (read, write, workMs) => {
    const prefix = `busy ${(runs += 1)}/`;
    const work = async (tx: Transaction): Promise<void> => {
      await later(workMs);
      await Promise.all([writes[write](tx, prefix, 0, 5), tx.increment(`${prefix}a`)]);
    };
    await whileBusy(
      prefix,
      () => reads[read]!(prefix),
      () => raft.transaction(work),
    );
    expect(await raft.getJson(`${prefix}a`)).toBe(1);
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

test("a read is guarded also after more reads than the client records", async () => {
  const names = Array.from({ length: 600 }, (_, at) => `many/${at}`.padEnd(1000, "x"));
  let runs = 0;
  const work = async (tx: Transaction): Promise<void> => {
    await raft.getMany(names);
    const count = (await raft.getJson<number>("many/n")) ?? 0;
    if ((runs += 1) === 1) await other.put("many/n", "10");
    await tx.putJson("many/n", count + 1);
  };
  await inFastTime(() => raft.transaction(work));
  expect(await raft.getJson("many/n")).toBe(11);
});
