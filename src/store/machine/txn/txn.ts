/**
 * Plans a transaction completely before it writes anything.
 *
 * A refused transaction must have no effect, but it can fail at its last operation, for example because its result is
 * too large. So `planTxn` validates it and computes its result and its writes, the effects, without changing the store.
 * Later operations see the earlier ones through a `DraftView`. `performTxn` then writes the effects, and is never
 * refused.
 */

import {
  type DeleteOperation,
  type IncrementOperation,
  type Item,
  type KeySpan,
  noLease,
  type OperationResult,
  type Previous,
  type PutOperation,
  type RangeOperation,
  type RangeResult,
  type Revisions,
  type StoreRefusal,
  type TxnOperation,
  type TxnResult,
} from "../../model/model.ts";
import { supports } from "../../model/rules.ts";
import type { CommandContext } from "../idempotency/deduplicator.ts";
import { DraftView } from "./draft-view.ts";
import { itemFrameBytes, itemOf, readItems } from "../mvcc/items.ts";
import { type Content, exists, type KeyState, noContent, valueBytesOf } from "../mvcc/key-state.ts";
import { keyRange, latin1FromBytes } from "../../model/key-text.ts";
import { minTtlMs } from "../lease/leases.ts";
import { PastView } from "../mvcc/past-view.ts";
import type { PresentKeys } from "./present-keys.ts";
import {
  arrange,
  countSpan,
  evaluateRange,
  isArrangedLater,
  isFiltered,
  type Source,
  statesOf,
} from "../read/range.ts";
import { passes, type StoredRow } from "../mvcc/selection.ts";
import { AnswerBudget } from "../sizes.ts";
import type { StoreParts } from "../store-parts.ts";
import { choosePath, type Path, refusePath, refuseTxn, type Step, sumOf } from "./txn-path.ts";
import { refuseShape, TxnWork } from "./txn-work.ts";
import { UnreadItems } from "../read/unread-items.ts";
import { type DeletionLimits, type Put, type PutLease, revisionsAfterPut, type WriteContext } from "../mvcc/writer.ts";

const encoder = new TextEncoder();

type Effect =
  | { readonly kind: "put"; readonly put: Put }
  | { readonly kind: "delete"; readonly operation: DeleteOperation; readonly deleted: number };

export interface TxnPlan {
  readonly result: TxnResult;
  /**
   * The items of ranges, which are missing from the result until they are read. That can happen after the transaction,
   * because their rows stay in the history.
   */
  readonly unread: readonly UnreadItems[];
  /** The size of the items in the result. */
  readonly itemBytes: number;
  /** The writes in order. Empty if the transaction changes nothing. */
  readonly effects: readonly Effect[];
  /** The next position in the sequence of lease ids. */
  readonly leaseSequence: number;
}

export function planTxn(
  parts: StoreParts,
  txn: TxnOperation,
  at: WriteContext,
  maxAnswerBytes: number,
  { rules, origin }: Pick<CommandContext, "rules" | "origin">,
): TxnPlan | StoreRefusal {
  // From `exactLimits` on, the limits of a transaction are measured exactly, so that no outcome depends on when a node
  // has merged its index.
  const isExact = supports(rules, "exactLimits");
  // A command can't pause, so `TxnWork` refuses a transaction that would read too many keys. It checks once before the
  // compares are evaluated, and once for the operations that they select, the path.
  //
  // A plain operation on one key skips these checks, unless it may scan many keys twice. One scan counts the keys for a
  // quota. The other is needed to put a key that a pending deletion has deleted.
  const mayPassTwice = isExact && (origin?.quota ?? null) !== null && !parts.pending.isEmpty;
  const isPlain = isOneKey(txn) && !mayPassTwice;
  const invalid = (isExact && !isPlain ? refuseShape(txn, parts.maxReadKeys) : null) ?? refuseTxn(txn);
  if (invalid !== null) return invalid;
  const draft = new DraftView(parts);
  const work = isPlain ? null : new TxnWork(parts, draft, txn, rules);
  const tooMany = work?.refuseAnyPath() ?? null;
  if (tooMany !== null) return tooMany;
  const path = choosePath(parts, txn);
  const refusal = refusePath(parts, path) ?? work?.refusePath(path) ?? null;
  if (refusal !== null) return refusal;
  const budget = new AnswerBudget(maxAnswerBytes, isExact);
  const planner = new Planner(parts, draft, at, budget, rules);
  const result = planner.run(path);
  if (budget.isExceeded) return { reason: "answer_too_large" };
  return { result, ...planner.plan, itemBytes: maxAnswerBytes - budget.remaining };
}

/** Most transactions are a single operation on one key, which is never too much work. */
function isOneKey({ compares, success, failure }: TxnOperation): boolean {
  const [only] = success;
  if (only === undefined || success.length > 1 || compares.length > 0 || failure.length > 0) return false;
  return only.kind !== "txn" && !("rangeEnd" in only && only.rangeEnd !== null);
}

