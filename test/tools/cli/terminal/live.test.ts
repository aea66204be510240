/** Tests how live views fit into a terminal. */

import { expect, test } from "vitest";
import { wrap } from "../../../../src/tools/cli/terminal/live.ts";

test("a sentence takes as many lines as it needs", () => {
  expect(wrap("n2: no such column: updated_by", 12)).toEqual(["n2: no such", "column:", "updated_by"]);
  expect(wrap("abcdefgh ij", 5)).toEqual(["abcde", "fgh", "ij"]);
  expect(wrap("", 5)).toEqual([]);
});
