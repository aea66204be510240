/** Tests that the console refuses what it could only guess at. */

import { expect, test } from "vitest";
import { limitIn, listIn, momentIn } from "../../../src/tools/console/input.ts";
import { allRights, coversGroup } from "../../../src/tools/console/rights.ts";

test("a limit is a plain number, and a count a whole one", () => {
  expect([limitIn(" "), limitIn("1000"), limitIn("7.5", 1e6)]).toEqual([null, 1000, 7_500_000]);
  for (const text of ["1.000", "1,000", "Infinity", "0", "9".repeat(400)]) {
    expect(() => limitIn(text)).toThrow("not a valid limit");
  }
});

test("only an empty field means all", () => {
  expect([listIn(""), listIn("a/, b/,")]).toEqual([[], ["a/", "b/"]]);
  for (const text of [",", " "]) expect(() => listIn(text)).toThrow("names nothing");
});

test("a moment is a revision, or a time that exists", () => {
  expect(momentIn(" 12 ")).toEqual({ revision: 12 });
  expect(momentIn("2030-01-31T18:00:00.5+01:00")).toEqual({ time: "2030-01-31T17:00:00.500Z" });
  expect(momentIn("2030-01-31 18:00")).toEqual({ time: new Date(2030, 0, 31, 18).toISOString() });
  for (const text of ["1,002", "rev 5", "2030-02-31 10:00", "2030-13-01 10:00", "2030-01-31", "1/2/2030 10:00"]) {
    expect(() => momentIn(text)).toThrow("Enter a revision");
  }
});

test("a name that a browser would resolve to another path opens no group", () => {
  expect(["..", ".", "", "_system", "a"].filter((name) => coversGroup(allRights, name))).toEqual(["_system", "a"]);
});
