/** Tests which runs fit into an object that is nearly full. */

import { expect, test } from "vitest";
import { SpaceCheck } from "../../../src/replicated/machine/space-check.ts";

test.each([
  // The method, the percent of 10 MB in use, what the tables gain and the record in kB, whether it is the disk's limit.
  ["add", 94, 40, 40, false, true],
  ["add", 94, 60, 60, false, false],
  ["clear", 94, 60, 60, false, true],
  ["clear", 97, 4, 1, false, false],
  ["clear", 97, -5000, 2000, false, true],
  ["clear", 97, -5000, 2000, true, false],
  ["clear", 101, -8, 2, true, true],
  ["clear", 150, 4, 1, false, true],
  ["add", 150, 4, 1, false, false],
  ["add", 150, 0, 100, false, true],
])(
  "%s at %i percent gains %i kB with a record of %i kB; disk: %s; fits: %s",
  (method, percent, gained, record, isDiskLimit, fits) => {
    let bytes = percent * 100_000;
    const check = new SpaceCheck({ deletes: ["clear"], storedBytes: () => bytes });
    check.beginBatch({
      forWrites: 9_500_000 - bytes,
      forDeletions: 9_700_000 - bytes,
      toLimit: 10_000_000 - bytes,
      isDiskLimit,
    });
    check.beginCommand(0);
    bytes += gained * 1000;
    expect(check.fits(method, record * 1000, 0)).toBe(fits);
  },
);
