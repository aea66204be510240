/**
 * Reads a rate limit, and changes it by transactions in a group whose rules have no command for it.
 *
 * A read decides a refusal, and a bounded increment decides an admission, so concurrent calls do not conflict.
 */

import { compareBytes, equalBytes } from "../../../bytes/compare.ts";
import { repetitionWindowMs } from "../../../kv/limits.ts";
import {
  type ClusterMs,
  type Compare,
  type Item,
  type LimitCommand,
  type LimitUse,
  type LimitWindow,
  noLease,
  type Operation,
  type OperationResult,
  type TxnOperation,
} from "../../../kv/model.ts";
import {
  deleteOperation,
  keyHas,
  keysBetween,
  oneKey,
  putOperation,
  rangeOperation,
  stampOf,
} from "../../../kv/operations.ts";
import {
  afterRefund,
  commandKey,
  contentOf,
  costOf,
  countIn,
  keysOfWindow,
  sliceMsOf,
  type StoredUse,
  usesIn,
  windowKey,
} from "../../../kv/rate-window.ts";
import type { Position } from "../../routing/transport/node-call.ts";
import type { StoreClient } from "../../store/store.ts";

/** The keys of a window at one revision. */
export interface StoredWindow {
  readonly items: readonly Item[];
  readonly uses: readonly StoredUse[];
  readonly revision: number;
  readonly nowMs: ClusterMs;
  readonly position: Position;
}

export async function readWindow(store: StoreClient, window: LimitWindow): Promise<StoredWindow> {
  // A read of a single key would ask every voter. The time needs the leader anyway, and a span goes only there.
  const span = window.sliding ? keysOfWindow(window) : keysBetween(windowKey(window), windowKey(window, "\0"));
  const stamped = window.sliding && { withUpdates: true, inClusterTime: true };
  const [{ range, revision, position }, times] = await Promise.all([
    store.query("range", { ...rangeOperation(span), ...stamped }),
    store.query("times", { kind: "times", first: 0, limit: 0 }),
  ]);
  const { items } = range;
  // The keys may have been read later than the time.
  const nowMs = items.reduce((latestMs, { update }) => Math.max(latestMs, update ? stampOf(update) : 0), times.nowMs);
  const rows = items.map((item) => ({ ...item, writtenMs: item.update ? stampOf(item.update) : nowMs }));
  return { items, uses: usesIn(window, rows, nowMs), revision, nowMs, position };
}

/** The transaction that stands for a command. It writes nothing if other calls have outdated the read. */
export function stepOf(command: LimitCommand, stored: StoredWindow): TxnOperation {
  if (command.action === "refund") return refund(command, stored);
  return command.sliding ? slidingAdmission(command, stored) : fixedAdmission(command, stored);
}

/** The uses after an admission. The growth of the counter is the cost that was admitted since the read. */
export function usesAfter(command: LimitCommand, stored: StoredWindow, result: OperationResult): LimitUse[] {
  const counted = command.sliding ? countIn(itemAt(stored, windowKey(command, "/total"))?.value) : costOf(stored.uses);
  const added = Math.max(0, (counterIn(result) ?? command.cost) - counted);
  return [...stored.uses, { cost: added, leftMs: command.windowMs }];
}

/** Each window has a new lease, so only one call can open it. */
function fixedAdmission(command: LimitCommand, { items: [counter], uses, nowMs }: StoredWindow): TxnOperation {
  const { cost, max, windowMs } = command;
  const key = windowKey(command);
  const join = when([{ ...keyHas(key, "create", 0), result: "greater" }], [increment(key, cost, 0, max)]);
  if (uses.length > 0) return join;
  const open = putOperation({ key, ...contentOf(command, [{ cost, leftMs: windowMs }], nowMs), ttlMs: windowMs });
  return when([hasSameLease(key, counter)], [open], [join]);
}

/** The running total may grow only by what was free at the read, whichever slices the other calls write. */
function slidingAdmission(command: LimitCommand, stored: StoredWindow): TxnOperation {
  const [{ cost, max, windowMs }, { uses, revision, nowMs }] = [command, stored];
  const sliceMs = sliceMsOf(command);
  const totalKey = windowKey(command, "/total");
  const sliceKey = windowKey(command, `/${String(nowMs - (nowMs % sliceMs)).padStart(16, "0")}`);
  const total = itemAt(stored, totalKey);
  const [oldest = sliceKey] = [sliceKey, ...uses.map(({ key }) => key)].toSorted(compareBytes);
  const ended = keysBetween(windowKey(command, "/"), oldest);
  // The keys outlast every request in flight. So a total that was missing cannot come and go before this commit.
  const ttlMs = windowMs + sliceMs + repetitionWindowMs;
  const isSameTotal = total === undefined ? [] : [keyHas(totalKey, "create", total.createRevision)];
  return when(
    [...isSameTotal, hasNoLaterCommand(command, stored)],
    [
      increment(totalKey, cost, ttlMs, countIn(total?.value) + max - costOf(uses)),
      increment(sliceKey, cost, ttlMs),
      when([{ ...ended, target: "mod", result: "less", operand: revision + 1 }], [deleteOperation(ended)]),
    ],
  );
}

/** Leaves the running total alone, because admissions in flight rely on its growth. */
function refund(command: LimitCommand, stored: StoredWindow): TxnOperation {
  const { items, uses, nowMs } = stored;
  const kept = afterRefund(uses, command.cost);
  const compares = command.sliding ? [hasNoLaterCommand(command, stored)] : [];
  const writes: Operation[] = [];
  for (const item of items) {
    const { key } = item;
    const isOwn = (use: StoredUse): boolean => equalBytes(use.key, key);
    const by = costOf(kept.filter(isOwn)) - costOf(uses.filter(isOwn));
    if (by === 0) continue;
    compares.push(hasSameLease(key, item));
    if (command.sliding && equalBytes(key, commandKey(command))) {
      writes.push(putOperation({ key, ...contentOf(command, kept.filter(isOwn), nowMs), ignoreLease: true }));
    } else writes.push(increment(key, by, 0));
  }
  return when(compares, writes);
}

/** While the format changes, other isolates send commands. Those do not add to the running total. */
function hasNoLaterCommand(window: LimitWindow, stored: StoredWindow): Compare {
  return keyHas(commandKey(window), "mod", itemAt(stored, commandKey(window))?.modRevision ?? 0);
}

function hasSameLease(key: Uint8Array, item: Item | undefined): Compare {
  return { ...oneKey(key), target: "lease", result: "equal", operand: item?.lease ?? noLease };
}

function itemAt({ items }: StoredWindow, key: Uint8Array): Item | undefined {
  return items.find((item) => equalBytes(item.key, key));
}

/** The counter after an admission. Undefined if the call has opened a fixed window. */
function counterIn(result: OperationResult | undefined): number | undefined {
  if (result?.kind === "txn") return counterIn(result.results[0]);
  return result?.kind === "increment" ? Number(result.value) : undefined;
}

export function increment(key: Uint8Array, by: number, ttlMs: number, max = Number.MAX_SAFE_INTEGER): Operation {
  return { kind: "increment", key, delta: `${by}`, limits: { ttlMs, min: "0", max: `${max}` } };
}

function when(compares: Compare[], success: Operation[], failure: Operation[] = []): TxnOperation {
  return { kind: "txn", compares, success, failure };
}
