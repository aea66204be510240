/**
 * Evaluates ranges as etcd does: count, filter, sort, limit.
 *
 * An evaluation first selects the states of the wanted keys, which have no values, and then reads their items. A sort
 * by value has to read the items before it can select.
 *
 * The functions named `…Steps` are generators. A query pauses at their yields, so that the node can do other work, and
 * a command runs them to the end at once. If the result would exceed its `AnswerBudget`, they mark the budget as
 * exceeded and return early.
 */

import type { Item, KeySpan, RangeOperation, RangeResult } from "../../model/model.ts";
import type { History } from "../mvcc/history.ts";
import { compareBytes } from "../../../support/bytes/compare.ts";
import { heapBytes, ItemList } from "./item-list.ts";
import { chunks, itemFrameBytes, itemSteps, knownBytes } from "../mvcc/items.ts";
import { keyRange, type KeyRange, latin1FromBytes } from "../../model/key-text.ts";
import type { KeyState, KeyView } from "../mvcc/key-state.ts";
import { PastView, type SelectedPart } from "../mvcc/past-view.ts";
import { compareStates, passes, type Selector } from "../mvcc/selection.ts";
import { AnswerBudget } from "../sizes.ts";
import { slicesOf } from "./slices.ts";
import { finish, type Pace, type Steps, unpaced } from "../steps.ts";

const noBytes = new Uint8Array(0);

const fields = { key: "key", version: "version", create: "createRevision", mod: "modRevision" } as const;

type Order = (one: KeyState, other: KeyState) => number;

/** The selected states in the requested order, within the limit. */
interface Selection {
  readonly states: readonly KeyState[];
  /** The number of keys in the span. */
  readonly count: number;
  /** The number of keys that pass the filters. */
  readonly matching: number;
}

/** What a range is read from: `view` has the states of the keys, and `history` their values. */
export interface Source {
  readonly history: History;
  readonly view: KeyView;
  readonly pace: Pace;
  /** Counts the keys of a range and selects the first ones by a selector, in SQL. Without it each key is read. */
  readonly parts?: (range: KeyRange, selector: Selector | null) => Iterable<SelectedPart>;
  /**
   * If true, the budget counts as exceeded only if the final result does not fit. Otherwise the outcome can also depend
   * on where `parts` divides the range.
   */
  readonly isExact?: boolean;
  /**
   * How many bytes of items a sort by value may retain in addition to the `AnswerBudget`. Missing for a command, whose
   * sort must fit into that budget.
   */
  readonly sortBytes?: number;
  /** Counts the heap that the query retains between its steps. Missing for a command, which does not pause. */
  readonly memory?: RangeMemory;
}

/** The heap that the ranges of one query retain. The query reports it to the node at each pause. */
export class RangeMemory {
  /** The number of the items of finished ranges, and their heap. */
  items = 0;
  itemBytes = 0;
  /** The heap of the range that is being read. */
  openBytes = 0;

  get bytes(): number {
    return this.itemBytes + this.openBytes;
  }

  /** Records that the open range is finished, with this many items and this much heap. */
  add(items: number, bytes: number): void {
    this.items += items;
    this.itemBytes += bytes;
    this.openBytes = 0;
  }

  /**
   * Makes a new source count its memory here. It changes the source in place, because a copy would slow short reads.
   */
  countIn(source: Source): Source {
    return Object.assign(source, { memory: this });
  }
}

/**
 * The most items that a query or a range retains as objects. Further ones are packed in their encoded form
 * (`ItemList`).
 */
const maxPlainItems = 1000;
/** How many items are read before they are packed. */
const packedTogether = 256;
/**
 * A sort by value with a limit gathers more items than it returns, and from time to time sorts them and drops the
 * surplus. It does so when the surplus is as large as the range's limit, or reaches this number.
 */
const maxSurplusItems = 16_384;

/** Evaluates a range at once. If the budget is exceeded afterwards, the result is invalid. */
export function evaluateRange(
  source: Omit<Source, "pace">,
  operation: RangeOperation,
  budget: AnswerBudget,
): RangeResult {
  return finish(rangeSteps({ ...source, pace: unpaced() }, operation, budget));
}

