/** Tests that an exported table means the same bytes, and that a spreadsheet finds no formula in it. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { toBytes } from "../../../../src/tools/cli/bytes.ts";
import { csvLine, readCell, safeCell, safeJson } from "../../../../src/tools/cli/files/safe-cell.ts";

const attacks = [
  "=1+1",
  "+1+1",
  "-1+1",
  "@SUM(A1)",
  "\t=1",
  "\r=1",
  " =1",
  "'=1",
  "\uFF1D1+1",
  'x;=HYPERLINK("http://example.org")',
  "x\n=1",
  'x,"=1"',
  "x|@a",
];

test.each(attacks)("%j is no formula, whatever the program separates cells by", (text) => {
  const line = csvLine(["key", safeCell(toBytes(text)).text]);
  for (const cell of line.split(/[,;|\t\r\n]/)) expect(cell).not.toMatch(/^[\s"']*[=+\-@\uFF1D]/);
});

test("text and numbers stay readable", () => {
  for (const text of ["Köln", "-5", "+49", "1,5", '{"a":-1,"b":[1,-2]}', "a=b", "x@example.org", "two\nlines"]) {
    expect(safeCell(toBytes(text))).toEqual({ text, encoding: "" });
  }
});

test("any bytes are read back", async () => {
  const tricky = fc.string({ unit: fc.constantFrom(...Array.from("=+-@;,|'\"\t\r\n 1a\u0000\u0085\uFEFF\uFF1D\\")) });
  const anything = fc.oneof(
    fc.uint8Array(),
    tricky.map((text) => Uint8Array.from(toBytes(text))),
  );
  await fc.assert(
    fc.property(anything, (bytes) => {
      const { text, encoding } = safeCell(bytes);
      expect(Uint8Array.from(readCell(text, encoding) ?? [])).toEqual(bytes);
      expect(text).not.toMatch(/(?:^|[,;|\t\r\n]["']*)[\s']*(?![+-]\d)[=+\-@\uFF1D]/);
    }),
  );
});

test("metadata keeps its meaning", () => {
  const metadata = { note: "x;=1", list: [-1, "+"] };
  expect(safeJson(metadata)).toBe('{"note":"x;\\u003d1","list":[-1,"\\u002b"]}');
  expect(JSON.parse(safeJson(metadata))).toEqual(metadata);
});
