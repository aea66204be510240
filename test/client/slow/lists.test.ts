/** Compares the lists of the client, of collections and of transactions with a plain sorted array. */

import * as fc from "fast-check";
import { expect, expectTypeOf, test } from "vitest";
import { z } from "zod";
import {
  type Collection,
  connect,
  type RaftClient,
  type Transaction,
  watchResponse,
} from "../../../src/client/index.ts";
import { TestClient } from "../../store/http/client.ts";
import { elsewhere } from "../../harness/elsewhere.ts";
import { collect } from "../../harness/collect.ts";
import { extent } from "../../harness/extent.ts";

function newClient(urls: URL[] = []): RaftClient {
  const worker = new TestClient();
  return connect({
    fetch: (url, init) => {
      urls.push(new URL(url));
      return worker.send(init.method ?? "GET", url.slice(url.indexOf("/v1")), init);
    },
  });
}

type Key = string | number;
type Row = readonly [key: Key, value: unknown];
/** Null deletes the key. */
type Write = readonly [key: Key, value: number | null];

interface Options {
  readonly start?: Key;
  readonly end?: Key;
  readonly reverse?: boolean;
  readonly maxEntries?: number;
  readonly pageSize?: number;
}

/** The oracle. A negative value does not fit the schema of a collection. */
function expected(writes: readonly Write[], { start, end, reverse, maxEntries }: Options): Row[] {
  const rows = [...new Map(writes)]
    .filter(([key, value]) => value !== null && value >= 0 && key >= (start ?? key) && (end === undefined || key < end))
    .toSorted(([one], [other]) => (one < other ? -1 : 1));
  return (reverse === true ? rows.toReversed() : rows).slice(0, maxEntries);
}

/** The keys below one prefix. */
interface Shelf {
  write(tx: Transaction, write: Write): Promise<void>;
  loop(options: Options): AsyncIterable<Row>;
  listIn(tx: Transaction, options: Options): Promise<Row[]>;
}

function plainShelf(raft: RaftClient, prefix: string): Shelf {
  const within = ({ start, end, ...rest }: Options) => ({
    ...rest,
    prefix,
    ...(start !== undefined && { start: prefix + start }),
    ...(end !== undefined && { end: prefix + end }),
  });
  return {
    write: (tx, [key, value]) =>
      value === null || value < 0 ? tx.delete(prefix + key) : tx.putJson(prefix + key, value),
    async *loop(options) {
      for await (const entry of raft.list(within(options))) yield [entry.key.slice(prefix.length), entry.json()];
    },
    listIn: async (tx, options) =>
      (await tx.list(within(options))).map((entry) => [entry.key.slice(prefix.length), entry.json()]),
  };
}

const onInvalid = (): void => {};

const collectionShelf =
  (keyType: "string" | "number") =>
  (raft: RaftClient, prefix: string): Shelf => {
    const open = (schema: z.ZodNumber) =>
      raft.collection(prefix, schema, { keyType } as never) as Collection<number, number, Key>;
    const [writer, reader] = [open(z.number()), open(z.number().min(0))];
    return {
      write: (tx, [key, value]) => (value === null ? writer.in(tx).delete(key) : writer.in(tx).put(key, value)),
      async *loop(options) {
        for await (const { key, value } of reader.list({ ...options, onInvalid })) yield [key, value];
      },
      listIn: async (tx, options) =>
        (await reader.in(tx).list({ ...options, onInvalid })).map(({ key, value }) => [key, value]),
    };
  };

const texts = fc.string({ unit: fc.constantFrom("a", "b", "1", "9", "é"), minLength: 1, maxLength: 2 });
const extremes = fc.constantFrom(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER, 1e15, 1e15 - 1, -1e15);
const small = fc.integer({ min: -12, max: 12 });
const numbers = fc.oneof(small, small, extremes, fc.maxSafeInteger());

/** A case uses only a few keys, so that its writes and bounds meet each other. */
function casesOf(anyKey: fc.Arbitrary<Key>) {
  return fc.uniqueArray(anyKey, { minLength: 8, maxLength: 8 }).chain((keys) => {
    const between = keys.flatMap((key) => (typeof key === "number" ? [key + 0.5] : []));
    const beyond = between.length > 0 ? [Infinity, -Infinity, 1e30] : [];
    return casesWith(fc.constantFrom(...keys), fc.constantFrom(...keys, ...between, ...beyond));
  });
}

function casesWith(key: fc.Arbitrary<Key>, bound: fc.Arbitrary<Key>) {
  const put = fc.tuple(key, fc.integer({ min: -20, max: 99 }));
  const write = fc.oneof(put, fc.tuple(key, fc.constant(null)));
  const paging = { reverse: fc.boolean(), pageSize: fc.integer({ min: 1, max: 4 }) };
  const range = fc.oneof(
    fc.constant({}),
    fc.record({ start: bound }),
    fc.record({ end: bound }),
    fc.record({ start: bound, end: bound }),
  );
  const total = fc.constantFrom({}, {}, ...[0, 1, 1, 2, 2, 3, 5].map((maxEntries) => ({ maxEntries })));
  return fc.record({
    stored: fc.array(put, { minLength: 5, maxLength: 12 }),
    // Most keys are already stored, so it takes several puts to add a new key to the listed range.
    own: fc.oneof(fc.array(write, { maxLength: 3 }), fc.array(put, { minLength: 4, maxLength: 8 })),
    others: fc.array(fc.oneof(put, write), { minLength: 1, maxLength: 2 }),
    options: fc
      .tuple(range, total, fc.record(paging, { requiredKeys: ["reverse"] }))
      .map((parts) => Object.assign({}, ...parts) as Options),
  });
}

