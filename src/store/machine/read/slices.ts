/** Reads the keys of a span in slices, so that no part of a scan takes long, however few keys it finds. */

import type { KeySpan } from "../../model/model.ts";
import type { KeyState, KeyView } from "../mvcc/key-state.ts";
import { type KeyRange, keyRange, latin1FromBytes } from "../../model/key-text.ts";
import { PastView } from "../mvcc/past-view.ts";

const firstSlice = 32;
const lastSlice = 512;

/** The states of the keys in a span, in key order. */
export function slicesOf(view: KeyView, span: KeySpan, reverse = false): Iterable<readonly KeyState[]> {
  if (span.rangeEnd === null) {
    const state = view.get(latin1FromBytes(span.key));
    return state === undefined ? [] : [[state]];
  }
  return slicesWithin(view, keyRange(span), reverse);
}

export function slicesWithin(view: KeyView, range: KeyRange, reverse: boolean): Iterable<readonly KeyState[]> {
  return view instanceof PastView ? view.slices(range, { reverse }) : sliced(view.scan(range, { reverse }));
}

function* sliced(states: Iterable<KeyState>): Generator<readonly KeyState[], void> {
  let slice: KeyState[] = [];
  let limit = firstSlice;
  for (const state of states) {
    slice.push(state);
    if (slice.length < limit) continue;
    yield slice;
    slice = [];
    limit = Math.min(limit * 2, lastSlice);
  }
  if (slice.length > 0) yield slice;
}
