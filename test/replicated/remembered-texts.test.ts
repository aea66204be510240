/** Tests that a remembered part of a long text does not keep the rest in memory. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { plainGroupOf } from "../../src/replicated/object-names.ts";
import { readStatements } from "../../src/replicated/tables/statement.ts";

function heapBytes(): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  return process.memoryUsage().heapUsed;
}

test.each([
  ["the name of an object", plainGroupOf],
  ["a statement", readStatements],
])("%s", (_, read) => {
  const before = heapBytes();
  const kept = Array.from({ length: 100 }, (__, at) => read(`n${at}`.padEnd(1e6, "x").slice(0, 30)));
  expect(heapBytes() - before).toBeLessThan(20e6);
  expect(kept).not.toContain(null);
});
