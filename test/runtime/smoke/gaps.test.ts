/** Tests how the time without acknowledgements around a crash is measured. */

import { expect, test } from "vitest";
import { longestGaps, median } from "./gaps.ts";

test("a gap lasts from the last acknowledgement before the crash to the first one after it", () => {
  expect(longestGaps([0, 10, 310, 320], [15])).toEqual([300]);
});

test("late acknowledgements of earlier writes do not hide the gap", () => {
  expect(longestGaps([0, 10, 16, 17, 317, 320], [15])).toEqual([300]);
});

test("each crash has its own gap, up to the next crash", () => {
  expect(longestGaps([0, 100, 110, 120, 420, 430], [5, 115])).toEqual([100, 300]);
});

test("a crash without later acknowledgements has an infinite gap", () => {
  expect(longestGaps([0, 10], [15])).toEqual([Number.POSITIVE_INFINITY]);
});

test("the median of three is the middle one", () => {
  expect(median([500, 100, 200])).toBe(200);
});
