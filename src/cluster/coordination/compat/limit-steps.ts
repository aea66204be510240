/**
 * Counts a call of a rate limit by transactions in a group whose rules have no command for it.
 *
 * From the format 0.5 on, the store decides a call with one `limit` command. Before that, `LimitCall` uses these steps,
 * which read the window and then propose an ordinary transaction. A use is a cost that was admitted and still counts.
 * `src/kv/rate-window.ts` describes the keys.
 *
 * If each transaction required that nothing had changed since its read, concurrent calls would keep failing. So a read
 * decides a refusal, and an increment with an upper bound decides an admission. Concurrent calls then do not conflict.
 */

import { compareBytes, equalBytes } from "../../../bytes/compare.ts";
import { repetitionWindowMs } from "../../../kv/limits.ts";
import {
  type CommandResult,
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
  hasWritten,
  keyHas,
  keysBetween,
  oneKey,
  putOperation,
  single,
} from "../../../kv/operations.ts";
import {
  afterRefund,
  commandKey,
  contentOf,
  costOf,
  countIn,
  sliceMsOf,
  type StoredUse,
  windowKey,
} from "../../../kv/rate-window.ts";
import { decodeResult } from "../../../kv/result-codec.ts";
import { isUnsupported } from "../../base/compat/unsupported.ts";
import { emptyTxn, fingerprintOf } from "../../base/idempotency.ts";
import type { NodeAnswer } from "../../client/cluster-client.ts";
import { isRefusal, outcomeIn } from "../../store/store.ts";
import { type Counted, fitsInto, type StoredWindow } from "../stored-window.ts";

/** The access to the store that one call of a rate limit has. */
interface Calls {
  read(): Promise<StoredWindow>;
  /** Proposes a transaction under the idempotency key of the call. */
  propose(txn: TxnOperation): Promise<NodeAnswer>;
  /**
   * Whether an earlier attempt may have been counted. The window may then be full because of this very call, so a read
   * can't refuse it. Only a command with its idempotency key can.
   */
  readonly mayBeCounted: boolean;
}

export async function countInSteps(command: LimitCommand, calls: Calls): Promise<Counted> {
  for (let { mayBeCounted } = calls; ; mayBeCounted = true) {
    const stored = await calls.read();
    const fits = fitsInto(stored, command);
    if (fits || mayBeCounted) {
      // An empty transaction returns the result of an earlier attempt, if there is one.
      const answer = await calls.propose(fits ? stepOf(command, stored) : emptyTxn);
      const result = decodeResult(answer.body);
      if (result?.status === "limit") return outcomeIn("limit", result, answer);
      const written = hasMetBound(result) ? undefined : outcomeIn("txn", result, answer);
      if (written !== undefined && hasWritten(written.txn)) {
        return { isCounted: true, uses: usesAfter(command, stored, written.txn), position: written.position };
      }
    }
    if (!fits) return { ...stored, isCounted: false };
  }
}

/**
 * Whether the call must continue with `countInSteps` after this result of a `limit` command. Either the group's rules
 * have no such command, or the store has returned the result of an earlier attempt that was a transaction, because the
 * format had not been raised yet.
 */
export function needsSteps(result: CommandResult | undefined): boolean {
  return isUnsupported(result) || result?.status === "txn" || hasMetBound(result);
}

/**
 * Returns the fingerprint by which the store recognizes a repeated call with the same idempotency key. The attempts of
 * one call can propose different commands. So this is computed from the request itself, in the same way as in 0.4.0.
 */
export function fingerprintOfLimit(command: LimitCommand): ReturnType<typeof fingerprintOf> {
  const by = command.action === "take" ? command.cost : -command.cost;
  return fingerprintOf(single(increment(windowKey(command, `/${command.sliding}`), by, 0, command.max)));
}

/**
 * Whether an increment was refused at its bound. The store keeps no idempotency key for such a refusal, so the next
 * step can use the same key.
 */
function hasMetBound(result: CommandResult | undefined): boolean {
  return isRefusal(result, "number_above_max") || isRefusal(result, "number_below_min");
}

/**
 * Returns the transaction that replaces a `limit` command. It writes nothing if other calls have made `stored` out of
 * date.
 */
function stepOf(command: LimitCommand, stored: StoredWindow): TxnOperation {
  if (command.action === "refund") return refund(command, stored);
  return command.sliding ? slidingAdmission(command, stored) : fixedAdmission(command, stored);
}

/** The uses after an admission. The growth of the counter is the cost that was admitted since the read. */
function usesAfter(command: LimitCommand, stored: StoredWindow, result: OperationResult): LimitUse[] {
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

/**
 * Admits a call to a sliding window. Concurrent calls can write different slices, so no bound on a slice would limit
 * them all. Each therefore also increments a running total, which may grow only by what was free at the read.
 */
function slidingAdmission(command: LimitCommand, stored: StoredWindow): TxnOperation {
  const [{ cost, max, windowMs }, { uses, revision, nowMs }] = [command, stored];
  const sliceMs = sliceMsOf(command);
  const totalKey = windowKey(command, "/total");
  const sliceKey = windowKey(command, `/${String(nowMs - (nowMs % sliceMs)).padStart(16, "0")}`);
  const total = itemAt(stored, totalKey);
  const [oldest = sliceKey] = [sliceKey, ...uses.map(({ key }) => key)].toSorted(compareBytes);
  const ended = keysBetween(windowKey(command, "/"), oldest);
  // The keys outlast every request in flight. So if the total was missing at the read, it can't be created and expire
  // again before this commit.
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

function increment(key: Uint8Array, by: number, ttlMs: number, max = Number.MAX_SAFE_INTEGER): Operation {
  return { kind: "increment", key, delta: `${by}`, limits: { ttlMs, min: "0", max: `${max}` } };
}

function when(compares: Compare[], success: Operation[], failure: Operation[] = []): TxnOperation {
  return { kind: "txn", compares, success, failure };
}
