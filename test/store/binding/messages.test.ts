/** Tests that errors of the binding are sentences with the names that the caller wrote. */

import { expect, test, vi } from "vitest";
import { grantLease, hold, renewWaiter } from "../../../src/store/binding/coordination.ts";
import { withPublicErrors } from "../../../src/store/binding/failure.ts";
import { getMany, list } from "../../../src/store/binding/reading.ts";
import { increment, put, remove, removeMany, transact } from "../../../src/store/binding/writing.ts";
import { forbidden, noAccess } from "../../../src/store/service/access/access.ts";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { ApiError, inDoubt } from "../../../src/group/base/errors.ts";
import { StoreClient } from "../../../src/store/service/store.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { largeValueAdvice } from "../../../src/store/model/large-values.ts";
import { storeRefusal } from "../../../src/store/service/refusals.ts";

/** Callers without types send anything. */
const any = (value: unknown): never => value as never;
const lock = (store: StoreClient, options: object) => hold(store, "locks", "a", any(options), () => undefined);

/** RPC passes such an object on. */
const itself: { self?: unknown } = {};
itself.self = itself;

const putOptions =
  "contentType, metadata, ttlMs, expiresAt, lease, keepLease, previous, idempotencyKey, ifRevision, ifAbsent, ifPresent";

test.each<[string, (store: StoreClient) => Promise<unknown>]>([
  [
    'maxStalenessMs requires consistency "stale".',
    (store) => getMany(store, ["a"], { consistency: "linearizable", maxStalenessMs: 5 }),
  ],
  [
    "The argument has an unknown field stale: use consistency, maxStalenessMs, node.",
    (store) => getMany(store, ["a"], any({ stale: true })),
  ],
  ["keysOnly must be true or false.", (store) => list(store, any({ keysOnly: "x" }))],
  ["ttlMs can't be combined with keepLease.", (store) => put(store, "a", "1", { ttlMs: 1000, keepLease: true })],
  ["ttlMs must be a whole number from 1 to 9000000000000.", (store) => put(store, "a", "1", { ttlMs: -1 })],
  ["metadata must be JSON.", (store) => put(store, "a", "1", { metadata: any(() => 1) })],
  ["metadata must be JSON.", (store) => put(store, "a", "1", { metadata: any(itself) })],
  [
    "metadata has NaN in `sizes[1]`, which JSON can't store. Use null or text.",
    (store) => put(store, "a", "1", { metadata: { sizes: [1, NaN] } }),
  ],
  [
    "metadata has the method `price.toJSON`, which can't run over RPC. Pass its result instead.",
    (store) => put(store, "a", "1", { metadata: any({ price: { toJSON: () => 1 } }) }),
  ],
  [
    "metadata is a Map, which JSON can't store. Use Object.fromEntries(map).",
    (store) => put(store, "a", "1", { metadata: any(new Map([[1, 2]])) }),
  ],
  ["expiresAt is in the past.", (store) => put(store, "a", "1", { expiresAt: new Date(0) })],
  [
    `The argument has an unknown field ifVersion: use ${putOptions}.`,
    (store) => put(store, "a", "1", any({ ifVersion: 1 })),
  ],
  [
    "The argument has an unknown field ttlMs: use previous, idempotencyKey, ifRevision, ifAbsent, ifPresent.",
    (store) => remove(store, "a", any({ ttlMs: 1 })),
  ],
  [
    "The argument must select keys with one of key, prefix, start and end, or all.",
    (store) => removeMany(store, {}, {}),
  ],
  [
    "The argument must select keys with one of key, prefix, start and end, or all.",
    (store) => removeMany(store, any(undefined), {}),
  ],
  ["The argument must be an object.", (store) => removeMany(store, any("a"), {})],
  [
    "A key must be valid Unicode, without lone surrogates such as \\udcff.",
    (store) => put(store, "cut 😀".slice(0, 5), "1", {}),
  ],
  ["by must be a 64-bit integer, as a string if it is beyond 2^53.", (store) => increment(store, "a", 1.5, {})],
  [
    "The argument has an unknown field other: use if, success, failure.",
    (store) => transact(store, any({ other: [] }), {}),
  ],
  ["success must be a list.", (store) => transact(store, any({ success: {} }), {})],
  [
    "failure[0].put.ttlMs can't be combined with keepLease.",
    (store) => transact(store, { failure: [{ put: { key: "a", value: "1", ttlMs: 5, keepLease: true } }] }, {}),
  ],
  ["ttlMs is required.", (store) => grantLease(store, any(undefined), {})],
  [
    "A value must be valid Unicode, without lone surrogates such as \\udcff.",
    (store) => put(store, "a", "cut 😀".slice(0, 5), {}),
  ],
  [
    `A value must be at most 1048576 bytes long. ${largeValueAdvice}`,
    (store) => put(store, "a", "x".repeat(1024 * 1024 + 1), {}),
  ],
  [
    `A value must be at most 1048576 bytes long. ${largeValueAdvice}`,
    (store) => lock(store, { value: "x".repeat(1024 * 1024 + 1) }),
  ],
  [
    "success[0].put.ttlMs can't be combined with keepLease.",
    (store) => transact(store, { success: [{ put: any({ key: "a", value: "1", ttl_ms: 5, keep_lease: true }) }] }, {}),
  ],
  ["waitMs must be at most 600000.", (store) => lock(store, { waitMs: 600_001 })],
  ["lease cannot be combined with ttlMs.", (store) => lock(store, { ttlMs: 5000, lease: "5" })],
  ["A name must have 1 to 256 bytes of UTF-8.", (store) => hold(store, "locks", "", {}, () => undefined)],
  ["token or lease is required, but not both.", (store) => renewWaiter(store, "locks", "a", any({}))],
])("%s", async (sentence, call) => {
  const nodes = new FakeNamespace();
  const store = new StoreClient(new ClusterClient(), nodes.target());
  await expect(withPublicErrors(() => call(store))).rejects.toThrow(
    new RegExp(`^(?:invalid_(?:body|key|name)|too_large): ${escape(sentence)}$`),
  );
  expect(nodes.calls).toEqual([]);
});

const escape = (text: string): string => text.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&");

test("leaves the name of a header in the caller's own data as it is", async () => {
  const exists = new ApiError("precondition_failed", 'The key "Idempotency-Key" already exists.');
  await expect(withPublicErrors(() => Promise.reject(exists))).rejects.toThrow(exists.message);
});

test("has the caller's words, and no advice for HTTP, also when a write is in doubt", async () => {
  const fails = (cause: ApiError) => withPublicErrors(() => Promise.reject(inDoubt(cause)));
  await expect(fails(storeRefusal({ reason: "too_many_keys" }))).rejects.toThrow("writes with an idempotencyKey");
  await expect(fails(forbidden(noAccess, "write"))).rejects.toThrow("You may not write. The request may have taken");
});

test("maxStalenessMs alone is no error, and implies a stale read", async () => {
  const query = vi.fn<() => Promise<never>>().mockRejectedValue(new Error("asked"));
  const store = new Proxy({}, { get: () => query }) as StoreClient;
  await expect(getMany(store, ["a"], { maxStalenessMs: 5 })).rejects.toThrow("asked");
  expect(query.mock.calls.flat()).toContainEqual(expect.objectContaining({ consistency: "stale" }));
});
