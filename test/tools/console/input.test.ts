/** Tests that the console refuses what it could only guess at. */

import { expect, test } from "vitest";
import { limitIn, listIn } from "../../../src/tools/console/input.ts";
import { momentIn } from "../../../src/tools/console/moments.ts";
import { formatTime } from "../../../src/support/format.ts";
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
  for (const text of [
    "1,02",
    "1.002",
    "5, 6",
    "rev 5",
    "2030-02-31 10:00",
    "2030-13-01 10:00",
    "2030-01-31",
    "1/2/2030 10:00",
  ]) {
    expect(() => momentIn(text)).toThrow("Enter a revision");
  }
});

test("each time and revision that the page prints can be typed", () => {
  for (const text of ["31,002", "Revision 31,002 of 40,000", "Jan 9, 2027, 5:48:59 PM (revision 31,002, 5 keys)"]) {
    expect(momentIn(text)).toEqual({ revision: 31_002 });
  }
  for (let step = 0; step < 12; step += 1) {
    const text = formatTime(new Date(Date.now() - step * 2_987_654_321));
    const moment = momentIn(text.replaceAll(/\s/g, " "));
    expect("time" in moment && formatTime(moment.time)).toBe(text);
  }
});

test("a name that a browser would resolve to another path opens no group", () => {
  expect(["..", ".", "", "_system", "a"].filter((name) => coversGroup(allRights, name))).toEqual(["_system", "a"]);
});
