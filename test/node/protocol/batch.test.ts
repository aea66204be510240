/** The encoding of a batch's results. */

import { MalformedError } from "../../../src/support/bytes/records.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { decodeOutcomes, encodeOutcomes } from "../../../src/node/protocol/batch.ts";

const outcome: fc.Arbitrary<CallOutcome> = fc.oneof(
  fc.record({ done: fc.constant(true as const), result: fc.uint8Array(), index: fc.maxSafeNat() }),
  fc.record({
    done: fc.constant(false as const),
    code: fc.constantFrom("not_leader" as const, "timeout" as const),
    message: fc.string(),
    ambiguous: fc.boolean(),
  }),
);

test("outcomes round-trip", async () => {
  await fc.assert(
    fc.property(fc.array(outcome), (given) => {
      expect(decodeOutcomes(encodeOutcomes(given))).toEqual(given);
    }),
  );
});

test("invalid bytes throw nothing but a MalformedError", async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), (given) => {
      expect(["decoded", "malformed"]).toContain(resultOf(given));
    }),
  );
});

function resultOf(given: Uint8Array): string {
  try {
    decodeOutcomes(given);
    return "decoded";
  } catch (error) {
    return error instanceof MalformedError ? "malformed" : String(error);
  }
}
