/** Tests which names count as repeated. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { repeatedName } from "../../../src/support/json/repeated-name.ts";

test.each([
  ['{"a":1,"a":2}', "a"],
  ['{"a":1, "\\u0061" : 2}', "a"],
  ['[{"b":{"a":1}},{"b":{"a":1},"c":["a","a"],"b":0}]', "b"],
  ['{"":"\\\\","":"\\""}', ""],
  ['{"a":"a","b":{"a":"\\",\\"a\\":1"}}', undefined],
  ['[{"a":1},{"a":1}]', undefined],
  ['"a"', undefined],
])("%s has the name %j twice", (text, name) => {
  expect(repeatedName(text)).toBe(name);
});

test("no name of what JSON.stringify writes is repeated", async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      expect(repeatedName(JSON.stringify(value))).toBeUndefined();
    }),
  );
});