/** @param most how much the transaction may delete at once. The rest follows in later commands. */
export function performTxn(
  parts: StoreParts,
  { effects, leaseSequence }: TxnPlan,
  at: WriteContext,
  most: DeletionLimits,
): void {
  parts.meta.leaseSequence = leaseSequence;
  let { rows, keyBytes } = most;
  for (const effect of effects) {
    if (effect.kind === "put") {
      parts.writer.put(effect.put, at);
      continue;
    }
    const { operation, deleted } = effect;
    const hasRows = deleted <= Math.max(rows, 1);
    if (hasRows && keyBytes !== Number.POSITIVE_INFINITY && deleted > 1) {
      for (const { key } of statesOf(parts.index, operation)) keyBytes -= key.length;
    }
    if (hasRows && (keyBytes >= 0 || deleted === 1)) {
      for (const state of statesOf(parts.index, operation)) parts.writer.delete(state, at);
    } else parts.largeDeletions.begin({ range: keyRange(operation), lease: null }, deleted, at);
    rows = Math.max(rows - deleted, 0);
  }
}

class Planner {
  private readonly parts: StoreParts;
  private readonly at: WriteContext;
  private readonly budget: AnswerBudget;
  private readonly draft: DraftView;
  private readonly effects: Effect[] = [];
  private readonly unread: UnreadItems[] = [];
  private readonly rules: number | undefined;
  private leaseSequence: number;

  constructor(parts: StoreParts, draft: DraftView, at: WriteContext, budget: AnswerBudget, rules: number | undefined) {
    this.parts = parts;
    this.at = at;
    this.budget = budget;
    this.rules = rules;
    this.draft = draft;
    this.leaseSequence = parts.meta.leaseSequence;
  }

  get plan(): Omit<TxnPlan, "result" | "itemBytes"> {
    return { effects: this.effects, unread: this.unread, leaseSequence: this.leaseSequence };
  }

  run({ succeeded, steps }: Path): TxnResult {
    return { kind: "txn", succeeded, results: steps.map((step) => this.step(step)) };
  }

  private step(step: Step | Path): OperationResult {
    // A transaction has few operations, but the answer to each may be large.
    if (this.budget.isExceeded) return { kind: "txn", succeeded: false, results: [] };
    switch (step.kind) {
      case "path":
        return this.run(step);
      case "range":
        return this.range(step);
      case "put":
        return this.put(step);
      case "increment":
        return this.increment(step);
      case "delete":
        return this.delete(step);
    }
  }

  /**
   * Without a revision, a range sees the earlier operations of the transaction. At the newest revision it sees the
   * state before the transaction.
   */
  private range(operation: RangeOperation): OperationResult {
    const { history } = this.parts;
    const view = this.viewAt(operation.revision);
    if (view instanceof DraftView && operation.rangeEnd !== null && isArrangedLater(operation)) {
      return this.lateRange(view, operation);
    }
    const parts: Source["parts"] = (range, selector) =>
      view instanceof PastView ? view.parts(range, selector) : view.parts(this.present, range, selector);
    const selection = supports(this.rules, "boundedReads")
      ? { parts, isExact: supports(this.rules, "exactLimits") }
      : {};
    return evaluateRange({ history, view, ...selection }, operation, this.budget);
  }

  /** Selects keys in the same parts as the release that made the command's rules. */
  private get present(): Pick<PresentKeys, "select"> {
    const { present, pending } = this.parts;
    if (supports(this.rules, "exactLimits")) return present;
    return {
      *select(range, selector, drafts) {
        for (const part of pending.formerPartsOf(range)) yield* present.select(part, selector, drafts);
      },
    };
  }

  private lateRange(view: DraftView, operation: RangeOperation): RangeResult {
    const { limit, keysOnly } = operation;
    // To sort by values, all of them have to be read.
    const isByValue = operation.sortTarget === "value";
    const most = isByValue ? 0 : limit;
    const { size, items } = this.find(view, operation, isByValue || !keysOnly, most, operation);
    const isCounted = !isFiltered(operation) && (most === 0 || size < most);
    const count = isCounted ? size : countSpan(view, operation);
    return { kind: "range", items, count, more: limit > 0 && (isByValue ? size > limit : count > size) };
  }

  private viewAt(revision: number): DraftView | PastView {
    if (revision <= 0) return this.draft;
    return revision === this.parts.meta.revision ? new DraftView(this.parts) : new PastView(this.parts, revision);
  }

  private put(operation: PutOperation): OperationResult {
    const key = latin1FromBytes(operation.key);
    const before = this.parts.index.newest(key);
    const { value, contentType, metadata } = operation;
    const content =
      operation.ignoreValue && exists(before)
        ? this.parts.history.unreadContent(before)
        : { value, contentType, metadata };
    const lease = this.leaseOf(operation, before);
    const { createRevision, modRevision, version } = this.write({ key, content, lease, before });
    const previous = (exists(before) ? this.previous([before], operation.previous)[0] : undefined) ?? null;
    const created = !exists(before);
    return { kind: "put", created, lease: lease.id, previous, createRevision, modRevision, version };
  }

