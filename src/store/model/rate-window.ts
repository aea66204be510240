/**
 * The stored form of a rate limit.
 *
 * The keys of a window begin with `_raft/NAME/limit/WINDOW`. A fixed window has only that key: a counter, with the end of
 * the window as its metadata.
 *
 * A sliding window has two forms. The command `limit` keeps a list of `[cost, end]` in `/uses`. It also absorbs what Workers up
 * to 0.9.0 have stored: a counter for each slice of the window, named after the slice's start, and their sum in `/total`.
 *
 * All of this is part of the rules of the replicated state. The keys' TTLs only clean up, because a lease ends too late
 * to measure a window.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { concatenate } from "../../support/bytes/records.ts";
import type { ClusterMs, KeySpan, LimitUse, LimitWindow } from "./model.ts";
import { keysWithPrefix, oneKey } from "./operations.ts";

export interface WindowRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  readonly metadata: string;
  /** The time of its last write, or a later one. */
  readonly writtenMs: ClusterMs;
}

export interface StoredUse extends LimitUse {
  readonly key: Uint8Array;
}

/** A sliding window counts in this many slices, which bounds its size. */
const slices = 60;
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

export function sliceMsOf({ windowMs }: LimitWindow): number {
  return Math.ceil(windowMs / slices);
}

export function windowKey({ name, windowMs }: LimitWindow, rest = ""): Uint8Array {
  return concatenate([name, encoder.encode(`/limit/${windowMs}${rest}`)]);
}

/** The only key of a window that the store's command `limit` writes. */
export function commandKey(window: LimitWindow): Uint8Array {
  return windowKey(window, window.sliding ? "/uses" : "");
}

/** The length of the window of a `commandKey`. Undefined for any other key. */
export function windowMsOf(key: Uint8Array): number | undefined {
  const [, digits] = /^_raft\/[^/]+\/limit\/([1-9]\d{0,10})(?:\/uses)?$/.exec(decoder.decode(key)) ?? [];
  return digits === undefined ? undefined : Number(digits);
}

export function keysOfWindow(window: LimitWindow): KeySpan {
  return window.sliding ? keysWithPrefix(windowKey(window, "/")) : oneKey(windowKey(window));
}

/** The keys of all windows with this stored name. */
export function keysOfLimit(name: Uint8Array): KeySpan {
  return keysWithPrefix(concatenate([name, encoder.encode("/limit/")]));
}

/**
 * Returns the uses that still count, in the order in which they end. A use is a cost that counts against the limit
 * until a certain time.
 *
 * A restore writes a key again later, and may bring it from a group with another cluster time. So a use ends at its
 * recorded time or one window after the write of its key, whichever is first.
 */
export function usesIn(window: LimitWindow, rows: readonly WindowRow[], nowMs: ClusterMs): StoredUse[] {
  const uses = rows.flatMap((row) =>
    recordedIn(window, row).map(([cost, endMs]) => {
      return { key: row.key, cost, leftMs: Math.min(endMs, row.writtenMs + window.windowMs) - nowMs };
    }),
  );
  // A fixed window stays open after a refund of all its calls.
  const live = uses.filter(({ cost, leftMs }) => leftMs > 0 && (cost > 0 || !window.sliding));
  return live.toSorted((one, other) => one.leftMs - other.leftMs);
}

/**
 * Parses the uses that one key of a window records. A client can write any bytes to such a key, so content that can't
 * be parsed counts as no cost.
 */
function recordedIn(window: LimitWindow, { key, value, metadata }: WindowRow): [cost: number, endMs: ClusterMs][] {
  if (!window.sliding) return [[countIn(value), countIn(metadata)]];
  if (equalBytes(key, commandKey(window))) {
    const pairs = decoder.decode(value ?? new Uint8Array(0)).matchAll(/\[(\d+),(\d+)\]/g);
    return Array.from(pairs, ([, cost, endMs]) => [countIn(cost), countIn(endMs)]);
  }
  const [, startMs] = /\/(\d{16})$/.exec(decoder.decode(key)) ?? [];
  return startMs === undefined ? [] : [[countIn(value), countIn(startMs) + sliceMsOf(window) + window.windowMs]];
}

export function countIn(stored: Uint8Array | string | null | undefined): number {
  const count = Number(stored instanceof Uint8Array ? decoder.decode(stored) : stored);
  return Number.isSafeInteger(count) && count > 0 ? count : 0;
}

/** The content of `commandKey` for these uses. */
export function contentOf(
  { sliding }: LimitWindow,
  uses: readonly LimitUse[],
  nowMs: ClusterMs,
): { readonly value: Uint8Array; readonly metadata: string } {
  if (!sliding) return { value: encoder.encode(`${costOf(uses)}`), metadata: `${nowMs + (uses[0]?.leftMs ?? 0)}` };
  return {
    value: encoder.encode(JSON.stringify(uses.map(({ cost, leftMs }) => [cost, nowMs + leftMs]))),
    metadata: "",
  };
}

export function costOf(uses: readonly LimitUse[]): number {
  return uses.reduce((sum, { cost }) => Math.min(sum + cost, Number.MAX_SAFE_INTEGER), 0);
}

/** Takes a refund from the newest uses. Each use keeps its place in the list. */
export function afterRefund<Use extends LimitUse>(uses: readonly Use[], refund: number): Use[] {
  let kept = Math.max(0, costOf(uses) - refund);
  return uses.map((use) => {
    const cost = Math.min(use.cost, kept);
    kept -= cost;
    return { ...use, cost };
  });
}
