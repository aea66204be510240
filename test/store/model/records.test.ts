/** Round trips of the store's records, their limits, and invalid bytes. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { isLazy } from "../../../src/support/bytes/lazy-list.ts";
import { ByteWriter } from "../../../src/support/bytes/records.ts";
import { maxReadOperations } from "../../../src/store/model/codec.ts";
import { decodeAnswer, decodeQuery, encodeAnswer, encodeQuery } from "../../../src/store/model/query-codec.ts";
import { decodeCommand, encodeCommand, withOrigin } from "../../../src/store/model/command-codec.ts";
import {
  maxGetKeys,
  maxKeyBytes,
  maxPageItems,
  maxTtlMs,
  maxTxnDepth,
  maxStoredValueBytes,
} from "../../../src/store/model/limits.ts";
import type { CommandBody, Operation, PutOperation, TxnOperation } from "../../../src/store/model/model.ts";
import type { Query } from "../../../src/store/model/query-model.ts";
import { putOperation, returnsMany, single } from "../../../src/store/model/operations.ts";
import { decodeResult, encodeResult } from "../../../src/store/model/result-codec.ts";
import {
  decodeWatchMessage,
  decodeWatchRequest,
  encodeWatchMessage,
  encodeWatchRequest,
} from "../../../src/store/model/watch-codec.ts";
import { answer, command, query, result, watchMessage, watchRequest } from "./record-arbitraries.ts";

interface Codec<Value> {
  readonly values: fc.Arbitrary<Value>;
  readonly encode: (value: Value) => Uint8Array;
  readonly decode: (record: Uint8Array) => Value | undefined;
}

/** Embeds a record in a longer buffer, like the records of a batch in the log. */
function embedded(record: Uint8Array): Uint8Array {
  const buffer = new Uint8Array(record.length + 7).fill(0xee);
  buffer.set(record, 3);
  return buffer.subarray(3, 3 + record.length);
}

function describeCodec<Value>(name: string, { values, encode, decode }: Codec<Value>): void {
  describe(`${name} as bytes`, () => {
    test("round-trip", async () => {
      await fc.assert(
        fc.property(values, fc.nat(), (value, cut) => {
          const encoded = encode(value);
          expect(decode(embedded(encoded))).toEqual(value);
          // A truncated or extended record is invalid.
          expect(decode(encoded.subarray(0, cut % encoded.length))).toBeUndefined();
          expect(decode(Uint8Array.of(...encoded, 0))).toBeUndefined();
          // A record of another version is invalid.
          expect(decode(Uint8Array.of(encoded[0]! + 1, ...encoded.subarray(1)))).toBeUndefined();
        }),
        { numRuns: 300 },
      );
    });

    test("never throw on damaged bytes", async () => {
      // Random bytes rarely get past the first field. Damaged records do.
      const damaged = fc.tuple(values, fc.nat(), fc.nat(255)).map(([value, at, byte]) => {
        const encoded = encode(value);
        encoded[at % encoded.length] = byte;
        return encoded;
      });
      const prefixed = fc.uint8Array().map((bytes) => Uint8Array.of(2, ...bytes));
      await fc.assert(
        fc.property(fc.oneof(fc.uint8Array(), prefixed, damaged), (input) => {
          const decoded = decode(input);
          expect(decoded === undefined ? undefined : decode(encode(decoded))).toEqual(decoded);
        }),
        { numRuns: 1000 },
      );
    });
  });
}

describeCodec("commands", { values: command, encode: encodeCommand, decode: decodeCommand });
describeCodec("results", { values: result, encode: encodeResult, decode: decodeResult });
describeCodec("queries", { values: query, encode: encodeQuery, decode: decodeQuery });
describeCodec("answers", { values: answer, encode: encodeAnswer, decode: decodeAnswer });
describeCodec("watch requests", { values: watchRequest, encode: encodeWatchRequest, decode: decodeWatchRequest });
describeCodec("watch messages", { values: watchMessage, encode: encodeWatchMessage, decode: decodeWatchMessage });

const filled = (length: number): Uint8Array => new Uint8Array(length).fill(0x78);

function put(more: Partial<PutOperation> = {}): PutOperation {
  return putOperation({ key: filled(1), value: filled(1), ...more });
}

