/** Compares overlapping deletions with a plain list of them. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { DeletedRanges } from "../../../../src/store/machine/mvcc/deleted-ranges.ts";
import { isWithin } from "../../../../src/store/model/key-text.ts";

const keys = "abcdefghij".split("");
const range = fc.uniqueArray(fc.constantFrom(...keys), { minLength: 2, maxLength: 2 }).map((bounds) => {
  const [from, to] = bounds.toSorted() as [string, string];
  return { from, to };
});

test("each part of a range has the newest deletion of its keys", async () => {
  const property = fc.property(fc.array(range), fc.nat({ max: 4 }), range, (added, finished, asked) => {
    const ranges = new DeletedRanges();
    for (const [at, one] of added.entries()) ranges.add(one, at + 1);
    ranges.removeUpTo(finished);
    const parts = [...ranges.partsOf(asked)];
    expect(ranges.lastPartOf(asked)).toEqual(parts.at(-1));
    for (const key of keys) {
      const position = added.findLastIndex((one, at) => at >= finished && isWithin(key, one)) + 1;
      expect(ranges.positionAt(key)).toBe(position);
      expect(parts.filter((part) => isWithin(key, part))).toMatchObject(isWithin(key, asked) ? [{ position }] : []);
    }
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});
