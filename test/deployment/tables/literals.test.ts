/** Tests the literals of a dump against SQLite. */

import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { literalOf } from "../../../src/deployment/tables/dump/literals.ts";

/** `fc.double` seldom draws the magnitudes of everyday numbers, which print without an exponent. */
const everyday = fc
  .tuple(fc.noBias(fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })), fc.nat(16), fc.integer({ min: -22, max: 4 }))
  .map(([digits, cut, exponent]) => Number(`${String(digits).slice(cut) || 7}e${exponent}`) / (cut === 0 ? 3 : 1));

test("SQLite reads the same bits from the literal of any real", async () => {
  using database = new DatabaseSync(":memory:");
  await fc.assert(
    fc.property(fc.oneof(fc.double({ noNaN: true }), everyday), (value) => {
      const row = database.prepare(`SELECT ${literalOf(value, false)} AS value`).get();
      expect(row?.["value"]).toBe(value);
    }),
    { numRuns: 3000 },
  );
});
