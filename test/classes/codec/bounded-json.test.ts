/** Tests JSON that is written up to a limit. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { jsonUpTo } from "../../../src/classes/codec/bounded-json.ts";

test("it is the usual JSON, and its limit is exact", async () => {
  const values = fc.anything({ withDate: true, withTypedArray: true, withBoxedValues: true, withSparseArray: true });
  await fc.assert(
    fc.property(
      // JSON has no text for these.
      values.filter((value) => value !== undefined && !/Big(?:Int|Uint)64Array/.test(fc.stringify(value))),
      (value) => {
        const json = JSON.stringify(value);
        expect(jsonUpTo(value, json.length, "It")).toBe(json);
        expect(() => jsonUpTo(value, json.length - 1, "It")).toThrow("It can have at most");
      },
    ),
    { seed: 1, numRuns: 1000 },
  );
});

const shared = { ["x".repeat(50_000)]: 1 };

test.each([
  ["one text many times", Array(1e6).fill("x".repeat(50_000))],
  ["one name many times", Array.from({ length: 1e6 }, () => shared)],
  ["lists that double", Array.from({ length: 60 }).reduce<unknown>((inner) => [inner, inner], [])],
  ["many bytes", new Uint8Array(200e6)],
])("%s: the text is not built", (_, value) => {
  expect(() => jsonUpTo(value, 100_000, "It")).toThrow("It can have at most 100000 characters of JSON.");
});