function txn(...success: readonly Operation[]): TxnOperation {
  return { kind: "txn", compares: [], success, failure: [] };
}

const accepts = (body: CommandBody): boolean => decodeCommand(encodeCommand({ body, idempotency: null })) !== undefined;
const acceptsQuery = (asked: Query): boolean => decodeQuery(encodeQuery(asked)) !== undefined;

describe("the origin of a command", () => {
  const unnamed = encodeCommand({ body: txn(put()), idempotency: null });
  const quota = { prefixes: [filled(2)], maxKeys: 5, maxBytes: 0 };

  test("is added to its bytes", () => {
    const origin = { author: "jörg", quota };
    const named = withOrigin(embedded(unnamed), origin);
    expect(decodeCommand(named)).toEqual({ ...decodeCommand(unnamed), origin });
    expect(named).toEqual(encodeCommand({ body: txn(put()), idempotency: null, origin }));
  });

  test("is a kind of command that released nodes do not know", () => {
    const [, kind = 0] = withOrigin(unnamed, { author: "a", quota: null });
    expect(kind & ~(128 | 64)).toBeGreaterThan(7);
  });

  test.each([
    ["an author without a name", { author: "", quota: null }],
    ["a long author", { author: "x".repeat(257), quota: null }],
    ["many prefixes", { author: "a", quota: { ...quota, prefixes: Array.from({ length: 65 }, () => filled(1)) } }],
  ])("cannot be %s", (_, origin) => {
    expect(decodeCommand(withOrigin(unnamed, origin))).toBeUndefined();
  });
});

describe("the limits of commands", () => {
  const session = (key: string, name: string): boolean => {
    const idempotency = { key, fingerprint: filled(32), session: name };
    return decodeCommand(encodeCommand({ body: { kind: "timer" }, idempotency })) !== undefined;
  };
  const span = { key: filled(1), rangeEnd: null };

  test.each<[string, (size: number) => boolean, number, number]>([
    ["key", (size) => accepts(txn(put({ key: filled(size) }))), 1, maxKeyBytes],
    ["incremented key", (size) => accepts(txn({ kind: "increment", key: filled(size), delta: "1" })), 1, maxKeyBytes],
    [
      "first key of a span",
      (size) => accepts(txn({ ...span, kind: "delete", previous: "none", key: filled(size) })),
      0,
      maxKeyBytes,
    ],
    [
      "end of a span",
      (size) => accepts(txn({ ...span, kind: "delete", previous: "none", rangeEnd: filled(size) })),
      0,
      maxKeyBytes + 1,
    ],
    ["value", (size) => accepts(txn(put({ value: filled(size) }))), 0, maxStoredValueBytes],
    [
      "compared value",
      (size) => accepts({ ...txn(), compares: [{ ...span, result: "equal", target: "value", operand: filled(size) }] }),
      0,
      maxStoredValueBytes,
    ],
    ["content type", (size) => accepts(txn(put({ contentType: "x".repeat(size) }))), 0, 256],
    ["metadata", (size) => accepts(txn(put({ metadata: "x".repeat(size) }))), 0, 1024],
    ["metadata of two bytes a character", (size) => accepts(txn(put({ metadata: "ü".repeat(size) }))), 0, 512],
    ["idempotency key", (size) => session("x".repeat(size), ""), 1, 256],
    ["session", (size) => session("x", "x".repeat(size)), 0, 256],
    ["time to live", (size) => accepts({ kind: "leaseGrant", id: "1", ttlMs: size }), 1, maxTtlMs],
    ["time to live of a session", (size) => accepts({ kind: "sessionOpen", ttlMs: size }), 1, 604_800_000],
    ["list's limit", (size) => acceptsQuery(list(size)), 1, maxPageItems],
    [
      "number of keys read at once",
      (size) =>
        acceptsQuery({ kind: "getMany", withValues: true, keys: Array.from({ length: size }, () => filled(1)) }),
      0,
      maxGetKeys,
    ],
    ["depth of transactions", (size) => accepts(nested(size)), 1, maxTxnDepth],
    ["depth of transactions in one operation", (size) => accepts(txn(nested(size))), 1, maxTxnDepth - 1],
    [
      "number of operations",
      (size) => accepts(txn(...Array.from({ length: size }, () => put()))),
      0,
      maxReadOperations,
    ],
  ])("a %s is accepted up to its limit", (_, accepted, least, most) => {
    expect([least, most, most + 1].map(accepted)).toEqual([true, true, false]);
    expect(accepted(Math.max(0, least - 1))).toBe(least === 0);
  });

  test.each(["tab\t", "line\n", "nul\0", "ümlaut", "\x7f"])(
    "texts that an HTTP header cannot carry are refused: %j",
    (text) => {
      expect(accepts(txn(put({ contentType: text })))).toBe(false);
      expect(session(text, "")).toBe(false);
      expect(session("x", text)).toBe(false);
    },
  );

  test("nested operations count towards the limit", () => {
    const half = Array.from({ length: maxReadOperations / 2 }, () => put());
    expect(accepts({ ...txn(...half), failure: half })).toBe(true);
    expect(accepts({ ...txn(...half), failure: [...half, put()] })).toBe(false);
    expect(accepts(txn(...half, txn(...half)))).toBe(false);
  });

  test("a put has one source for its lease, and one for its content", () => {
    expect(accepts(txn(put({ lease: "7", ttlMs: 1 })))).toBe(false);
    expect(accepts(txn(put({ lease: "7", ignoreLease: true })))).toBe(false);
    expect(accepts(txn(put({ ttlMs: 1, ignoreLease: true })))).toBe(false);
    expect(accepts(txn(put({ ignoreValue: true })))).toBe(false);
    const empty = { value: filled(0), ignoreValue: true };
    expect(accepts(txn(put({ ...empty, contentType: "text/plain" })))).toBe(false);
    expect(accepts(txn(put({ ...empty, metadata: "{}" })))).toBe(false);
    expect(accepts(txn(put({ ...empty, ignoreLease: true })))).toBe(true);
  });
});

