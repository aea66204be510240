/** Tests what a node remembers about asynchronous code that the source of its class does not show. */

import { expect, test } from "vitest";
import { machineTables } from "../../../src/sql/definitions.ts";
import {
  hasAsyncCode,
  loadAsyncNote,
  noteAsyncCode,
  storeAsyncNote,
} from "../../../src/replicated/sandbox/async-code.ts";
import { NodeSql } from "../../support/node-sql.ts";

test.each([true, false])("the class in the next isolate counts as async if it was noted: %s", (isNoted) => {
  const [sql, first, next] = [new NodeSql(), class extends Map {}, class extends Map {}];
  if (isNoted) noteAsyncCode(first);
  storeAsyncNote(first, new Set(), sql);
  loadAsyncNote(next, new Set(), sql);
  expect([hasAsyncCode(next, Map), machineTables(sql)]).toEqual([isNoted, []]);
});

test("only the next instance learns which methods await", () => {
  const [sql, next, later] = [new NodeSql(), new Set<string>(), new Set<string>()];
  storeAsyncNote(Map, new Set(["add"]), sql);
  expect(machineTables(sql)).toEqual([]);
  loadAsyncNote(Map, next, sql);
  loadAsyncNote(Map, later, sql);
  expect([[...next], [...later]]).toEqual([["add"], []]);
});
