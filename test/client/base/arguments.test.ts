/** Tests that arguments that make no sense are refused at once, with a `RaftError`. */

import { inspect } from "node:util";
import { expect, test, vi } from "vitest";
import { connect, type Fetch, key, type RaftClient, RaftError } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";

const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect({ fetch });
const circle: { self?: object } = {};
circle.self = circle;

test.each<[string, () => Promise<unknown>, string]>([
  [
    "a value that contains itself",
    () => raft.putJson("a", circle),
    "invalid_body: The value cannot be serialized as JSON.",
  ],
  [
    "such metadata",
    () => raft.put("a", "b", { metadata: circle }),
    "invalid_body: The value cannot be serialized as JSON.",
  ],
  [
    "such metadata in a batch",
    () => raft.batch([{ put: { key: "a", value: "b", metadata: circle } }]),
    "serialized as JSON.",
  ],
  ["no date", () => raft.put("a", "b", { expiresAt: new Date("soon") }), "`expiresAt` must be RFC 3339"],
  [
    "no address",
    () => connect({ url: "not an address" }).get("a"),
    'The url "https://not an address" is not an address',
  ],
])("%s", async (_, call, message) => {
  const error: unknown = await call().catch((error_: unknown) => error_);
  expect(error).toBeInstanceOf(RaftError);
  expect((error as RaftError).message).toContain(message);
});

type Loose = Record<string, (...values: unknown[]) => unknown>;

const work = async (): Promise<void> => {};
const place = { token: 1 };
/** The arguments before the options, for each method. */
const calls: Readonly<
  Record<
    Exclude<keyof RaftClient, "bookmark" | "close" | "partition" | "allPartitions" | "collection">,
    readonly unknown[]
  >
> = {
  get: ["a"],
  getText: ["a"],
  getJson: ["a"],
  getMany: [["a"]],
  list: [],
  history: ["a"],
  copy: ["a", "b"],
  move: ["a", "b"],
  watch: [],
  put: ["a", "1"],
  putJson: ["a", 1],
  delete: ["a"],
  take: ["a"],
  getTtl: ["a"],
  setTtl: ["a", 1000],
  increment: ["a", 1],
  revert: ["a", 1],
  deleteMany: [{ prefix: "a" }],
  txn: [{}],
  batch: [[]],
  openSession: [1000],
  grantLease: [1000],
  keepAlive: ["1"],
  timeToLive: ["1"],
  revokeLease: ["1"],
  withLease: [work],
  lock: ["l"],
  renewLock: ["l", place],
  unlock: ["l", place],
  lockHolder: ["l"],
  withLock: ["l", work],
  campaign: ["l"],
  proclaim: ["l", place, "v"],
  renewCandidacy: ["l", place],
  resign: ["l", place],
  leader: ["l"],
  observe: ["l"],
  withLeadership: ["l", work],
  update: ["a", work],
  transaction: [work],
  limit: ["l"],
  refundLimit: ["l", { allowed: true, revision: 0 }],
  resetLimit: ["l"],
  withPermit: ["l"],
  once: ["l"],
};

test.each(Object.entries(calls))("%s refuses options that it would misread", async (method, values) => {
  const call = (options: unknown): unknown => (raft as unknown as Loose)[method]?.(...values, options);
  for (const options of ["c/", 60, null, new Date(), AbortSignal.abort(), ["a"]]) {
    await expect(call(options)).rejects.toThrow("invalid_parameter: The options must be an object");
  }
  for (const timeoutMs of /^(?:with|once)/.test(method) ? [] : [0, -1, Number.NaN, "5s", ""]) {
    await expect(call({ timeoutMs })).rejects.toThrow("`timeoutMs`");
  }
  await expect(call({ signal: new AbortController() })).rejects.toThrow("`signal` must be an AbortSignal");
});

