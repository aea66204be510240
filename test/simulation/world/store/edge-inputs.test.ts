/** Runs one table of edge inputs through every path to the store. */

import { expect, test } from "vitest";
import { z } from "zod";
import type { ListOptions, PutOptions, RaftClient, RaftError, Transaction, Txn } from "../../../../src/client/index.ts";
import { collect } from "../../../harness/collect.ts";
import { onStage } from "../stage.ts";
import { fetchOfIsolate } from "../transports.ts";
import type { World } from "../world.ts";

type Step = readonly [key: string, by: number | bigint, bounds?: { readonly min?: number; readonly max?: number }];

/** A path has the calls that it offers. All keys begin with `e/`. */
interface Calls {
  /** The value is the JSON of a string, so that a collection can store the same bytes. */
  readonly put: (key: string, json: string, options?: PutOptions) => Promise<unknown>;
  readonly upload: (key: string, blob: Blob, options?: PutOptions) => Promise<unknown>;
  /** Returns null for a missing key. */
  readonly read: (keys: string[]) => Promise<readonly unknown[]>;
  /** Like `read`, for more keys than one request can have. */
  readonly readAll: (keys: string[]) => Promise<readonly unknown[]>;
  readonly page: (options: ListOptions & { prefix: string }) => Promise<readonly unknown[]>;
  readonly loop: (options: ListOptions & { prefix: string }) => Promise<readonly unknown[]>;
  readonly increment: (...step: Step) => Promise<unknown>;
  readonly txn: (txn: Txn) => Promise<unknown>;
  readonly incrementAll: (steps: readonly Step[]) => Promise<unknown>;
}

const txnOf = (steps: readonly Step[]) => ({
  success: steps.map(([key, by, bounds]) => ({ increment: { key, by, ...bounds } })),
});

function ofClient(raft: RaftClient): Calls {
  return {
    put: (...call) => raft.put(...call),
    upload: (...call) => raft.put(...call),
    read: (keys) => raft.getMany(keys),
    readAll: (keys) => raft.getMany(keys),
    page: async (options) => (await raft.list(options)).entries,
    loop: (options) => collect(raft.list(options)),
    increment: (...step) => raft.increment(...step),
    txn: (txn) => raft.txn(txn),
    incrementAll: (steps) => raft.txn(txnOf(steps)),
  };
}

function ofTransaction(
  raft: RaftClient,
  afterIncrement: (tx: Transaction, key: string) => unknown = () => {},
): Omit<Calls, "txn"> {
  const read = (keys: string[]) => raft.transaction((tx) => Promise.all(keys.map((key) => tx.get(key))));
  const list = (options: ListOptions) => raft.transaction((tx) => tx.list(options));
  const incrementAll = (steps: readonly Step[]) =>
    raft.transaction(async (tx) => {
      for (const step of steps) await tx.increment(...step);
      await Promise.all(steps.map(async ([key]) => await afterIncrement(tx, key)));
    });
  return {
    put: (...call) => raft.transaction((tx) => tx.put(...call)),
    upload: (...call) => raft.transaction((tx) => tx.put(...call)),
    read,
    readAll: read,
    page: list,
    loop: list,
    increment: (...step) => incrementAll([step]),
    incrementAll,
  };
}

const inner = (options: { prefix: string }) => ({ ...options, prefix: options.prefix.slice(2) });
const textIn = (json: string): string => json.slice(1, -1);

function pathsOf(stage: World, raft: RaftClient, stream: RaftClient): Record<string, Partial<Calls>> {
  const { other } = stage;
  const texts = raft.collection("e/", z.string().or(z.number()), { keyType: "string" });
  const reading = ofTransaction(raft, (tx, key) => tx.get(key));
  return {
    URL: ofClient(other.modules.connect("http://localhost", { fetch: fetchOfIsolate(stage, "us") })),
    binding: ofClient(raft),
    stream: ofClient(stream),
    "binding's own methods": {
      put: (...call) => other.rpc((binding) => binding.put(...call)),
      upload: (...call) => other.rpc((binding) => binding.put(...call)),
      read: (keys) => other.rpc((binding) => binding.getMany(keys)),
      page: async (options) => (await other.rpc((binding) => binding.list(options))).entries,
      increment: (...step) => other.rpc((binding) => binding.increment(...step)),
      txn: (txn) => other.rpc((binding) => binding.txn(txn)),
      incrementAll: (steps) => other.rpc((binding) => binding.txn(txnOf(steps))),
    },
    batch: {
      increment: async (...step) => {
        const [result] = await raft.batch(txnOf([step]).success);
        if (result instanceof Error) throw result;
      },
    },
    transaction: ofTransaction(raft),
    "transaction that reads its sums": { increment: reading.increment, incrementAll: reading.incrementAll },
    collection: {
      put: (key, json, options) => texts.put(key.slice(2), textIn(json), options),
      read: (keys) => Promise.all(keys.map((key) => texts.get(key.slice(2)))),
      page: async (options) => (await texts.list(inner(options))).entries,
      loop: (options) => collect(texts.list(inner(options))),
    },
    "collection's update": { put: (key, json, options) => texts.update(key.slice(2), () => textIn(json), options) },
    "collection in a transaction": {
      put: (key, json, options) => raft.transaction((tx) => texts.in(tx).put(key.slice(2), textIn(json), options)),
      loop: (options) => raft.transaction((tx) => texts.in(tx).list(inner(options))),
    },
  };
}