export function* rangeSteps(source: Source, operation: RangeOperation, budget: AnswerBudget): Steps<RangeResult> {
  const { sortTarget, limit, keysOnly, countOnly } = operation;
  if (countOnly) return { kind: "range", items: [], count: yield* countSteps(source, operation), more: false };
  if (sortTarget === "value") {
    const returnsLess = source.sortBytes !== undefined && (limit > 0 || keysOnly);
    return yield* (returnsLess ? minValueSteps : valueSortSteps)(source, operation, budget);
  }
  const order = orderOf(operation);
  const isFirst = order === null && !isFiltered(operation);
  const { states, count, matching } = isFirst
    ? yield* firstSteps(source, operation, budget)
    : yield* matchingSteps(source, operation, order, budget);
  const [first] = states;
  // The read of one key needs no list.
  if (states.length === 1 && first !== undefined) source.memory?.add(1, heapBytes.item + knownBytes(first, !keysOnly));
  const items =
    states.length <= 1
      ? yield* itemSteps(source, states, !keysOnly, budget)
      : (yield* listSteps(source, states, !keysOnly, budget)).items;
  return { kind: "range", items, count, more: limit > 0 && matching > limit };
}

/** As `itemSteps`, and counts the items as retained. */
export function* listSteps(
  source: Source,
  states: readonly KeyState[],
  withValues: boolean,
  budget: AnswerBudget,
): Steps<ItemList> {
  const { memory = new RangeMemory() } = source;
  const list = new ItemList(memory.items + states.length > maxPlainItems);
  const known = states.reduce((sum, state) => sum + knownBytes(state, withValues), 0);
  if (!budget.allows(known)) budget.exceed();
  const { remaining } = budget;
  const stateBytes = heapOf(states);
  const itemBytes = (): number =>
    states.length * (list.frameBytes - itemFrameBytes) + Math.max(known, remaining - budget.remaining);
  for (const chunk of chunks(states, withValues, packedTogether)) {
    if (budget.isExceeded) break;
    memory.openBytes = stateBytes + itemBytes();
    for (const item of yield* itemSteps(source, chunk, withValues, budget)) list.push(item);
  }
  if (budget.isExceeded) return new ItemList(false);
  memory.add(states.length, itemBytes());
  return list;
}

function heapOf(states: readonly KeyState[]): number {
  return states.reduce((sum, { key }) => sum + heapBytes.state + key.length, 0);
}

/** Call it when a step ends. */
function holdStates({ memory }: Source, states: readonly KeyState[]): undefined {
  if (memory !== undefined) memory.openBytes = heapOf(states);
}

export function countSpan(view: KeyView, span: KeySpan): number {
  return span.rangeEnd === null
    ? Number(view.get(latin1FromBytes(span.key)) !== undefined)
    : view.count(keyRange(span));
}

/** The states of the keys in a span, in key order. */
export function statesOf(view: KeyView, span: KeySpan, reverse = false): Iterable<KeyState> {
  if (span.rangeEnd !== null) return view.scan(keyRange(span), { reverse });
  const state = view.get(latin1FromBytes(span.key));
  return state === undefined ? [] : [state];
}

function* countSteps({ view, pace, parts: select }: Source, span: KeySpan): Steps<number> {
  if (!(view instanceof PastView) || span.rangeEnd === null) return countSpan(view, span);
  const present = view.presentCount(keyRange(span));
  if (present !== null) return present;
  let count = 0;
  const parts = select?.(keyRange(span), null);
  for (const part of parts ?? slicesOf(view, span)) {
    count += "count" in part ? part.count : part.length;
    if (pace.endsStep()) yield;
  }
  return count;
}

/** Without filters and sorting, only the returned keys must be read. */
function* firstSteps(source: Source, operation: RangeOperation, budget: AnswerBudget): Steps<Selection> {
  const { limit, keysOnly } = operation;
  const states: KeyState[] = [];
  let bytes = 0;
  for (const slice of slicesOf(source.view, operation, isReverse(operation))) {
    for (const state of slice) {
      if (limit > 0 && states.length === limit) {
        holdStates(source, states);
        const count = yield* countSteps(source, operation);
        return { states, count, matching: count };
      }
      states.push(state);
      bytes += knownBytes(state, !keysOnly);
      if (!budget.allows(bytes)) return exceeded(budget);
    }
    if (source.pace.endsStep()) yield holdStates(source, states);
  }
  return { states, count: states.length, matching: states.length };
}

