/**
 * Evaluates the range of a query as if the hidden private keys were missing.
 *
 * Some of the keys below `_raft/` are hidden from lists (`private-keys.ts`). Removing them from a finished result would
 * leave a page too short and its count too high. So they are counted first, and the range is read with a limit that is
 * higher by their number.
 */

import type { RangeOperation, RangeResult } from "../../model/model.ts";
import { isShown, privatePartOf, privateShareOf } from "../../model/private-keys.ts";
import { shownRange } from "../../model/shown-results.ts";
import { keyRange, type KeyRange } from "../../model/key-text.ts";
import type { AnswerBudget } from "../sizes.ts";
import { isFiltered, rangeSteps, type Source } from "./range.ts";
import { slicesWithin } from "./slices.ts";
import type { Steps } from "../steps.ts";

/**
 * The most private keys that are checked for one page. etcd's clients send a range with a limit for each page, and if
 * each of those read all private keys, a list would take quadratic time.
 */
const maxKeysPerPage = 10_000;

export function* shownRangeSteps(source: Source, operation: RangeOperation, budget: AnswerBudget): Steps<RangeResult> {
  const { limit, countOnly, rangeEnd } = operation;
  // Without a limit or a filter, the items themselves show what to subtract from the count.
  const isPartial = rangeEnd !== null && (countOnly || limit > 0 || isFiltered(operation));
  const hidden = isPartial ? yield* hiddenSteps(source, keyRange(operation), countOnly) : 0;
  if (hidden === 0) return shownRange(yield* rangeSteps(source, operation, budget), operation);
  const found = yield* rangeSteps(source, { ...operation, limit: limit > 0 ? limit + hidden : 0 }, budget);
  const { items } = shownRange(found, operation);
  const isCut = limit > 0 && items.length > limit;
  return {
    ...found,
    items: isCut ? items.slice(0, limit) : items,
    count: found.count - hidden,
    more: found.more || isCut,
  };
}

/** Counts the keys of a range that it does not show. */
function* hiddenSteps({ view, pace }: Source, range: KeyRange, isComplete: boolean): Steps<number> {
  // A range within the permits or the rate limits of one name has no hidden keys. Such ranges are counted often, so
  // they are not scanned.
  if (privateShareOf(range) === "none" || isWithinOneKind(range)) return 0;
  let [hidden, read] = [0, 0];
  for (const slice of slicesWithin(view, privatePartOf(range), false)) {
    for (const state of slice) if (!isShown(state, range)) hidden += 1;
    read += slice.length;
    if (read >= maxKeysPerPage && !isComplete) break;
    if (pace.endsStep()) yield;
  }
  return hidden;
}

function isWithinOneKind({ from, to }: KeyRange): boolean {
  const [start] = /^_raft\/[^/]*\/(?:permits|limit)/.exec(from) ?? [];
  return start !== undefined && to.startsWith(start);
}
