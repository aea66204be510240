/** Tests which entry a full map gives up. */

import { expect, test } from "vitest";
import { BoundedMap } from "../../../src/support/memory/bounded-map.ts";

test("a new key replaces the one that was set longest ago", () => {
  const map = new BoundedMap<string, number>(2);
  map.set("a", 1).set("b", 2).set("a", 3).set("c", 4);
  expect(Object.fromEntries(map)).toEqual({ a: 3, c: 4 });
});

test("a missing value is created once", () => {
  const map = new BoundedMap<string, object>(2);
  expect(map.ensure("a", () => ({}))).toBe(map.ensure("a", () => ({})));
});
