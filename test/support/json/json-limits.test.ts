/** Tests the limits of the shape of JSON, at their edges. */

import { expect, test } from "vitest";
import {
  jsonExcess,
  maxJsonDepth,
  maxJsonDigits,
  maxJsonMembers,
  maxJsonNameLength,
  maxJsonValues,
} from "../../../src/support/json/json-limits.ts";

const members = (count: number): string => `{${Array.from({ length: count }, (_, at) => `"k${at}":{"a":1}`).join()}}`;

test.each([
  ["levels", maxJsonDepth, (count: number) => "[".repeat(count) + "]".repeat(count)],
  ["values", maxJsonValues, (count: number) => `[${"0,".repeat(count - 2)}0]`],
  ["members", maxJsonMembers, members],
  ["characters", maxJsonNameLength, (count: number) => `{"${"a".repeat(count)}" :1}`],
  ["digits", maxJsonDigits, (count: number) => `[${"9".repeat(count)}]`],
])("JSON may have as many %s as its limit, and no more", (name, limit, textOf) => {
  expect(jsonExcess(textOf(limit))).toBeUndefined();
  expect(jsonExcess(textOf(limit + 1))).toContain(`more than ${limit} ${name}`);
});

test("nothing within a string counts, even if it does not end", () => {
  const signs = '\\"[{:,9'.repeat(maxJsonValues);
  expect(jsonExcess(`["${signs}\\\\","${"9".repeat(maxJsonDigits + 1)}`)).toBeUndefined();
  expect(jsonExcess(`["\\\\"${"[".repeat(maxJsonDepth)}`)).toContain("levels");
});

test("a number that may become a bigint counts as four values", () => {
  const numbers = (count: number): string => `[${"1234567890123456,".repeat(count)}0]`;
  expect(jsonExcess(numbers(maxJsonValues / 4 - 1))).toBeUndefined();
  expect(jsonExcess(numbers(maxJsonValues / 4))).toContain("values");
});

test("the search ends at a character that no JSON has, and at no other", () => {
  const deep = "[".repeat(maxJsonDepth + 1);
  expect(jsonExcess(`[=${deep}`)).toBeUndefined();
  expect(jsonExcess(`[ \t\r\n{"a":true},false,null,-1.5e+3,1E2,${deep}`)).toContain("levels");
});

test("long metadata is found before a long text is parsed", () => {
  const longest = [`{"metadata":[${"0,".repeat(510)}0]}`, `{"metadata":[${'{"0":0},'.repeat(127)}0]}`].join();
  const valid = `${longest},`.repeat(50);
  const long = `{"metadata" : {"metadata":[],"a":${members(1000)}}}`;
  expect(jsonExcess(`[${valid}{"key":"metadata","then":["metadata",${members(1000)}]}]`)).toBeUndefined();
  expect(jsonExcess(`[${long},${valid}0]`)).toContain("metadata has more than 1024 values");
  expect(jsonExcess(long)).toBeUndefined();
});

test("only metadata may have any number of different names", () => {
  const objects = Array.from({ length: 10_001 }, (_, at) => ({ [`k${at}`]: 0 }));
  expect(jsonExcess(JSON.stringify(objects))).toContain("more than 10000 different names");
  expect(jsonExcess(JSON.stringify(objects.slice(1)))).toBeUndefined();
  expect(jsonExcess(JSON.stringify(objects.map((metadata) => ({ metadata }))))).toBeUndefined();
});
