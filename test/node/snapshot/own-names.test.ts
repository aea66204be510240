/** Tests that no table of the library can pass for one of a class. */

import { expect, test } from "vitest";
import { isLocalName, isOwnName } from "../../../src/node/snapshot/own-names.ts";
import { readTree } from "../../support/source-tree.ts";

test("each table and index that the source creates is known as the library's", () => {
  const names = readTree()
    .filter(({ path }) => /^src\/(?:node|replicated)\//.test(path))
    .flatMap(({ text }) => [
      ...text.matchAll(/CREATE (?:TABLE|INDEX|VIEW) (?:IF NOT EXISTS )?((?:raft|replicated)_\w+)/g),
    ])
    .map(([, name = ""]) => name);
  expect(names.length).toBeGreaterThan(20);
  expect(names.filter((name) => !isOwnName(name) || isLocalName(name) !== name.startsWith("raft_"))).toEqual([]);
});

test("a class can have names that only begin like them", () => {
  expect(["raft_trips", "raft_logs", "replicated_orders"].filter(isOwnName)).toEqual([]);
});