test.each<[string, readonly unknown[], string]>([
  ["list", [{ prefix: 7 }], "`prefix` must be text or bytes"],
  ["list", [{ prefix: null }], "`prefix` is null"],
  ["watch", [{ prefix: 7 }], "`prefix` must be text or bytes"],
  ["get", [7], "`key` must be text or bytes"],
  ["history", ["a", { revision: 2 }], "Unknown option `revision`"],
  ["get", ["a", { revision: "old" }], "revision must be"],
  ["deleteMany", [{ start: "z", end: undefined }], "`end` is undefined"],
  ["txn", [{ success: [{ delete: { start: undefined, end: "z" } }] }], "`start` is undefined"],
  ["txn", [{ success: [{ increment: { key: "a", by: null } }] }], "`by` is null"],
  ["put", ["a", "1", { ifRevision: "new" }], "`ifRevision` must be"],
  ["put", ["a", "1", { nx: true }], "Unknown option `nx`. Use ttlMs, expiresAt,"],
  ["delete", ["a", { nx: true }], "Unknown option `nx`. Use previous, ifRevision, ifAbsent, ifPresent,"],
  ["getMany", ["abc"], "`keys` must be an array"],
  ["put", ["a", "1", { ifAbsent: "true" }], "`ifAbsent` must be true or false"],
  ["put", ["a", "1", { value: "2" }], "Unknown option `value`"],
  ["put", ["a", "1", { idempotencyKey: "a\nb" }], "`idempotencyKey` must be one line"],
  ["txn", [{ compare: [], success: [{ delete: { key: "a" } }] }], "Unknown option `compare`"],
  ["txn", [{ success: { get: { key: "a" } } }], "`success` must be an array"],
  ["txn", [{ success: [], failure: [], else: [] }], "`else` is also given under another name"],
  ["txn", [{ success: [{ txn: { else: [], failure: [] } }] }], "`failure` is also given"],
  ["put", ["a", "1", { ttl: 60 }], "Use `ttlMs: 60000` for 60 seconds"],
  ["copy", ["a", "b", { overwrite: true }], "Unknown option `overwrite`"],
  ["txn", [{ success: [{ delete: { start: "b", end: null } }] }], "`end` is null"],
  ["batch", [[{ delete: { start: null, end: "c" } }]], "`start` is null"],
  ["copy", ["a", "b", { revision: Number.NaN }], "`revision` is NaN"],
  ["move", ["a", "\uD800"], "unpaired surrogate"],
  ["putJson", ["a", Promise.resolve(1)], "is a promise"],
  ["putJson", ["a", new Map([[1, 2]])], "is a Map"],
  ["put", ["a", "1", { metadata: new Map([[1, 2]]) }], "is a Map"],
  ["batch", [["a"]], "An operation must be an object"],
  ["revert", ["a", 1, { ifRevision: 2, ifPresent: true }], "Use only one"],
  ["history", [".."], "invalid_key"],
  ["limit", ["l", { max: 5 }], "`windowMs` must be a whole number"],
  ["limit", [undefined, { max: 5, windowMs: 1000 }], "`name` must be text"],
  ["limit", ["l", { max: 5, windowMs: 1000, cost: -1 }], "`cost` must be a number, 0 or more"],
  ["withPermit", ["l", { slots: 0 }, work], "`slots` must be a whole number"],
  ["update", ["a", work, { ifAbsent: true }], "Unknown option `ifAbsent`"],
  ["unlock", ["l", 7], "{ token } or { lease }"],
  ["lock", ["l", { value: { host: "a" } }], "`value` must be text or bytes"],
  ["withLock", ["l", { ttlMs: 1000 }], "`work` must be a function"],
  ["withLock", ["l", work, { waitMs: "5s" }], "`waitMs` must be a number"],
  ["revert", ["a", 2, { existing: "skip" }], "Unknown option `existing`"],
  ["deleteMany", [{ prefix: "a" }, { dryRun: true }], "Unknown option `dryRun`"],
  ["deleteMany", [{ prefix: "a" }, { ifRevision: 5 }], "Unknown option `ifRevision`"],
])("%s refuses %j", async (method, values, message) => {
  await expect((raft as unknown as Loose)[method]?.(...values)).rejects.toThrow(message);
});

