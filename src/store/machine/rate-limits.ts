/** Decides a command of a rate limit at the time of its entry, and finds the transaction that records it. */

import { equalBytes } from "../../support/bytes/compare.ts";
import { maxWindowKeys, maxWindowValueBytes } from "../model/limits.ts";
import type { ClusterMs, LimitCommand, LimitCount, LimitUse, TxnOperation } from "../model/model.ts";
import { deleteOperation, oneKey, putOperation } from "../model/operations.ts";
import {
  afterRefund,
  commandKey,
  contentOf,
  costOf,
  keysOfWindow,
  sliceMsOf,
  usesIn,
  type WindowRow,
} from "../model/rate-window.ts";
import { bytesFromLatin1, latin1FromBytes } from "../model/key-text.ts";
import { statesOf } from "./read/range.ts";
import type { StoreParts } from "./store-parts.ts";

export interface LimitPlan {
  readonly count: LimitCount;
  /** The transaction that stores the window's new count. Empty if the command changes nothing. */
  readonly step: TxnOperation;
}

const noStep: TxnOperation = { kind: "txn", compares: [], success: [], failure: [] };

export function planLimit(parts: StoreParts, command: LimitCommand, nowMs: ClusterMs): LimitPlan {
  const { action, cost, max, windowMs, sliding } = command;
  const rows = rowsOf(parts, command);
  const before = usesIn(command, rows, nowMs);
  const isCounted = action === "take" ? costOf(before) + cost <= max : costOf(before) > 0;
  if (!isCounted) return { count: { isCounted, uses: before }, step: noStep };

  const changed = action === "take" ? [...before, { cost, leftMs: windowMs }] : afterRefund(before, cost);
  const uses = sliding ? inSlices(changed, sliceMsOf(command), nowMs) : changed;
  const key = commandKey(command);
  const state = parts.index.get(latin1FromBytes(key));
  const lease = state && parts.leases.find(state.lease);
  // The key's lease only cleans it up, and a new lease costs written rows. So the lease of a sliding window lasts for
  // two windows, and is kept while it covers one more. Each fixed window gets a lease of its own.
  const keepsLease = lease !== undefined && (sliding ? lease.expiresAtMs >= nowMs + windowMs : before.length > 0);
  const lifetime = keepsLease ? { ignoreLease: true } : { ttlMs: sliding ? 2 * windowMs : windowMs };
  const put = putOperation({ key, ...contentOf(command, uses, nowMs), ...lifetime });
  const absorbed = rows.filter((row) => !equalBytes(row.key, key)).map((row) => deleteOperation(oneKey(row.key)));
  const sum = { cost: costOf(uses), leftMs: uses[0]?.leftMs ?? windowMs };
  return { count: { isCounted, uses: [sum] }, step: { ...noStep, success: [put, ...absorbed] } };
}

/**
 * Reads the keys of a window, at most `maxWindowKeys`. It begins with the last key, so that the keys beyond that limit
 * can only be old slices, which have ended.
 */
function rowsOf({ index, history }: StoreParts, command: LimitCommand): WindowRow[] {
  const rows: WindowRow[] = [];
  for (const { key, position, valueBytes } of statesOf(index, keysOfWindow(command), true)) {
    const { value, metadata } =
      valueBytes > maxWindowValueBytes ? { value: null, metadata: "" } : history.content(position);
    rows.push({ key: bytesFromLatin1(key), value, metadata, writtenMs: history.after(position - 1)?.time_ms ?? 0 });
    if (rows.length === maxWindowKeys) break;
  }
  return rows;
}

/**
 * Merges the uses that end in the same slice. A slice is a fixed fraction of the window's length. Merged uses count
 * until the last of them ends.
 */
function inSlices(uses: readonly LimitUse[], sliceMs: number, nowMs: ClusterMs): LimitUse[] {
  const counting = uses.filter(({ cost }) => cost > 0);
  const slices = Map.groupBy(counting, ({ leftMs }) => Math.floor((nowMs + leftMs) / sliceMs));
  return Array.from(slices.values(), (merged) => ({ cost: costOf(merged), leftMs: merged.at(-1)?.leftMs ?? 0 }));
}