const mebibyte = 2 ** 20;
const jsonOf = (bytes: number): string => `"${"x".repeat(bytes - 2)}"`;
const keyOf = (bytes: number): string => "e/".padEnd(bytes, "k");
const listed = (length: number): string[] => Array.from({ length }, (_, at) => `e/list/${at}`);
const increments = (length: number): Step[] => Array.from({ length }, (_, at) => [at === 0 ? key : `e/n/${at}`, 1]);
const nested = (levels: number, txn: Txn): Txn =>
  levels === 1 ? txn : { if: [{ key, exists: true }], success: [{ txn: nested(levels - 1, txn) }] };

/** It holds 5 before each write. */
const key = "e/a";
const prefix = "e/list/";
const file = new File(["hello"], "a.txt", { type: "text/plain" });

const refused = (code: string, facts = {}) => ({ code, facts, text: "5" });
const below = refused("number_below_min", { key, by: "-6", min: "0" });

/** The outcome has the number of entries that were `found`, an error's `code` and `facts`, and the state of `key`. */
type Edge = {
  [Name in keyof Calls]: readonly [title: string, Name, Parameters<Calls[Name]>, outcome: object];
}[keyof Calls];

const edges: readonly Edge[] = [
  ["no keys", "read", [[]], { found: 0 }],
  ["100 keys", "read", [listed(100)], { found: 100 }],
  ["101 keys", "readAll", [listed(101)], { found: 101 }],
  ["129 keys and a missing one", "readAll", [["e/none", ...listed(129)]], { found: 129 }],
  ["the longest key", "read", [[`${keyOf(2047)}?`]], { found: 0 }],
  ["a longer key", "read", [[keyOf(2049)]], refused("invalid_key")],
  ["an empty range", "page", [{ prefix: "e/none/" }], { found: 0 }],
  ["a total of 0", "page", [{ prefix, maxEntries: 0 }], { found: 0 }],
  ["a total above the default page", "page", [{ prefix, maxEntries: 101, pageSize: 1000 }], { found: 101 }],
  ["an empty range", "loop", [{ prefix: "e/none/" }], { found: 0 }],
  ["a total above the largest page", "loop", [{ prefix, maxEntries: 1001 }], { found: 1001 }],
  ["a negative total", "loop", [{ prefix, maxEntries: -1 }], refused("invalid_parameter")],
  ["a page size of 0", "loop", [{ prefix, pageSize: 0 }], refused("invalid_parameter")],
  ["a page size of 1,001", "loop", [{ prefix, pageSize: 1001 }], refused("invalid_parameter")],
  ["the longest key", "put", [keyOf(2048), '""'], {}],
  ["a longer key", "put", [keyOf(2049), '""'], refused("invalid_key")],
  ["the largest value", "put", [key, jsonOf(mebibyte)], { valueBytes: mebibyte }],
  ["a larger value", "put", [key, jsonOf(mebibyte + 1)], refused("too_large")],
  ["the largest metadata", "put", [key, '""', { metadata: "m".repeat(1022) }], { metadata: "m".repeat(1022) }],
  ["larger metadata", "put", [key, '""', { metadata: "m".repeat(1023) }], refused("invalid_body")],
  ["the longest TTL", "put", [key, '""', { ttlMs: 9e12 }], { text: '""' }],
  ["a longer TTL", "put", [key, '""', { ttlMs: 9e12 + 1 }], refused("invalid_body")],
  ["a TTL of 0", "put", [key, '""', { ttlMs: 0 }], refused("invalid_body")],
  ["an endless TTL", "put", [key, '""', { ttlMs: Infinity }], { text: '""', lease: null }],
  ["a file", "upload", [key, file], { text: "hello", contentType: "text/plain" }],
  ["an empty blob", "upload", [key, new Blob([])], { text: "", contentType: "application/octet-stream" }],
  ["the largest blob", "upload", [key, new Blob([new Uint8Array(mebibyte)])], { valueBytes: mebibyte }],
  ["a larger blob", "upload", [key, new Blob([new Uint8Array(9 * mebibyte)])], refused("too_large")],
  ["the longest type", "upload", [key, file, { contentType: keyOf(256) }], { contentType: keyOf(256) }],
  ["a longer type", "upload", [key, file, { contentType: keyOf(257) }], refused("invalid_body")],
  ["a sum at min", "increment", [key, -5, { min: 0 }], { text: "0" }],
  ["a sum below min", "increment", [key, -6, { min: 0, max: 9 }], below],
  ["a sum at max", "increment", [key, 4, { max: 9 }], { text: "9" }],
  ["a sum above max", "increment", [key, 5, { max: 9 }], refused("number_above_max", { key, by: "5", max: "9" })],
  ["the largest sum", "increment", [key, 2n ** 63n - 6n], { text: "9223372036854775807" }],
  ["a larger sum", "increment", [key, 2n ** 63n - 5n], refused("number_overflow")],
  ["text", "increment", [`${prefix}0`, 1], refused("not_a_number")],
  ["an endless TTL", "txn", [{ success: [{ put: { key, value: "", ttlMs: Infinity } }] }], { text: "", lease: null }],
  ["8 levels", "txn", [nested(8, txnOf(increments(1)))], { text: "6" }],
  ["9 levels", "txn", [nested(9, txnOf(increments(1)))], refused("too_many_operations")],
  ["127 nested writes", "txn", [nested(2, txnOf(increments(127)))], { text: "6" }],
  ["128 nested writes", "txn", [nested(2, txnOf(increments(128)))], refused("too_many_operations")],
  ["a nested sum below min", "txn", [nested(2, txnOf([[key, -6, { min: 0 }]]))], below],
  ["no writes", "incrementAll", [[]], { text: "5" }],
  ["128 writes", "incrementAll", [increments(128)], { text: "6" }],
  ["129 writes", "incrementAll", [increments(129)], refused("too_many_operations")],
  [
    "one of three sums below min",
    "incrementAll",
    [
      [
        ["e/b", -1, { min: -1 }],
        [key, -6, { min: 0 }],
        ["e/c", 1, { min: 0 }],
      ],
    ],
    below,
  ],
];