  private increment(operation: IncrementOperation): OperationResult {
    const key = latin1FromBytes(operation.key);
    const before = this.parts.index.newest(key);
    const value = String(sumOf(this.parts, operation));
    const content = { ...this.contentOf(before), value: encoder.encode(value) };
    const lease = exists(before) ? { id: before.lease, ttlMs: 0 } : this.leaseForKey(operation.limits?.ttlMs ?? 0);
    const revisions = this.write({ key, content, lease, before });
    return { kind: "increment", created: !exists(before), value, ...revisions };
  }

  private delete(operation: DeleteOperation): OperationResult {
    const { draft } = this;
    const { deleted, previous } = this.deleted(operation);
    if (deleted > 0) {
      draft.delete(keyRange(operation));
      this.effects.push({ kind: "delete", operation, deleted });
    }
    return { kind: "delete", deleted, previous };
  }

  private deleted(operation: DeleteOperation): { readonly deleted: number; readonly previous: readonly Item[] } {
    const { draft } = this;
    const { previous: level, rangeEnd } = operation;
    if (level === "none") return { deleted: countSpan(draft, operation), previous: [] };
    if (rangeEnd === null) {
      const states = [...statesOf(draft, operation)];
      return { deleted: states.length, previous: this.previous(states, level) };
    }
    const { size, items } = this.find(draft, operation, level === "values", 0);
    return { deleted: size, previous: items };
  }

  /**
   * Finds the items of a range in the order of their keys. Only their sizes matter for the decision whether the
   * transaction is refused, and only the node with the caller reads the rest.
   *
   * @param limit 0 for all
   * @param operation has filters and an order. Null to find all keys
   */
  private find(
    view: DraftView,
    span: KeySpan,
    withValues: boolean,
    limit: number,
    operation: RangeOperation | null = null,
  ): UnreadItems {
    const filter = operation !== null && isFiltered(operation) ? operation : null;
    const { budget } = this;
    const { history, present } = this.parts;
    const found: (StoredRow | Item)[] = [];
    const add = (part: StoredRow | Item, bytes: number): void => {
      found.push(part);
      budget.take(itemFrameBytes + bytes);
    };
    for (const piece of view.pieces(keyRange(span))) {
      const left = limit > 0 ? limit - found.length : Number.POSITIVE_INFINITY;
      if (left === 0 || budget.isExceeded) break;
      if ("key" in piece) {
        if (filter !== null && !passes(piece, filter)) continue;
        const item = itemOf(piece, piece.content ?? noContent, withValues);
        add(item, item.key.length + budget.sizeOf(item) + (item.value?.length ?? 0));
        continue;
      }
      // One more than fits exceeds the budget.
      const most = Math.min(left, Math.floor(budget.remaining / itemFrameBytes) + 1);
      for (const rows of present.rows(piece, { withValues, inBytes: budget.inBytes }, most, filter)) {
        for (const row of rows) add(row, row[1]);
      }
    }
    const isInKeyOrder = operation === null || (operation.sortTarget === "key" && operation.sortOrder !== "descend");
    const arranged = isInKeyOrder ? undefined : (items: Item[]) => arrange(items, operation);
    const unread = new UnreadItems(history, found, withValues, arranged);
    this.unread.push(unread);
    return unread;
  }

  private write(put: Put): Revisions {
    const { key, content, lease, before } = put;
    const modRevision = this.at.revision;
    const { createRevision, version } = revisionsAfterPut(before, modRevision);
    this.effects.push({ kind: "put", put });
    const revisions = { createRevision, modRevision, version };
    const valueBytes = valueBytesOf(content);
    this.draft.put({ ...revisions, key, position: 0, jump: 0, lease: lease.id, valueBytes, content });
    return revisions;
  }

  private leaseOf({ lease, ttlMs, ignoreLease }: PutOperation, before: KeyState | undefined): PutLease {
    if (ignoreLease) return { id: exists(before) ? before.lease : noLease, ttlMs: 0 };
    return ttlMs === 0 ? { id: lease, ttlMs: 0 } : this.leaseForKey(ttlMs);
  }

  /** A new lease for one key alone. None without a time to live. */
  private leaseForKey(ttlMs: number): PutLease {
    if (ttlMs === 0) return { id: noLease, ttlMs: 0 };
    const { id, sequence } = this.parts.leases.nextFreeId(this.leaseSequence);
    this.leaseSequence = sequence;
    return { id, ttlMs: Math.max(ttlMs, minTtlMs) };
  }

  private contentOf(before: KeyState | undefined): Content {
    return exists(before) ? this.parts.history.content(before.position) : noContent;
  }

  private previous(states: readonly KeyState[], level: Previous): Item[] {
    return level === "none" ? [] : readItems(this.parts.history, states, level === "values", this.budget);
  }
}
