/** Tests how lists are divided into parts. */

import { expect, test } from "vitest";
import { splitByCount, splitBySize } from "../../src/support/split.ts";

test("only the last part by count is shorter, and an empty list has none", () => {
  expect(splitByCount([1, 2, 3, 4, 5], 2)).toEqual([[1, 2], [3, 4], [5]]);
  expect(splitByCount([], 2)).toEqual([]);
});

test("a part by size may reach the limit, and a larger item stays alone", () => {
  expect(splitBySize([4, 6, 1, 12, 1, 1, 1], 10, (size) => size, 2)).toEqual([[4, 6], [1], [12], [1, 1], [1]]);
});
