/** Tests that no table of the library can pass for one of a class. */

import { expect, test } from "vitest";
import { isLocalName, isReservedName, refuseHidingNames } from "../../../src/support/sql/reserved-names.ts";
import { readTree } from "../../harness/source-tree.ts";

test("each table and index that the source creates is known as the library's", () => {
  const names = readTree()
    .filter(({ path }) => /^src\/(?:node|classes)\//.test(path))
    .flatMap(({ text }) => [
      ...text.matchAll(/CREATE (?:TABLE|INDEX|VIEW) (?:IF NOT EXISTS )?((?:raft|replicated)_\w+)/g),
    ])
    .map(([, name = ""]) => name);
  expect(names.length).toBeGreaterThan(20);
  expect(names.filter((name) => !isReservedName(name) || isLocalName(name) !== name.startsWith("raft_"))).toEqual([]);
});

test("a class can have names that only begin like them", () => {
  expect(["raft_trips", "raft_logs", "replicated_orders"].filter(isReservedName)).toEqual([]);
});

test("no table or view can hide a pragma that the source reads", () => {
  const names = readTree()
    .filter(({ path }) => /^src\/(?:node|classes|support\/sql)\//.test(path))
    .flatMap(({ text }) => text.match(/\bpragma_\w+/g) ?? []);
  expect(names.length).toBeGreaterThan(20);
  for (const name of new Set(names)) expect(() => refuseHidingNames([{ type: "view", name }])).toThrow(name);
  expect(() => refuseHidingNames([{ type: "table", name: "pragma_notes" }])).not.toThrow();
});
