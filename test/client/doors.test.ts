/**
 * The law of options, for each method of the client and of the binding: an unknown name or a missing value is refused by
 * its name before anything is written, and each documented option is accepted.
 */

import * as fc from "fast-check";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { Raft } from "../../src/store/binding/entrypoint.ts";
import * as client from "../../src/client/index.ts";
import { connectOptions } from "../../src/client/transport/connect-options.ts";
import { fakeBucket } from "../store/backup/fake-bucket.ts";
import { FakeNamespace } from "../group/fake-namespace.ts";
import { TestWorker } from "../group/test-worker.ts";
import { loadClient, previousRelease } from "../releases/nodes.ts";
import { unknownNames } from "../harness/unknown-names.ts";
import { allDoors, callMethod, type Door, type Options, optionsWith } from "./option-samples.ts";

beforeEach(() => void vi.spyOn(console, "log").mockReturnValue());

class Store {
  readonly nodes = new FakeNamespace();
  readonly raft: client.RaftClient;

  constructor({ connect } = client) {
    const worker = new TestWorker(this.nodes, { RAFT_BACKUPS: fakeBucket() });
    this.raft = connect({ fetch: (input, init) => worker.send(init.method ?? "GET", input, init), attempts: 1 });
  }

  static async filled(module = client): Promise<Store> {
    const store = new Store(module);
    await store.raft.put("a", "1");
    await store.raft.grantLease(60_000, { id: "7" });
    return store;
  }

  get binding(): Raft {
    return new Raft({ props: {}, waitUntil() {} } as never, this.nodes.env());
  }

  /** Returns the message of the error if the call is refused as invalid, after checking that it has written nothing. */
  async refusalOf(call: () => unknown): Promise<string | undefined> {
    const logs = (): number[] => ["default", "_system"].map((name) => this.nodes.group(name).index);
    const before = logs();
    try {
      await call();
      return undefined;
    } catch (error) {
      const { name, code, message } = error as client.RaftError;
      if (name !== "RaftError") throw error;
      // The calls on tables, work and methods are for other kinds of group.
      const isOfKind = /has keys, not tables|such as the group BOOK|as BINDING\/name/.test(message);
      if (!code.startsWith("invalid_") || isOfKind) return undefined;
      if (logs().join() !== before.join()) throw new Error("The refused call has written.", { cause: error });
      return message;
    }
  }
}

type Entrance = Door & { enter(options: Options): Promise<unknown> };

const ofClient = allDoors(client).map((door): Entrance => ({
  ...door,
  enter: (given) => door.call(store.raft, given),
}));
const ofBinding = ofClient
  .filter(({ name, method }) => name.startsWith("raft.") && method in Raft.prototype)
  .map((door): Entrance => {
    const lacking = ["signal", "timeoutMs", "onProgress", ...(door.method.startsWith("get") ? ["revision"] : [])];
    const samples = Object.fromEntries(Object.entries(door.samples).filter(([name]) => !lacking.includes(name)));
    const enter: Entrance["enter"] = (given) => callMethod(store.binding, door.method, [...door.values, given]);
    return { ...door, samples, enter };
  });
const entrances = [
  ...ofClient.map((door) => [door.name, door] as const),
  ...ofBinding.map((door) => [`RPC ${door.method}`, door] as const),
];

/** Matches an option under its own name, or under that of its parameter or header. */
const named = (option: string): RegExp =>
  new RegExp(
    option
      .replace(/^into$/, "into|group")
      .replace(/Ms$/, "")
      .replaceAll(/_|(?=[A-Z])/g, "[-_]?"),
    "i",
  );

/**
 * The missing values that may be accepted, by the names of options. All others must be refused, so a new option needs a
 * decision here.
 */
