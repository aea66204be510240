/** Tests which runs fit into an object that is nearly full. */

import { expect, test } from "vitest";
import { SpaceCheck } from "../../../src/classes/machine/space-check.ts";
import { type Change, changeOf } from "../../../src/classes/tables/change.ts";

const deletion = changeOf('DELETE FROM "notes" WHERE id = ?', [1]);
const changes: Record<string, readonly Change[]> = {
  add: [changeOf("DELETE FROM replicated_schedules WHERE id <= 0"), changeOf('INSERT INTO "notes" VALUES (1)')],
  clear: [deletion, changeOf('INSERT INTO "audit" VALUES (?)', ["cleared"])],
  replace: [deletion, changeOf('INSERT INTO "notes" VALUES (?)', ["x".repeat(60_000)])],
};

test.each([
  // The method, the percent of 10 MB in use, what the tables gain and the record in kB, whether it is the disk's limit.
  ["add", 89, 200, 200, false, true],
  ["add", 90, 4, 1, false, false],
  ["add", 96, 0, 100, false, true],
  ["add", 98, 0, 1, false, false],
  ["add", 98, -4, 1, false, true],
  ["scheduled", 94, 40, 40, false, true],
  ["scheduled", 94, 60, 60, false, false],
  ["scheduled", 98, 0, 1, false, true],
  ["replace", 94, 60, 60, false, false],
  ["clear", 98, 0, 1, false, true],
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
    const check = new SpaceCheck({ storedBytes: () => bytes });
    check.beginBatch({
      toFull: 9_000_000 - bytes,
      forWrites: 9_500_000 - bytes,
      forDeletions: 9_700_000 - bytes,
      toLimit: 10_000_000 - bytes,
      isDiskLimit,
    });
    check.beginCommand(0, 0);
    bytes += gained * 1000;
    const resultBytes = method === "scheduled" ? undefined : 0;
    expect(check.fits({ recordBytes: record * 1000, resultBytes, changes: () => changes[method] ?? [] })).toBe(fits);
  },
);