/** Finds the states of a range with filters or an order. */
function matchingSteps(
  source: Source,
  operation: RangeOperation,
  order: Order | null,
  budget: AnswerBudget,
): Steps<Selection> {
  const { parts } = source;
  return parts !== undefined && isSelective(operation) && operation.rangeEnd !== null
    ? selectSteps({ ...source, parts }, operation, budget)
    : sortSteps(source, operation, order, budget);
}

/** True if a range needs few of the states that it has to compare. Without a filter or a limit it returns all of them. */
export function isSelective(operation: RangeOperation): boolean {
  return isFiltered(operation) || (orderOf(operation) !== null && operation.limit > 0);
}

/**
 * True if the items of a range can be found in the order of their keys, and arranged when they are read: if it returns
 * its first keys, or all that pass the filters. A sort by values has to read all anyway.
 */
export function isArrangedLater(operation: RangeOperation): boolean {
  const { sortTarget, countOnly, limit } = operation;
  const isPlain = sortTarget === "key" && !isReverse(operation) && !isFiltered(operation);
  return !countOnly && (limit === 0 || sortTarget === "value" || isPlain);
}

/** Arranges items in the order of their keys as their range returns them. */
export function arrange(items: Item[], { sortTarget, sortOrder, limit, keysOnly }: RangeOperation): void {
  const direction = sortOrder === "descend" ? -1 : 1;
  if (sortTarget === "key") {
    if (direction < 0) items.reverse();
    return;
  }
  if (sortTarget !== "value") {
    const field = fields[sortTarget];
    items.sort((one, other) => direction * (one[field] - other[field]));
    return;
  }
  items.sort((one, other) => direction * compareBytes(one.value ?? noBytes, other.value ?? noBytes));
  if (limit > 0) items.splice(limit);
  if (keysOnly) for (const [at, item] of items.entries()) items[at] = { ...item, value: null };
}

/** Lets SQLite filter and sort a part of the keys at a time, and keeps the first ones of all parts. */
function* selectSteps(
  source: Source & Required<Pick<Source, "parts">>,
  operation: RangeOperation,
  budget: AnswerBudget,
): Steps<Selection> {
  const { limit } = operation;
  const selector = selectorOf(operation);
  const compare = compareStates(selector);
  const states: KeyState[] = [];
  let [count, matching] = [0, 0];
  for (const part of source.parts(keyRange(operation), selector)) {
    count += part.count;
    matching += part.states.length;
    for (const state of part.states) states.push(state);
    if (part.states.length > 0) states.sort(compare);
    if (limit > 0) states.splice(limit);
    // With a limit, later keys can replace these by shorter ones. Only their number is certain then.
    const sizeOf = (state: KeyState): number =>
      source.isExact === true && limit > 0 ? itemFrameBytes : knownBytes(state, false) / 2;
    if (!budget.allows(states.reduce((sum, state) => sum + sizeOf(state), 0))) return exceeded(budget);
    // Later keys do not come before these.
    const isComplete = selector.field === "key" && !selector.descending && limit > 0 && matching > limit;
    if (isComplete) return { states, count: yield* countSteps(source, operation), matching };
    if (source.pace.endsStep()) yield holdStates(source, states);
  }
  return { states, count, matching };
}

/** Reads all keys, but holds at most twice as many as the limit. */
function* sortSteps(
  source: Source,
  operation: RangeOperation,
  order: Order | null,
  budget: AnswerBudget,
): Steps<Selection> {
  const { view, pace } = source;
  const { limit } = operation;
  const isLimited = limit > 0;
  // In key order, the first keys are the result. If the database can count the others, they need not be read.
  const isEnough = order === null && isLimited;
  const total = isEnough && view instanceof PastView ? view.presentCount(keyRange(operation)) : null;
  let kept: KeyState[] = [];
  let [bytes, count, matching] = [0, 0, 0];
  for (const slice of slicesOf(view, operation, isReverse(operation))) {
    for (const state of slice) {
      count += 1;
      if (!passes(state, operation)) continue;
      matching += 1;
      if (isEnough && kept.length === limit) {
        if (total !== null) return { states: kept, count: total, matching };
        continue;
      }
      kept.push(state);
      bytes += knownBytes(state, false);
      if (order !== null && isLimited && kept.length === 2 * limit) {
        kept = kept.sort(order).slice(0, limit);
        bytes = kept.reduce((sum, one) => sum + knownBytes(one, false), 0);
      }
      if (!budget.allows(bytes / 2)) return exceeded(budget);
    }
    if (pace.endsStep()) yield holdStates(source, kept);
  }
  if (order !== null) kept.sort(order);
  return { states: isLimited ? kept.slice(0, limit) : kept, count, matching };
}