/** A transaction nested `depth` levels deep. */
function nested(depth: number): TxnOperation {
  const made: TxnOperation = { ...txn(), success: depth > 1 ? [nested(depth - 1), put()] : [] };
  return depth < 1 ? { ...made, success: [nested(maxTxnDepth)] } : made;
}

function list(limit: number): Query {
  const bounds = { prefix: filled(0), start: null, end: null, after: null, delimiter: filled(0) };
  return { kind: "list", ...bounds, reverse: false, limit, keysOnly: false, revision: 0 };
}

test("a put takes twelve bytes besides its key and value", () => {
  const encoded = encodeCommand({ body: txn(put({ key: filled(16), value: filled(100) })), idempotency: null });
  expect(encoded.length).toBe(12 + 16 + 100);
});

test("values that a record cannot hold are not encoded", () => {
  expect(() => encodeCommand({ body: { kind: "leaseRevoke", id: "9223372036854775808" }, idempotency: null })).toThrow(
    RangeError,
  );
  expect(() => encodeCommand({ body: { kind: "compact", revision: 0.5 }, idempotency: null })).toThrow(RangeError);
});

test("a false length of a list allocates no memory", () => {
  const claim = new ByteWriter().u8(2).u8(5).u32(0xffff_ffff).raw(filled(64)).finish();
  expect(decodeCommand(claim)).toBeUndefined();
});

test("the items of a long result stay encoded, but are validated at once", () => {
  const item = {
    createRevision: 1,
    modRevision: 2,
    version: 3,
    lease: "0",
    contentType: "",
    metadata: "",
    valueBytes: 0,
    value: null,
  };
  const items = Array.from({ length: 200 }, (_, at) => ({ ...item, key: Uint8Array.of(at) }));
  const answered = { status: "range", revision: 2, range: { kind: "range", items, count: 200, more: false } } as const;
  const bytes = encodeAnswer(answered);
  const decoded = decodeAnswer(bytes);
  expect(decoded).toEqual(answered);
  expect(decoded?.status === "range" && isLazy(decoded.range.items)).toBe(true);
  expect(decodeAnswer(bytes.subarray(0, -1))).toBeUndefined();
});

test("the operations of nested transactions count together for the limit of a result", () => {
  const three = (operation: Operation): TxnOperation => ({
    ...single(operation),
    success: [operation, operation, operation],
  });
  expect(returnsMany(single(three(put())))).toBe(false);
  expect(returnsMany(three(three(put())))).toBe(true);
});
