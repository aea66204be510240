/** Tests the estimate of the memory of arguments. */

import { expect, test } from "vitest";
import { measure } from "../../../src/support/memory/size.ts";

const long = "x".repeat(100_000);

test.each([
  ["a value", { a: [long] }],
  ["a name", { [long]: 1 }],
  ["a key of a map", new Map([[long, 1]])],
  ["an item of a set", new Set([long])],
])("a text counts once as %s", (_, argument) => {
  expect(measure(argument).bytes).toBeCloseTo(long.length, -3);
});
