/** A call costs what it returns or changes, however much the store has been used. */

import { beforeAll, describe, expect, test } from "vitest";
import { extent, seeds } from "../../../harness/extent.ts";
import type { RowCount } from "../../../harness/row-meter.ts";
import { type CallName, callNames, type CallRows, countCalls } from "./use/calls.ts";

/** The number of keys in the largest ways of use. */
const [youngAge, usedAge] = [40, extent({ share: 2000, all: 20_000 })];

/** The most rows that these calls may read on three nodes, at any age. */
const bounds: readonly (readonly [CallName, number])[] = [
  ["list of one key", 150],
  ["list at a recent revision", 300],
  ["transaction that lists", 200],
  ["job", 300],
  ["two callers of a lock", 600],
];

function costliestOf({ byStatement }: RowCount): string {
  const [text, { read } = { read: 0 }] = [...byStatement].toSorted(([, a], [, b]) => b.read - a.read)[0] ?? [];
  return `${read} rows are read by ${text}`;
}

describe.each(seeds({ share: 1, all: 3 }))("in a much-used store, with seed %i", (seed) => {
  let young: Record<CallName, CallRows>;
  let used: Record<CallName, CallRows>;
  beforeAll(async () => {
    young = await countCalls(seed, youngAge);
    used = await countCalls(seed, usedAge);
  });

  // The slack is for what a call may meet in any store, such as an alarm, or keys that are still in memory.
  test.each(callNames)("%s takes about as many rows as in a young one, also after a start", (name) => {
    for (const moment of ["first", "second"] as const) {
      const [before, now] = [young[name][moment], used[name][moment]];
      expect(now.read, `${moment} call: ${costliestOf(now)}`).toBeLessThanOrEqual(1.25 * before.read + 50);
      expect(now.written, `${moment} call`).toBeLessThanOrEqual(before.written + 15);
    }
  });

  test.each(bounds)("%s reads at most %i rows, also after a start", (name, bound) => {
    for (const moment of ["first", "second"] as const) {
      const rows = used[name][moment];
      expect(rows.read).toBeGreaterThan(0);
      expect(rows.read, `${moment} call: ${costliestOf(rows)}`).toBeLessThanOrEqual(bound);
    }
  });

  // A start reads the changes since the last merge of the index. If a tenant is large enough to have its usage stored, it also reads
  // those since that was stored. Both have a limit, but a young store has no such tenant.
  test("a start reads at most twice as many rows as in a young one", () => {
    const mostOf = (all: typeof young): number => Math.max(...callNames.map((name) => all[name].start.read));
    expect(mostOf(used)).toBeLessThanOrEqual(2 * mostOf(young));
  });
});