test.each([
  8787,
  { attempts: "many" },
  { fetch: {} },
  { group: Number.NaN },
  { group: { name: "a" } },
  { group: false },
  { url: "" },
  { url: undefined },
  { fetch: undefined },
])("connect refuses %j", (options) => expect(() => connect(options as never)).toThrow(RaftError));

const loose = raft as unknown as Loose;
const looseOf = (options: object): RaftClient => connect({ fetch, ...options });

test.each<[string, () => unknown]>([
  ["numbers as text", () => looseOf({ timeoutMs: "5000", attempts: "3" }).put("a", "1")],
  ["no repetition", () => looseOf({ attempts: 0 }).get("a")],
  ["no bookmark", () => looseOf({ bookmark: null }).get("a", { consistency: "stale" })],
  ["null options", () => loose["put"]?.("a", "1", { signal: null, timeoutMs: null, ifAbsent: null })],
  ["a number as a name", () => loose["withLock"]?.(7, work)],
  ["0 for false", () => loose["put"]?.("a", "1", { ifAbsent: 0 })],
  ["any mode of the cache", () => looseOf({ cache: "no-cache" }).get("a")],
  ["a wait as text", () => loose["withLock"]?.("text", work, { waitMs: "5000" })],
  ["an open bound", () => loose["deleteMany"]?.({ start: "z" })],
])("a program can pass %s", async (_, call) => {
  using warn = vi.spyOn(console, "warn").mockReturnValue();
  await call();
  expect(warn).not.toHaveBeenCalled();
});

test("a timeout as text is not joined to other numbers", async () => {
  const silent: Fetch = (_, { signal }) => new Promise((__, reject) => signal?.addEventListener("abort", reject));
  await expect(looseOf({ fetch: silent, timeoutMs: "20" }).get("a")).rejects.toThrow("in time");
});

test.each(["", ".."])("the group %j is not taken for the default one", async (group) => {
  await expect(connect({ fetch, group }).get("a")).rejects.toMatchObject({ code: "invalid_group" });
});

test.each([Infinity, 60 * 86_400_000])("a timeout of %d ms does not end a call at once", async (timeoutMs) => {
  const slow: Fetch = async (input, init) => {
    await new Promise((resolve) => setTimeout(resolve, 20));
    init.signal?.throwIfAborted();
    return await fetch(input, init);
  };
  expect(await connect({ fetch: slow, timeoutMs, attempts: 1 }).put("a", "1")).toHaveProperty("revision");
});

test.each([" http://localhost", "http://localhost/\n", "localhost \r\n"])(
  "white space in %j is ignored",
  async (url) => {
    expect(await connect({ fetch, url, group: "default\n" }).get("none")).toBeNull();
  },
);

test("an undefined branch does not replace the one with its other name", async () => {
  const txn = { if: [{ key: "none", exists: true }], failure: [{ put: { key: "b", value: "1" } }], else: undefined };
  await raft.txn(txn);
  expect(await raft.getText("b")).toBe("1");
});

test("a client that is printed does not show its token", () => {
  const client = connect({ fetch, token: "dr_secret", stream: true });
  expect(inspect(client, { depth: null }) + JSON.stringify(client)).not.toContain("dr_secret");
});

test.each([[undefined], [null], [7], [false], [["a"]], [{ prefix: "a" }]])(
  "the key %j is refused unsent",
  async (name) => {
    const sent = vi.fn<Fetch>();
    const client = connect({ fetch: sent, attempts: 1 }) as unknown as Loose;
    const message = "invalid_parameter: `key` must be text or bytes";
    for (const method of ["delete", "take", "put", "putJson", "increment", "revert"] as const) {
      await expect(client[method]?.(name, ...calls[method].slice(1))).rejects.toThrow(message);
    }
    expect(() => key(name as never)).toThrow(message);
    expect(sent).not.toHaveBeenCalled();
  },
);
