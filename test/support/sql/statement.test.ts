/** Tests what is read in the text of statements. */

import { expect, test } from "vitest";
import { mayVary, readStatements } from "../../../src/support/sql/statement.ts";
import { tokensOf } from "../../../src/support/sql/tokens.ts";

test.each([
  ["SELECT replace(name, ';', 'INSERT') FROM items", ["read"]],
  ["WITH one AS (SELECT 1) SELECT replace('a', 'b', 'c') FROM one", ["read"]],
  ["WITH one(a) AS (SELECT 1), two AS (SELECT 2) REPLACE INTO items SELECT * FROM one", ["write"]],
  ["-- first\nSELECT 1; DELETE FROM [x;y]; -- end", ["read", "write"]],
  ["/* new; */ CREATE TABLE more (id); ANALYZE", ["define", "upkeep"]],
  ["INSERT INTO items VALUES ('; DROP TABLE items')", ["write"]],
  ["EXPLAIN PRAGMA recursive_triggers = ON", ["pragma"]],
  [
    "create trigger t after insert on a begin select case when 1 then 2 end; delete from b; end; SELECT 1",
    ["define", "read"],
  ],
])("%s is %j", (text, kinds) => {
  expect(readStatements(text).map(({ kind }) => kind)).toEqual(kinds);
});

test.each([
  ["UPDATE t SET at = datetime(coalesce(?, ?))", true],
  ['UPDATE t SET n = "RANDOM" /**/ ()', true],
  ["UPDATE t SET at = current_timestamp", true],
  ["UPDATE t SET date = time + 1 -- random()", false],
])("%s may vary: %s", (text, expected) => {
  expect(mayVary(tokensOf(text))).toBe(expected);
});

test("texts with values in them displace each other by their length", () => {
  const read = (at: number) => readStatements(`SELECT ${at}${",1".repeat(900)}`);
  const all = Array.from({ length: 50 }, (_, at) => read(at));
  expect([read(49) === all[49], read(0) === all[0]]).toEqual([true, false]);
});
