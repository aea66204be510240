/** Tests the search in the ranges of a caller, and how their memory counts. */

import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { accessTo, enterAs, noAccess } from "../../../../src/store/service/access/access.ts";
import { coversRange, keysOutside } from "../../../../src/store/service/access/ranges.ts";
import { isWithin, type KeyRange } from "../../../../src/store/model/key-text.ts";
import { MemoryBudget } from "../../../../src/support/memory/memory.ts";

const keys = ["", "a", "ab", "b", "c", "d", "e", "f"];
const range = fc.record({ from: fc.constantFrom(...keys), to: fc.constantFrom(...keys) });
const has = (ranges: readonly KeyRange[], key: string) => ranges.some((one) => isWithin(key, one));

test("ranges cover exactly their keys, and their gaps have the others", async () => {
  await fc.assert(
    fc.property(
      fc.array(
        range.filter(({ from, to }) => from < to),
        { maxLength: 5 },
      ),
      range,
      (given, wanted) => {
        expect(coversRange(given, wanted)).toBe(keys.every((key) => !isWithin(key, wanted) || has(given, key)));
        expect(keys.filter((key) => has(keysOutside(given), key))).toEqual(keys.filter((key) => !has(given, key)));
      },
    ),
    { numRuns: 2000 },
  );
});

test("rights count once for the requests that share them, until the last has ended or lapsed", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const grant = { ...noAccess, prefixes: [new Uint8Array(256).fill(97)] };
  const [one, other, { requests }] = [accessTo(grant), accessTo(grant), new MemoryBudget()];
  const { bytes, callBytes } = one.memory!;
  const [first] = [one, { ...one }, other].map((access) => enterAs(access, requests, 0));
  expect(callBytes).toBeGreaterThan(6 * 256);
  expect(requests.bytes).toBe(2 * bytes + 3 * callBytes);
  first!.release();
  first!.release();
  expect(requests.bytes).toBe(2 * bytes + 2 * callBytes);
  requests.lapseBy(Number.POSITIVE_INFINITY);
  expect(requests.bytes).toBe(0);
  vi.advanceTimersToNextTimer();
  expect(requests.bytes).toBe(2 * bytes + 2 * callBytes);
});