const harmless: readonly (readonly [names: string, values: readonly unknown[]])[] = [
  // These select no keys, and drop no condition.
  ["signal timeoutMs consistency maxStalenessMs node waitMs value progressMs id leaseTtlMs", [undefined, null, ""]],
  ["onProgress onInvalid contentType metadata idempotencyTtlMs idempotencyKey", [undefined, null]],
  ["contentType metadata idempotencyTtlMs key", [""]],
  ["method query headers body", [undefined, null, ""]],
  // A flag without a value is false.
  ["ifAbsent ifPresent previous keepLease reverse keysOnly values sliding initial", [undefined, null, ""]],
  ["disconnect status deleted recreate partitioned fresh names force former if_absent if_behind dry_run", [undefined]],
  [
    "exact allow_empty accept_loss revive_tokens compare onward failing failing_work closed create details all pending",
    [undefined],
  ],
  // A read begins at its first page, or in the present. The root of a tree has the empty prefix.
  ["start end cursor after delimiter from events revision limit pageSize maxEntries", [undefined, null, ""]],
  ["prefix", [""]],
  // A filter can look for the empty text, in a column with the empty name.
  ["column value", [""]],
  // These only narrow a list.
  ["binding target", [undefined]],
  ["operator value_bytes", [undefined]],
  // The default is the careful choice, or the usual one.
  ["existing effects epoch cost overlap format part source_revision lease_ttl time name", [undefined, null]],
  // Programs pass an optional TTL on. Null is the `lease` of an entry without one, and the revision of a missing key.
  ["ttlMs expiresAt", [undefined, null]],
  ["lease ifRevision", [null]],
];

function mayAccept({ name, method }: Door, title: string, option: string, value: unknown): boolean {
  if (method === "watch" && ["start", "end"].includes(option)) return false;
  if (value === null && method === "update" && ["ttlMs", "expiresAt"].includes(option)) return false;
  if (method === "copy" && option === "revision") return false;
  if (value === null && option === "ifRevision") return !title.startsWith("RPC");
  if (name === "raft.watch" && option === "prefix") return false;
  return harmless.some(([names, values]) => names.split(" ").includes(option) && values.includes(value));
}

/** Serves all tests, because a new store takes a while. A call may fail for its state, but is not refused as invalid. */
const store = await Store.filled();

describe.each(entrances)("%s", (title, door) => {
  const known = Object.keys(door.samples);

  test("refuses an unknown option by its name", async () => {
    const values = fc.constantFrom<unknown>(true, 1, "a");
    const law = fc.property(unknownNames(known), values, async (name, value) => {
      const refusal = await store.refusalOf(() => door.enter({ ...door.required, [name]: value }));
      expect(refusal ?? "accepted").toMatch(title === "admin.whoAmI" ? /no parameters/ : named(name));
    });
    await fc.assert(law, { numRuns: 12, examples: [["ttl", 60]] });
  });

  test("accepts each documented option, and refuses a missing value that is not harmless", async () => {
    const faults: string[] = [];
    for (const [option, sample] of Object.entries(door.samples)) {
      for (const value of [undefined, null, "", Number.NaN, sample]) {
        const refusal = await store.refusalOf(() => door.enter(optionsWith(door, option, value)));
        const isFault =
          // A missing header is null.
          value === sample || (option === "idempotencyKey" && value === null)
            ? refusal !== undefined && !refusal.includes("applies only to _system")
            : refusal === undefined
              ? !mayAccept(door, title, option, value)
              : !named(option).test(refusal);
        if (isFault) faults.push(`${option}: ${JSON.stringify(String(value))} is ${refusal ?? "accepted"}`);
      }
    }
    expect(faults).toEqual([]);
  });
});

test("the Worker accepts what the client of the previous release sends for each option", async () => {
  const released = await loadClient(previousRelease);
  const refusals: unknown[] = [];
  const old = await Store.filled(released);
  for (const door of allDoors(released)) {
    // That release lacks the newer methods.
    if (door.name.startsWith("admin.") && !(door.method in released.RaftAdmin.prototype)) continue;
    for (const [option, sample] of Object.entries(door.samples)) {
      // It also lacks this option.
      if (door.name === "admin.restore" && option === "onProgress") continue;
      const refusal = await old.refusalOf(() => door.call(old.raft, optionsWith(door, option, sample)));
      if (refusal?.includes("applies only to _system") === false) refusals.push([door.name, option, refusal]);
    }
  }
  expect(refusals).toEqual([]);
});

type Call = (raft: client.RaftClient | Raft, missing: never) => unknown;

const nested = (operation: unknown): never =>
  ({ success: [{ txn: { failure: [operation], if: [{ key: "a", exists: false }] } }] }) as never;

