/**
 * Validates a transaction: its shape, and the operations of the branch that its compares select.
 *
 * As in etcd, the compares are evaluated first, including those of nested transactions. The operations that they select
 * are the path. `refusePath` looks there for an operation that would fail, such as a put with an unknown lease. So a
 * refused transaction has written nothing.
 */

import { compareBytes } from "../../../support/bytes/compare.ts";
import { maxOperations, maxTxnDepth } from "../../model/limits.ts";
import {
  type Compare,
  type IncrementOperation,
  noLease,
  type Operation,
  type StoreRefusal,
  type TxnOperation,
} from "../../model/model.ts";
import { refuseRevision } from "../mvcc/compaction.ts";
import type { History } from "../mvcc/history.ts";
import type { KeyState } from "../mvcc/key-state.ts";
import { isWithin, type KeyRange, keyRange, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { PresentKeys } from "./present-keys.ts";
import type { Source } from "../read/range.ts";
import { slicesOf } from "../read/slices.ts";
import { finish, lookUpWork, type Steps, unpaced } from "../steps.ts";
import type { StoreParts } from "../store-parts.ts";

/** An operation other than a nested transaction. It is unrelated to `Steps`, the type of generators that can pause. */
export type Step = Exclude<Operation, TxnOperation>;

/** The selected operations of a transaction. `succeeded` is the result of its compares. */
export interface Path {
  readonly kind: "path";
  readonly succeeded: boolean;
  readonly steps: readonly (Step | Path)[];
}

/** All compares see the state before the transaction, including those of nested transactions. */
export function choosePath({ history, index, present }: StoreParts, txn: TxnOperation): Path {
  return finish(pathSteps({ history, view: index, pace: unpaced() }, txn, present));
}

/**
 * Like `choosePath`, but as a generator, which yields wherever a query may pause.
 *
 * @param present evaluates the compare of a range at once, in SQL. Pass it only if `source` has the present state, and
 * the caller does not pause
 */
export function* pathSteps(source: Source, txn: TxnOperation, present: PresentKeys | null = null): Steps<Path> {
  const { compares, success, failure } = txn;
  let succeeded = true;
  for (const compare of compares) {
    succeeded =
      present === null || compare.rangeEnd === null
        ? yield* compareSteps(source, compare)
        : compareRange(source, compare, present);
    if (!succeeded) break;
  }
  const steps: (Step | Path)[] = [];
  for (const operation of succeeded ? success : failure) {
    steps.push(operation.kind === "txn" ? yield* pathSteps(source, operation, present) : operation);
  }
  return { kind: "path", succeeded, steps };
}

/** Null if every operation can be executed. */
export function refusePath(parts: StoreParts, path: Path): StoreRefusal | null {
  const steps = flatten(path);
  for (const refuse of refusals) {
    for (const step of steps) {
      const refusal = refuse(parts, step);
      if (refusal !== null) return refusal;
    }
  }
  return null;
}

/** The value after an increment, or why it is refused. */
export function sumOf(parts: StoreParts, operation: IncrementOperation): Sum | "number_below_min" | "number_above_max" {
  const sum = unlimitedSumOf(parts, operation);
  const { limits } = operation;
  if (typeof sum !== "bigint" || limits === undefined) return sum;
  if (sum < BigInt(limits.min)) return "number_below_min";
  return sum > BigInt(limits.max) ? "number_above_max" : sum;
}

function unlimitedSumOf({ index, history }: StoreParts, { key, delta }: IncrementOperation): Sum {
  const before = index.get(latin1FromBytes(key));
  if (before === undefined) return addNumber(null, BigInt(delta));
  // Longer values are not numbers, so they need not be read.
  if (before.valueBytes > maxNumberBytes) return "not_a_number";
  return addNumber(history.content(before.position).value, BigInt(delta));
}

/** The selected operations, with those of nested transactions. */
export function flatten({ steps }: Path): readonly Step[] {
  return steps.every((step) => step.kind !== "path")
    ? steps
    : steps.flatMap((step) => (step.kind === "path" ? flatten(step) : [step]));
}

// No other operation of a transaction may touch a key that it puts. So these checks can use the state before the
// transaction.

function refuseIncrement(parts: StoreParts, step: Step): StoreRefusal | null {
  const sum = step.kind === "increment" ? sumOf(parts, step) : 0n;
  return typeof sum === "bigint" ? null : { reason: sum };
}

function refusePut({ index, leases }: StoreParts, step: Step): StoreRefusal | null {
  if (step.kind !== "put") return null;
  const { key, lease, ignoreValue, ignoreLease } = step;
  if ((ignoreValue || ignoreLease) && index.get(latin1FromBytes(key)) === undefined) return { reason: "key_not_found" };
  return lease === noLease || leases.accepts(lease, latin1FromBytes(key)) ? null : { reason: "lease_not_found" };
}

function refuseRange({ meta }: StoreParts, step: Step): StoreRefusal | null {
  return step.kind === "range" ? refuseRevision(meta, step.revision) : null;
}

/** In the order in which they are checked. */
const refusals = [refuseIncrement, refusePut, refuseRange];

/**
 * All keys of the span must satisfy the compare. An empty span counts as one missing key: its revisions, version and
 * lease are 0, and no compare of its value holds (etcd's `applyCompares`).
 */
function* compareSteps({ history, view, pace }: Source, compare: Compare): Steps<boolean> {
  let isEmpty = true;
  for (const slice of slicesOf(view, compare)) {
    for (const state of slice) {
      isEmpty = false;
      if (!satisfies(compare.result, differenceOf(history, compare, state))) return false;
      if (compare.target !== "value") continue;
      pace.spend(lookUpWork);
      if (pace.endsStep()) yield;
    }
    if (pace.endsStep()) yield;
  }
  return !isEmpty || holdsForNone(history, compare);
}

/** The same for the present state, mostly in SQL. */
function compareRange({ history, view }: Source, compare: Compare, present: PresentKeys): boolean {
  const range = keyRange(compare);
  const isMet = (state: KeyState): boolean => satisfies(compare.result, differenceOf(history, compare, state));
  const sql = comparedTo[compare.target].replace("#", operators[compare.result]);
  const condition = { sql, withValues: compare.target === "value", operand: compare.operand, isMet };
  if (!present.allMeet(range, condition)) return false;
  const [first] = view.scan(range);
  return first !== undefined || holdsForNone(history, compare);
}

/** A stored field, an operator in the place of `#`, and the operand. */
const comparedTo = {
  version: "k.version # ?",
  create: "k.create_revision # ?",
  mod: "k.mod_revision # ?",
  lease: "CAST(k.lease AS INTEGER) # CAST(? AS INTEGER)",
  value: "r.value # ?",
} as const satisfies Record<Compare["target"], string>;
const operators = { equal: "=", notEqual: "<>", less: "<", greater: ">" } as const;

function holdsForNone(history: History, compare: Compare): boolean {
  return compare.target !== "value" && satisfies(compare.result, differenceOf(history, compare, null));
}

/** Negative, zero or positive, as the stored value is less than, equal to or greater than the operand. */
function differenceOf(history: History, compare: Compare, state: KeyState | null): number {
  switch (compare.target) {
    case "version":
      return (state?.version ?? 0) - compare.operand;
    case "create":
      return (state?.createRevision ?? 0) - compare.operand;
    case "mod":
      return (state?.modRevision ?? 0) - compare.operand;
    case "lease": {
      const difference = BigInt(state?.lease ?? 0) - BigInt(compare.operand);
      return difference === 0n ? 0 : difference < 0n ? -1 : 1;
    }
    case "value":
      return state === null ? 0 : compareBytes(history.content(state.position).value, compare.operand);
  }
}

function satisfies(result: Compare["result"], difference: number): boolean {
  switch (result) {
    case "equal":
      return difference === 0;
    case "notEqual":
      return difference !== 0;
    case "less":
      return difference < 0;
    case "greater":
      return difference > 0;
  }
}

const least = -(2n ** 63n);
const greatest = 2n ** 63n - 1n;
const digits = /^-?\d{1,19}$/;
/** A sign and 19 digits. */
export const maxNumberBytes = 20;

type Sum = bigint | "not_a_number" | "number_overflow";

/** The sum of a stored number and `delta`, or why there is none. */
export function addNumber(value: Uint8Array | null, delta: bigint): Sum {
  const before = value === null ? 0n : numberOf(value);
  if (before === undefined) return "not_a_number";
  const sum = before + delta;
  return isNumber(sum) ? sum : "number_overflow";
}

function numberOf(value: Uint8Array): bigint | undefined {
  if (value.length > maxNumberBytes) return undefined;
  const text = latin1FromBytes(value);
  if (!digits.test(text)) return undefined;
  const number = BigInt(text);
  return isNumber(number) ? number : undefined;
}

function isNumber(number: bigint): boolean {
  return number >= least && number <= greatest;
}

/** The keys that a list of operations may change, for any result of its nested compares. */
interface Changes {
  readonly puts: Set<KeyText>;
  readonly deletions: KeyRange[];
}

const duplicate = "duplicate";

/** Refuses a transaction that is invalid for any state of the store. Null for a valid one. */
export function refuseTxn(txn: TxnOperation): StoreRefusal | null {
  if (isSimple(txn)) return null;
  if (depthOf(txn) > maxTxnDepth || !isShort(txn, maxOperations)) return { reason: "too_many_operations" };
  const isRepeated = changesOf(txn.success) === duplicate || changesOf(txn.failure) === duplicate;
  return isRepeated ? { reason: "duplicate_key" } : null;
}

/** Most transactions have a single operation, which cannot conflict with another. */
function isSimple({ compares, success, failure }: TxnOperation): boolean {
  return compares.length <= maxOperations && success.length === 1 && failure.length === 0 && success[0]?.kind !== "txn";
}

function depthOf({ success, failure }: TxnOperation): number {
  const nested = [...success, ...failure].map((operation) => (operation.kind === "txn" ? depthOf(operation) : 0));
  return 1 + Math.max(0, ...nested);
}

/** Nested transactions share the operations that the longest list of the outer one leaves. */
function isShort({ compares, success, failure }: TxnOperation, allowed: number): boolean {
  const left = allowed - Math.max(compares.length, success.length, failure.length);
  if (left < 0) return false;
  return [...success, ...failure].every((operation) => operation.kind !== "txn" || isShort(operation, left));
}

/**
 * etcd's rule (`checkIntervals`): on no path may a key be put twice, or put within the range of a delete. The two
 * branches of a transaction exclude each other. A delete conflicts with all puts of its own list, including nested ones.
 * A nested delete also conflicts with the own puts of the outer list, and with puts of later nested transactions, but
 * not of earlier ones.
 */
function changesOf(operations: readonly Operation[]): Changes | typeof duplicate {
  const deletions = operations.flatMap((operation) => (operation.kind === "delete" ? [keyRange(operation)] : []));
  const puts = new Set<KeyText>();
  for (const operation of operations) {
    if (operation.kind !== "txn") continue;
    const [success, failure] = [changesOf(operation.success), changesOf(operation.failure)];
    if (success === duplicate || failure === duplicate) return duplicate;
    const isTaken = (key: KeyText): boolean => puts.has(key) || isCovered(key, deletions);
    if ([...success.puts, ...failure.puts].some(isTaken)) return duplicate;
    for (const key of [...success.puts, ...failure.puts]) puts.add(key);
    deletions.push(...success.deletions, ...failure.deletions);
  }
  for (const operation of operations) {
    if (operation.kind !== "put" && operation.kind !== "increment") continue;
    const key = latin1FromBytes(operation.key);
    if (puts.has(key) || isCovered(key, deletions)) return duplicate;
    puts.add(key);
  }
  return { puts, deletions };
}

function isCovered(key: KeyText, deletions: readonly KeyRange[]): boolean {
  return deletions.some((range) => isWithin(key, range));
}
