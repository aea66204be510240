/** Tests how a leader finds the earlier attempt of a command without an idempotency key. */

import { expect, test } from "vitest";
import { findCommand, RecentResults, withId } from "../../../src/node/turn/command-ids.ts";
import type { Raft } from "../../../src/raft/raft.ts";

const plain = Uint8Array.of(1, 2, 3);
const numbered = (number: number) => withId(plain, `${String(number).padStart(8, "0")}-0000-4000-8000-000000000000`);
const [own, other] = [numbered(1), numbered(2)];

/** A log from index 11 on, which returns one entry at a time. */
function logOf(commands: readonly Uint8Array[]): Raft["log"] {
  const read = (index: number) => [{ index, kind: "command", data: commands[index - 11] }];
  return { firstIndex: 11, lastIndex: 10 + commands.length, read } as unknown as Raft["log"];
}

test.each([
  ["its own entry", [other, own], 10, 12],
  ["an equal command of another request", [other], 10, "missing"],
  ["an equal command without an id", [other, plain], 10, "unknown"],
  ["such a command from before the first attempt", [plain, other], 11, "missing"],
  ["a log that begins after the first attempt", [other], 9, "unknown"],
  ["a log that ends before it", [other], 12, "unknown"],
  ["too many bytes", [new Uint8Array(5_000_000), other], 10, "unknown"],
] as const)("the search meets %s", (_, commands, sinceIndex, found) => {
  expect(findCommand(logOf(commands), own, sinceIndex)).toBe(found);
});

test("a node keeps the latest short results of commands with an id", () => {
  const results = new RecentResults();
  results.add(plain, 1, plain);
  results.add(own, 2, new Uint8Array(5000));
  expect(results.cachedBytes).toBe(0);
  for (let index = 1; index <= 2000; index += 1) results.add(numbered(index), index, plain);
  expect([results.of(own), results.of(numbered(2000))]).toEqual([
    undefined,
    { done: true, index: 2000, result: plain },
  ]);
  expect(results.cachedBytes).toBeLessThan(420_000);
});