/** Reads all values to sort by them, so all of them count towards the budget, regardless of the limit. */
function* valueSortSteps(source: Source, operation: RangeOperation, budget: AnswerBudget): Steps<RangeResult> {
  const { limit } = operation;
  const unlimited = { ...operation, limit: 0, sortOrder: "none" as const };
  const { states, count, matching } = yield* matchingSteps(source, unlimited, null, budget);
  const list = yield* listSteps(source, states, true, budget);
  list.rearrange((items) => arrange(items, operation));
  return { kind: "range", items: list.items, count, more: limit > 0 && matching > limit };
}

/** The same for a query that returns less than it reads. Only its result counts towards the budget. */
function* minValueSteps(source: Source, operation: RangeOperation, budget: AnswerBudget): Steps<RangeResult> {
  const { limit } = operation;
  const { view, pace, sortBytes = 0, memory = new RangeMemory() } = source;
  const sizeOf = (item: Item): number =>
    itemFrameBytes + item.key.length + (item.value?.length ?? 0) + budget.sizeOf(item);
  const list = new ItemList(limit === 0 || memory.items + 2 * limit > maxPlainItems);
  const { items } = list;
  let [count, matching, retainedBytes] = [0, 0, 0];
  const arrangeAs = (keysOnly: boolean): void =>
    list.rearrange((all) => {
      arrange(all, { ...operation, keysOnly });
      retainedBytes = all.reduce((sum, item) => sum + sizeOf(item), 0);
    });
  const heap = (): number => retainedBytes + items.length * (list.frameBytes - itemFrameBytes);
  for (const slice of slicesOf(view, operation)) {
    count += slice.length;
    const passing = slice.filter((state) => passes(state, operation));
    for (const states of chunks(passing, true, slice.length)) {
      matching += states.length;
      for (const item of yield* itemSteps(source, states, true, new AnswerBudget(Number.POSITIVE_INFINITY))) {
        list.push(item);
        retainedBytes += sizeOf(item);
      }
      const hasSurplus = items.length >= limit + Math.min(limit, maxSurplusItems);
      if (limit > 0 && (hasSurplus || retainedBytes > sortBytes)) arrangeAs(false);
      memory.openBytes = heap();
      const certainItems = limit > 0 ? Math.min(limit, items.length) : items.length;
      if (retainedBytes <= sortBytes && budget.allows(certainItems * itemFrameBytes)) continue;
      budget.exceed();
      return { kind: "range", items: [], count: 0, more: false };
    }
    if (pace.endsStep()) yield;
  }
  arrangeAs(operation.keysOnly);
  budget.take(retainedBytes);
  memory.add(items.length, heap());
  return { kind: "range", items, count, more: limit > 0 && matching > limit };
}

function exceeded(budget: AnswerBudget): Selection {
  budget.exceed();
  return { states: [], count: 0, matching: 0 };
}

/** Only key order can be read in reverse. */
function isReverse({ sortTarget, sortOrder }: RangeOperation): boolean {
  return sortTarget === "key" && sortOrder === "descend";
}

/** Selects one key more than the limit, which shows that there are more. */
function selectorOf(operation: RangeOperation): Selector {
  const { sortTarget, sortOrder, limit } = operation;
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = operation;
  return {
    minModRevision,
    maxModRevision,
    minCreateRevision,
    maxCreateRevision,
    field: sortTarget === "value" ? "key" : fields[sortTarget],
    descending: sortOrder === "descend",
    most: limit > 0 && limit < Number.MAX_SAFE_INTEGER ? limit + 1 : 0,
  };
}

/** Null for key order or its reverse. Equal states stay in key order. */
function orderOf({ sortTarget, sortOrder }: RangeOperation): Order | null {
  if (sortTarget === "key" || sortTarget === "value") return null;
  const field = fields[sortTarget];
  return sortOrder === "descend"
    ? (one, other) => other[field] - one[field]
    : (one, other) => one[field] - other[field];
}

export function isFiltered(operation: RangeOperation): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = operation;
  return [minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].some((bound) => bound !== 0);
}