test.each<[string, Call]>([
  ["end", (raft, end) => raft.deleteMany({ start: "a", end })],
  ["start", (raft, start) => raft.txn(nested({ delete: { start, end: "z" } }))],
  ["by", (raft, by) => raft.increment("a", by)],
  ["by", (raft, by) => raft.txn(nested({ increment: { key: "a", by } }))],
  ["max", (raft, max) => raft.txn(nested({ increment: { key: "a", max } }))],
  ["if", (raft, compares) => raft.txn({ if: compares, success: [{ delete: { key: "a" } }] })],
  ["prefix", (raft, prefix) => raft.deleteMany({ prefix })],
])("a missing %s within an argument is refused by the client and over RPC", async (name, call) => {
  for (const raft of [store.raft, store.binding]) {
    for (const value of [undefined, null, "", Number.NaN]) {
      expect([value, await store.refusalOf(() => call(raft, value as never))]).toEqual([
        value,
        expect.stringContaining(name),
      ]);
    }
  }
});

test("connect and collection refuse an unknown option by its name", async () => {
  const binding = { fetch: () => Promise.reject(new Error("sent")), connect() {} };
  const opens: ((options: never) => unknown)[] = [
    (options) => client.connect(options),
    (options) => client.connect("http://localhost", options),
    (options) => client.connect(binding, options),
    (options) => client.connect({ url: "http://localhost" } as never, options),
    (options) => store.raft.collection("c/", z.number(), options),
  ];
  const law = fc.property(unknownNames([...connectOptions, "keyType"]), fc.constantFrom(...opens), (name, open) => {
    expect(() => open({ [name]: "a" } as never)).toThrow(name);
  });
  await fc.assert(law);
  for (const token of ["reader", ""]) expect(() => client.connect(binding, { token })).toThrow("takes no `token`");
  expect(() => client.connect(undefined as never, { token: "secret" })).toThrow("has no value");
});

const request = new Request("http://localhost");

test.each<[string, (raft: client.RaftClient, missing: never) => unknown]>([
  ["by", (raft, by) => raft.transaction((tx) => tx.increment("a", by))],
  ["by", (raft, by) => raft.batch([client.key("a").increment(by)])],
  ["end", (raft, end) => raft.batch([{ txn: nested({ delete: { start: "a", end } }) }])],
  ["name", (raft, name) => raft.once(name, () => 1)],
  ["name", (raft, name) => raft.withPermit(name, { slots: 1 }, () => 1)],
  ["prefixes", (raft, prefixes) => new client.RaftAdmin(raft).createToken({ name: "a", role: "reader", prefixes })],
  ["groups", (raft, groups) => new client.RaftAdmin(raft).createToken({ name: "a", role: "reader", groups })],
  ["ttl", (raft, ttl) => new client.RaftAdmin(raft).createToken({ name: "a", role: "reader", ttl })],
  ["map", (raft, map) => client.watchResponse(request, raft, { prefix: "a", map })],
  [
    "group",
    (_, group) => client.connect({ fetch: () => Promise.reject(new Error("sent")), group, attempts: 1 }).get("a"),
  ],
  ["url", (_, url) => client.connect({ url, token: "secret" })],
])("a missing %s is refused", async (name, call) => {
  for (const value of [undefined, null, "", Number.NaN]) {
    expect([value, await store.refusalOf(() => call(store.raft, value as never))]).toEqual([
      value,
      expect.stringContaining(name),
    ]);
  }
});

test("ttl in an operation is refused with the corrected call", async () => {
  for (const raft of [store.raft, store.binding]) {
    const refusal = await store.refusalOf(() => raft.txn(nested({ put: { key: "a", value: "1", ttl: 60 } })));
    expect(refusal).toContain("`ttlMs: 60000` for 60 seconds");
  }
});

test("an option without a value is accepted if another one takes its place", async () => {
  const { raft, binding } = await Store.filled();
  for (const [at, one] of [raft, binding].entries()) {
    await one.put(`b${at}`, "1", { ifRevision: undefined, ifAbsent: true, lease: undefined, ttlMs: 5000 } as never);
    const span = { key: `b${at}`, prefix: undefined, start: undefined, end: undefined };
    expect(await one.deleteMany(span as never)).toMatchObject({ deleted: 1 });
  }
});