const kinds = [
  ["the client", plainShelf, casesOf(texts)],
  ["a collection", collectionShelf("string"), casesOf(texts)],
  ["a collection with numeric keys", collectionShelf("number"), casesOf(numbers)],
] as const;
const runs = { numRuns: extent({ share: 50, all: 1000 }), plugins: [fc.unbiased()] };

function commit(raft: RaftClient, shelf: Shelf, writes: readonly Write[]): Promise<void> {
  return raft.transaction(async (tx) => {
    for (const write of writes) await shelf.write(tx, write);
  });
}

test.each(kinds)(
  "a loop of %s yields the sorted entries of one state, despite writes between its pages",
  async (_, open, cases) => {
    const urls: URL[] = [];
    const raft = newClient(urls);
    let count = 0;
    const law = fc.property(cases, async ({ stored, own, others, options }) => {
      const shelf = open(raft, `${(count += 1)}/`);
      await commit(raft, shelf, stored);
      urls.length = 0;
      const rows: Row[] = [];
      for await (const row of shelf.loop(options)) {
        if (rows.push(row) === 1) await commit(raft, shelf, [...own, ...others]);
      }
      expect(rows).toEqual(expected(stored, options));
      const sizes = urls.map(({ searchParams }) => Number(searchParams.get("limit")));
      expect(Math.max(...sizes)).toBeLessThanOrEqual(options.pageSize ?? 1000);
    });
    await fc.assert(law, runs);
  },
);

test.each(kinds)(
  "a transaction's list of %s has its own writes, and all that others commit before it",
  async (_, open, cases) => {
    const raft = newClient();
    let count = 0;
    const law = fc.property(cases, async ({ stored, own, others, options }) => {
      const shelf = open(raft, `${(count += 1)}/`);
      await commit(raft, shelf, stored);
      let interference: Promise<void> | undefined;
      const rows = await raft.transaction(async (tx) => {
        for (const write of own) await shelf.write(tx, write);
        const listed = await shelf.listIn(tx, options);
        await (interference ??= elsewhere(commit, raft, shelf, others));
        await tx.put("done", "");
        return listed;
      });
      expect(rows).toEqual(expected([...stored, ...others, ...own], options));
    });
    await fc.assert(law, runs);
  },
);

test("a loop refuses `limit`, whereas a single page and a transaction take it", async () => {
  const raft = newClient();
  const jobs = raft.collection("jobs/", z.number(), { keyType: "number" });
  for (const id of [1, 2, 3]) await jobs.put(id, id);
  expect((await raft.list({ limit: 2 })).entries).toHaveLength(2);
  expect(await raft.transaction((tx) => tx.list({ limit: 2, pageSize: 1 }))).toHaveLength(2);
  await expect(collect(raft.list({ limit: 2 }))).rejects.toThrow(/`maxEntries: 2`.*`pageSize: 2`/);
  await expect(collect(jobs.list({ limit: 7 }))).rejects.toThrow(/`maxEntries: 7`.*`pageSize: 7`/);
});

test("a numeric key has one stored form, whether it is given as a number, a bigint or text", async () => {
  const raft = newClient();
  const counts = raft.collection("n/", z.number(), { keyType: "number" });
  for (const key of [7, 7n, "7", 0, -0, -7]) await counts.update(key, (count = 0) => count + 1);
  expect((await raft.list()).entries.map((entry) => [entry.key, entry.json()])).toEqual([
    ["n/-9999999999999993", 1],
    ["n/0000000000000000", 2],
    ["n/0000000000000007", 3],
  ]);
  expect([await counts.get(7), await counts.getTtl(7), await counts.setTtl(7, 5000)]).toEqual([3, Infinity, true]);
  expect(await counts.delete(7)).toMatchObject({ deleted: 1 });
  expectTypeOf((await counts.list({ start: 0n })).entries.map(({ key }) => key)).toEqualTypeOf<number[]>();
  for (const key of [1.5, NaN, 2 ** 53, "", "ada", "1e3", null, undefined]) {
    await expect(counts.put(key as never, 1)).rejects.toThrow("must be a whole number");
  }
  await expect(counts.list({ start: NaN })).rejects.toThrow("must be a number, but is NaN");
  await expect(counts.list({ prefix: "1" as never })).rejects.toThrow("no `prefix`");
  expect(() => raft.collection("n/", z.number(), { keys: "number" } as never)).toThrow("Use keyType");
});

test("an EventSource gets numeric keys as numbers", async () => {
  const counts = newClient().collection("n/", z.number(), { keyType: "number" });
  await counts.put(7, 1);
  const { body } = await watchResponse(new Request("https://example.com"), counts, {
    map: (value, key) => key - value,
  });
  let text = "";
  for await (const bytes of body ?? []) {
    text += new TextDecoder().decode(bytes as Uint8Array);
    if (text.includes("event: current")) break;
  }
  expect(text).toContain('data: {"key":7,"value":6}');
});

test("watches report numeric keys as numbers, and a key in another form is invalid", async () => {
  const raft = newClient();
  const counts = raft.collection("n/", z.number(), { keyType: "number" });
  for (const key of [10, 9]) await counts.put(key, key);
  await raft.putJson("n/8", 8);
  await expect(counts.list()).rejects.toMatchObject({ code: "invalid_stored_value", facts: { key: "n/8" } });
  using all = await counts.watch({ initial: true, onInvalid });
  using strict = await counts.watch();
  using one = await counts.watch({ key: 9 });
  expect([await all.next(), await all.next(), await all.next()][1]).toMatchObject({
    changes: [{ key: 9 }, { key: 10 }],
  });
  await raft.delete("n/8");
  await counts.delete(9);
  for (const watch of [all, strict, one]) {
    expect(await watch.next()).toMatchObject({ changes: [{ type: "delete", key: 9 }] });
  }
});
