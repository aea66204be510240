/** Tests that the mutants in this folder still fit the source. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { loadGuards } from "../guard-mutants.ts";

test.each(await loadGuards())("the mutant $name changes exactly one place", ({ path, text }) => {
  expect(readFileSync(path, "utf8").split(text).length - 1).toBe(1);
});
