/** Tests the check of watchers with complete and incomplete events. */

import { expect, test } from "vitest";
import type { KeyValueOperation } from "./record.ts";
import { checkWatches } from "./watch-check.ts";
import type { WatchEvent } from "./watch-api.ts";
import type { Segment } from "./watchers.ts";

const completed = { atMs: 1, answer: { kind: "written" as const } };
const operations: KeyValueOperation[] = [
  {
    client: "A",
    call: { kind: "put", key: "a", value: "x" },
    invokedAtMs: 0,
    completion: { ...completed, answer: { kind: "written", revision: 2 } },
  },
  {
    client: "A",
    call: {
      kind: "transaction",
      compare: [],
      success: [
        { kind: "put", key: "a", value: "y" },
        { kind: "put", key: "b", value: "y" },
      ],
      failure: [],
    },
    invokedAtMs: 0,
    completion: { ...completed, answer: { kind: "transacted", succeeded: true, revision: 3, seen: [null, null] } },
  },
  {
    client: "A",
    call: { kind: "delete", key: "a" },
    invokedAtMs: 0,
    completion: { ...completed, answer: { kind: "written", revision: 5 } },
  },
];

const all: WatchEvent[] = [
  { revision: 2, key: "a", value: "x" },
  { revision: 3, key: "a", value: "y" },
  { revision: 3, key: "b", value: "y" },
  // The outcome of this write is unknown.
  { revision: 4, key: "c", value: "z" },
  { revision: 5, key: "a", value: null },
];

const segment = (events: readonly WatchEvent[], afterRevision = 1, throughRevision = 5): Segment => ({
  watcher: "W",
  afterRevision,
  throughRevision,
  events: [...events],
});

test("accepts each change once, in order", () => {
  expect(checkWatches([segment(all), segment(all.slice(3), 3), segment(all.slice(0, 2), 1, 2)], operations)).toEqual(
    [],
  );
});

test("reports a missing change, also within a transaction", () => {
  expect(checkWatches([segment(all.toSpliced(0, 1))], operations)).toEqual(["W did not receive a at revision 2"]);
  expect(checkWatches([segment(all.toSpliced(2, 1))], operations)).toEqual(["W did not receive b at revision 3"]);
});

test("reports a change that is repeated or out of order", () => {
  expect(checkWatches([segment([...all, all[4]!])], operations)).toEqual(["W received a at revision 5 twice"]);
  expect(checkWatches([segment([...all.slice(1), all[0]!])], operations)).toEqual([
    "W received revision 2, but should be at 5 or later",
  ]);
  expect(checkWatches([segment(all.slice(4), 5)], operations)).toEqual([
    "W received revision 5, but should be at 6 or later",
  ]);
});

test("reports a change that differs from the write or from another watcher's event", () => {
  const wrong = all.with(4, { revision: 5, key: "a", value: "z" });
  expect(checkWatches([segment(wrong)], operations)).toEqual(["W received a = z at revision 5, which was not written"]);
  const other = all.with(3, { revision: 4, key: "c", value: "y" });
  expect(checkWatches([segment(all), segment(other)], operations)).toEqual(["W received c = y at revision 4, but W z"]);
});
