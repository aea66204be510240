/** The encoding of calls that travel together, and of their answers. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { MalformedError } from "../../../src/support/bytes/records.ts";
import {
  type BundledAnswer,
  type BundledCall,
  decodeBundle,
  decodeBundledAnswer,
  encodeBundle,
  encodeBundledAnswer,
} from "../../../src/node/protocol/bundle.ts";

const number = fc.maxSafeNat();
const small = fc.nat(1_000_000);
const id = fc.stringMatching(/^[\w-]{1,64}$/);
const attempt = fc.record({ term: small, write: id, request: id, number: fc.nat(999_999), seenIndex: small });
const call: fc.Arbitrary<BundledCall> = fc.record({
  kind: fc.constantFrom("propose", "query"),
  body: fc.uint8Array(),
  timeoutMs: number,
  attempt: fc.option(attempt),
  minIndex: number,
  rate: fc.string({ unit: "grapheme" }),
});
const answer: fc.Arbitrary<BundledAnswer> = fc.record({
  callIndex: fc.nat(999),
  term: number,
  index: number,
  generation: number,
  leader: fc.option(id),
  outcome: fc.oneof(
    fc.record({ done: fc.constant(true as const), result: fc.uint8Array(), index: number }),
    fc.record({
      done: fc.constant(false as const),
      code: fc.constantFrom("not_leader" as const, "timeout" as const),
      message: fc.string(),
      ambiguous: fc.boolean(),
    }),
  ),
});

test("calls round-trip", async () => {
  await fc.assert(
    fc.property(fc.array(call), (calls) => {
      expect(decodeBundle(encodeBundle(calls))).toEqual(calls);
    }),
  );
});

test("answers round-trip", async () => {
  await fc.assert(
    fc.property(answer, (given) => {
      expect(decodeBundledAnswer(encodeBundledAnswer(given))).toEqual(given);
    }),
  );
});

test.each([
  ["calls", decodeBundle],
  ["an answer", decodeBundledAnswer],
])("invalid bytes of %s throw nothing but a MalformedError", async (_, decode) => {
  await fc.assert(
    fc.property(fc.uint8Array(), (given) => {
      expect(["decoded", "malformed"]).toContain(resultOf(() => decode(given)));
    }),
  );
});

function resultOf(decode: () => unknown): string {
  try {
    decode();
    return "decoded";
  } catch (error) {
    return error instanceof MalformedError ? "malformed" : String(error);
  }
}
