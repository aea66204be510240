/** Tests that the first mistake in a text is found, and that a valid text has none. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { describeJsonError } from "../../src/support/json-error.ts";

test.each([
  ['{"a":1,}', "Column 8: JSON does not allow a comma before }."],
  ["[1,2,]", "Column 6: JSON does not allow a comma before ]."],
  ['{\r\n  "a": 1, // one\r\n}', "Line 2, column 11: JSON does not allow comments."],
  ["{'a':1}", "Column 2: JSON needs straight double quotes (\"), not '."],
  ['{"a":“x”}', 'Column 6: JSON needs straight double quotes ("), not “.'],
  ["{a:1}", "Column 2: a name needs double quotes."],
  ['{"a":True}', "Column 6: True is not a JSON value."],
  ['{"a":1', "Column 7: the text ends early."],
  ['{"a":"x', "Column 8: the text ends within a string."],
  ['{"a":"C:\\Users"}', "Column 9: a backslash in a string must be written as \\\\."],
  ['{"a":1}{"b":2}', "Column 8: more text follows the end of the value."],
  ['{"a":1 "b":2}', "Column 8: a comma is missing."],
  ["--x\r\nContent-Disposition: form-data", "Line 1, column 1: this is a multipart form: send only the file."],
  ["key=value", "Column 1: key=value is not a JSON value."],
])("%s", (text, sentence) => {
  expect(describeJsonError(text)).toBe(sentence);
});

test("a text with one character changed is never called valid, and a valid text has no mistake but its depth", () => {
  fc.assert(
    fc.property(fc.json(), fc.nat(), fc.constantFrom("", ",", "}", '"', "\\", "x", "\n"), (text, at, other) => {
      const place = at % text.length;
      const changed = text.slice(0, place) + other + text.slice(place + 1);
      let isValid = true;
      try {
        JSON.parse(changed);
      } catch {
        isValid = false;
      }
      expect(describeJsonError(changed).endsWith("it is nested too deeply.")).toBe(isValid);
    }),
  );
});

test("a mistake behind a string of millions of characters is found", () => {
  expect(describeJsonError(`["${"x\\n".repeat(2_000_000)}"}`)).toBe(
    "Column 6000004: } has no matching opening bracket.",
  );
});
