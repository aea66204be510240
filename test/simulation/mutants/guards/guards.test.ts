/** Tests that the mutants in this folder still fit the source. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { fileFinder, loadGuards } from "../guard-mutants.ts";

test.each(await loadGuards())("the mutant $name changes exactly one place", ({ path, text }) => {
  expect(readFileSync(path, "utf8").split(text).length - 1).toBe(1);
});

test("a guard finds a file by its name, and is told which files share a name", () => {
  const find = fileFinder("src", ".ts");
  expect(find("raft/raft", "a rule")).toBe("src/raft/raft.ts");
  expect(find("plain-with-store", "a rule")).toBe("src/plain-with-store.ts");
  expect(() => find("index", "a rule")).toThrow(/"a rule" names index\.ts, which is ambiguous.*src\/client\/index\.ts/);
  expect(() => find("with-store", "a rule")).toThrow("is not in src");
});
