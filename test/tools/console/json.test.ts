/** Tests how the console checks, colours, edits and compares JSON. */

import { expect, test } from "vitest";
import { diffLines, foldLines } from "../../../src/tools/console/data/diff.ts";
import { findJsonSyntaxError, partsOfJson, textsToCompare } from "../../../src/tools/console/data/json.ts";
import { indentJson } from "../../../src/tools/console/data/values.ts";

test.each(['{\n"a": 1,\n}', '{"a" 1}', "{}\n{}", ""])("the mistake in %j has the parser's message", (text) => {
  expect(() => JSON.parse(text) as unknown).toThrow(new SyntaxError(findJsonSyntaxError(text) ?? "none"));
});

test("valid JSON has no mistake", () => {
  expect(["1", ' {"a":[{},[],"\\"",-1e5,null]}\r\n'].map(findJsonSyntaxError)).toEqual([null, null]);
});

test("colours tell names from values, and lose no character of an unfinished text", () => {
  const coloured = partsOfJson('{"a" : "b:", "c":-1}').filter(({ kind }) => kind !== "plain");
  expect(coloured.map(({ kind }) => kind)).toEqual(["name", "string", "name", "literal"]);
  for (const text of ['{"a\\', '"a\\\n"', "<b>\u00A0\u2028'</b>", '"\\\u2028']) {
    expect(
      partsOfJson(text)
        .map((part) => part.text)
        .join(""),
    ).toBe(text);
  }
});

test("a comparison of long JSON shows the changed line with its neighbours", () => {
  const list = (middle: number): string =>
    JSON.stringify(Array.from({ length: 5000 }, (_, at) => (at === 100 ? middle : 0)));
  const lines = foldLines(diffLines(...textsToCompare(list(1), list(2))));
  expect(lines.map((line) => (typeof line === "number" ? line : line.sign + line.text.trim()))).toEqual([
    98,
    " 0,",
    " 0,",
    " 0,",
    "-1,",
    "+2,",
    " 0,",
    " 0,",
    " 0,",
    4897,
  ]);
});

test("versions that differ in their layout alone are compared as they are stored", () => {
  expect(textsToCompare("[1]", "[ 1 ]")).toEqual(["[1]", "[ 1 ]"]);
});

test("the indented form of deep JSON stays small", () => {
  expect(indentJson("[".repeat(10_000) + "]".repeat(10_000)).length).toBeLessThan(2_000_000);
});
