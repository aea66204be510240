/** Lists that keep no elements. */

import { expect, test } from "vitest";
import { isLazy, lazyList, mapList } from "../../../src/support/bytes/lazy-list.ts";

test("a lazy list reads like the mapped array", () => {
  const list = lazyList([1, 2, 3], (number, at) => ({ number, at }));
  const mapped = [1, 2, 3].map((number, at) => ({ number, at }));
  expect([list, [...list], list.slice(1), list.at(-1), list[3]]).toEqual([
    mapped,
    mapped,
    mapped.slice(1),
    mapped[2],
    undefined,
  ]);
  expect(JSON.stringify(list)).toBe(JSON.stringify(mapped));
});

test("a list that is mapped stays lazy, and builds only what is read", () => {
  const built: number[] = [];
  const list = mapList(
    lazyList([1, 2, 3], (number) => built.push(number) && number),
    String,
  );
  expect([list.length, list[1], built]).toEqual([3, "2", [2]]);
  expect([isLazy(list), isLazy(mapList([1], String))]).toEqual([true, false]);
});