async function outcomeOf(raft: RaftClient, call: () => Promise<unknown>): Promise<object> {
  const ended = await call().then(
    (result) => ({ code: null, found: Array.isArray(result) && result.filter((entry) => entry !== null).length }),
    (error: unknown) => {
      const { code, facts, message } = error as RaftError;
      expect.soft(message).not.toMatch(/Line \d|\[\d+\]/);
      return { code, facts };
    },
  );
  const entry = await raft.get(key);
  return { ...ended, ...entry, value: undefined, text: entry?.text().slice(0, 20) };
}

test("edge inputs have the same results, codes and facts on every path", () =>
  onStage({ isolates: 0 }, (stage) =>
    stage.other.request(async (raft) => {
      const stream = stage.other.modules.connect(stage.other.env.RAFT, { stream: true });
      const paths = Object.entries(pathsOf(stage, raft, stream));
      for (const keys = listed(1002); keys.length > 0;) {
        await stream.txn({ success: keys.splice(0, 128).map((name) => ({ put: { key: name, value: '""' } })) });
      }
      for (const [title, name, inputs, outcome] of edges) {
        for (const [path, { [name]: call }] of paths) {
          if (call === undefined) continue;
          await raft.put(key, "5");
          const found = await outcomeOf(raft, () => Reflect.apply(call, undefined, inputs) as Promise<unknown>);
          expect.soft(found, `${name}, ${title}: ${path}`).toMatchObject({ code: null, ...outcome });
        }
      }
      stream.close();
    }),
  ));

test("the parts of a long getMany show one revision, in the order of the keys", () =>
  onStage({ isolates: 0 }, ({ other }) =>
    other.request(async () => {
      const stream = other.modules.connect(other.env.RAFT, { stream: true });
      await stream.put(key, "old");
      const [entries] = await Promise.all([stream.getMany([key, ...listed(100), key]), stream.put(key, "new")]);
      expect(entries.map((entry) => entry?.text())).toEqual(["old", ...Array.from({ length: 100 }), "old"]);
      stream.close();
    }),
  ));
