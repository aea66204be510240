/**
 * Limits how many keys a command reads, because it is applied in one turn, and no node may skip it.
 *
 * A turn can't pause. If a transaction took too long, the platform would end the node, and the node would apply the
 * same command again after its start. So `TxnWork` adds up an estimate of the work before a transaction is planned, and
 * refuses it beyond `maxReadKeys`. That refusal is an outcome, so all nodes must compute the same sum.
 *
 * `rangeWork` and `queueWork` are rougher estimates, by which a node decides how many commands it applies in one turn.
 */

import { maxKeyBytes, maxStoredValueBytes } from "../../model/limits.ts";
import type { Compare, KeySpan, RangeOperation, StoreRefusal, TxnOperation } from "../../model/model.ts";
import { supports } from "../../model/rules.ts";
import type { DraftView } from "./draft-view.ts";
import { bytesPerKey, type KeyIndex } from "../mvcc/key-index.ts";
import { type KeyRange, keyRange, latin1FromBytes } from "../../model/key-text.ts";
import { isDisjoint, type PendingDeletion } from "../mvcc/pending-deletions.ts";
import { countSpan, isArrangedLater, isSelective } from "../read/range.ts";
import { minRowBytes } from "../mvcc/history.ts";
import type { StoreParts } from "../store-parts.ts";
import { flatten, type Path, type Step } from "./txn-path.ts";

/**
 * The unit of work is one key whose state SQLite compares. In the same time it counts this many keys. The `workOf…`
 * constants are in that unit.
 */
const countedPerKey = 16;
/** To compare the value of a key. */
const workOfValue = 4;
/** To filter or sort a key. */
const workOfSelected = 5;
/** To find the state of a key at an old revision. */
const workOfPast = 24;
/**
 * In a range at an old revision, up to this many changed keys cost `workOfFirstPast` instead of `workOfPast`. Earlier
 * rules did not count the keys in memory, and so accepted transactions with that many changed keys.
 */
const firstPastKeys = 1024;
const workOfFirstPast = 4;
/** To find the state of a single key at an old revision. */
const workOfPastKey = 128;
/** To test whether a key has changed since an old revision. */
const workOfUnchanged = 1 / 4;
/** To go from a row of a key to an earlier one. */
const workOfStep = 1 / 2;
/**
 * For each earlier write or pending deletion that overlaps a range. It divides the range, and each part takes its own
 * SQL statements.
 */
const workOfCut = 48;
/** To pass over a key of a lease. */
const workOfLeaseKey = 1 / 2;
/**
 * A put of a key that a pending deletion has deleted must find the row that is reserved for that key. For that, a node
 * may have to pass over all keys of the deletion. If those are more than this multiple of `maxReadKeys`, the pass
 * leaves no time for other work. Only a single unconditional write without a quota may then put one of its keys.
 *
 * An entry may pass once over a range or lease, and once more to count keys for a quota. That takes tens of seconds for
 * each GB of short keys, and a turn can have 16 such entries or 64 puts, so large groups need the highest `cpu_ms`.
 */
const maxPassFactor = 32;
/** To read an item while the transaction is planned, instead of afterwards (`UnreadItems`). */
const workOfItem = 48;
/**
 * To retain `bytesPerKey` of a long key in memory. With this weight a range retains at most 16 MB of keys, and twice
 * that for its next part.
 */
const workOfRetained = 8;
/** Up to this many keys take little memory, however long they are. */
const fewRetainedKeys = 1024;
/** Comparing or copying this many bytes of a stored value is one unit of work. */
const valueBytesPerKey = 256;

const tooMany: StoreRefusal = { reason: "too_many_operations" };

/**
 * Refuses a transaction whose operations take too long whatever the state is. Each range and each deletion is checked
 * against all other operations, and nested transactions can have thousands.
 */
export function refuseShape(txn: TxnOperation, maxReadKeys: number): StoreRefusal | null {
  let [parts, ranges] = [0, 0];
  for (const part of partsOf(txn)) {
    parts += 1;
    if (isRange(part)) ranges += 1;
    else if (isDeletion(part)) ranges += 1 / countedPerKey;
  }
  return parts * ranges > maxReadKeys ? tooMany : null;
}

/**
 * The checks of one transaction. From `exactRules` on they use only numbers that follow from the log: the keys of the
 * index are counted in the table and in memory together.
 */
export class TxnWork {
  private readonly parts: StoreParts;
  private readonly draft: DraftView;
  private readonly txn: TxnOperation;
  private readonly isLimited: boolean;
  private readonly isExact: boolean;

  /** @param draft remembers the numbers of keys, which the operations need as well */
  constructor(parts: StoreParts, draft: DraftView, txn: TxnOperation, rules: number | undefined) {
    this.parts = parts;
    this.draft = draft;
    this.txn = txn;
    this.isLimited = supports(rules, "boundedReads");
    this.isExact = supports(rules, "exactLimits");
  }

  /** A refusal if the transaction reads too much, whichever branches its compares select. */
  refuseAnyPath(): StoreRefusal | null {
    if (!this.isLimited) return null;
    // Computing an estimate takes time too. Each sum that is within the limit bounds the time for computing the later
    // ones.
    const sums = this.isExact
      ? [this.ofCuts(), this.ofScans(), this.ofCompares(), this.ofValues()]
      : [this.ofCompares()];
    return sums.some((works) => this.refuse(works) !== null) ? tooMany : null;
  }

  /** Returns a refusal if all compares and the operations that they have selected read too much together. */
  refusePath(path: Path): StoreRefusal | null {
    return this.isLimited ? this.refuse(this.ofPath(path)) : null;
  }

  /**
   * Adds up the estimates, and returns a refusal if they exceed the limit. It stops there, because computing the
   * remaining estimates would take time too.
   */
  private refuse(works: Iterable<number>): StoreRefusal | null {
    let sum = 0;
    for (const work of works) {
      sum += work;
      if (sum > this.parts.maxReadKeys) return tooMany;
    }
    return null;
  }

  /** Pending deletions and earlier writes divide the ranges that they overlap. */
  private *ofCuts(): Generator<number, void> {
    const parts = [...partsOf(this.txn)];
    const written: KeyRange[] = [];
    for (const part of parts.slice(0, parts.findLastIndex(isRange) + 1)) {
      const range = keyRange({ key: part.key, rangeEnd: isRange(part) ? part.rangeEnd : null });
      if (isRange(part)) {
        const cuts = written.filter((earlier) => !isDisjoint(earlier, range)).length;
        yield (cuts + this.parts.pending.countOverlapping(range)) * workOfCut;
      }
      if (isPut(part) || isDeletion(part)) written.push(range);
    }
  }

  /** For each put of a key that a pending deletion has deleted, that deletion. */
  private deletionsOfPuts(): PendingDeletion[] {
    const { index, pending } = this.parts;
    if (pending.isEmpty) return [];
    return [...partsOf(this.txn)].filter(isPut).flatMap(({ key }) => {
      const before = index.newest(latin1FromBytes(key))?.unwritten;
      return (before && pending.find(before)) ?? [];
    });
  }

  /** What the ranges pass over, which can include deleted keys (`KeyIndex.countKnown`). */
  private *ofScans(): Generator<number, void> {
    const { index, leases, meta, maxReadKeys, deletedRows } = this.parts;
    const ranges = [...partsOf(this.txn)].filter(isRange).map(keyRange);
    // To find the reserved row of its key, each such put counts a block. To find the block, a node may have to pass over the
    // range or the lease of the deletion. One pass is free, so that a put after a deletion is rarely refused.
    const deletions = this.deletionsOfPuts();
    yield Math.max(deletions.length - 1, 0) * deletedRows;
    const different = new Set(deletions);
    const isLong = (one: PendingDeletion): boolean =>
      one.lastPosition - one.firstPosition >= maxPassFactor * maxReadKeys;
    if (deletions.some(isLong)) yield Number.POSITIVE_INFINITY;
    for (const { lease, range } of different.size > 1 ? different : []) {
      if (lease === null) ranges.push(range);
      else yield leases.countKnown(lease, maxReadKeys / workOfLeaseKey + 1) * workOfLeaseKey;
    }
    const most = maxReadKeys * countedPerKey;
    if ((ranges.length * meta.sizeBytes) / minRowBytes <= most) return;
    const counts = new Map<string, number>();
    for (const range of ranges) {
      const name = JSON.stringify(range);
      const count = counts.getOrInsertComputed(name, () => index.countKnown(range, most + 1));
      yield count / countedPerKey;
    }
  }

  /** Stored values that are compared or copied. */
  private *ofValues(): Generator<number, void> {
    const { index, meta, usages, maxReadKeys } = this.parts;
    const readers = [...partsOf(this.txn)].filter(readsValues);
    const maxBytes = readers.reduce((sum, part) => sum + (isRange(part) ? meta.sizeBytes : maxStoredValueBytes), 0);
    if (maxBytes / valueBytesPerKey <= maxReadKeys) return;
    for (const part of readers) {
      const bytes = isRange(part) ? usages.ofRange(keyRange(part)).bytes : valueBytesOf(index, part.key);
      yield bytes / valueBytesPerKey;
    }
  }

  private *ofCompares(): Generator<number, void> {
    for (const part of partsOf(this.txn)) {
      if (!("target" in part) || part.rangeEnd === null) continue;
      yield countSpan(this.draft, part) * (part.target === "value" ? workOfValue : 1);
    }
  }

  private *ofPath(path: Path): Generator<number, void> {
    yield* this.ofCompares();
    for (const step of flatten(path)) {
      if (step.kind === "range") yield this.ofRange(step);
      else if (isRange(step)) yield countSpan(this.draft, step) / countedPerKey;
    }
  }

  private ofRange(step: RangeOperation): number {
    const { revision, limit, sortTarget, countOnly } = step;
    const isPast = revision > 0 && revision < this.parts.meta.revision;
    if (step.rangeEnd === null) return isPast && this.isExact ? this.ofPastKey(step) : 0;
    const present = countSpan(this.draft, step);
    const returned = limit > 0 && sortTarget !== "value" ? Math.min(limit, present) : present;
    const isReadAtOnce = !countOnly && (isPast || !isArrangedLater(step));
    return (
      (isPast ? this.ofPast(step, present) : 0) +
      present * (isSelective(step) ? workOfSelected : 1 / countedPerKey) +
      (isReadAtOnce ? returned * workOfItem + this.ofRetainedKeys(step, present) : 0)
    );
  }

  /** Later keys can replace the first ones by shorter ones, so the limit of the result does not end such a range early. */
  private ofRetainedKeys(step: RangeOperation, present: number): number {
    if (!this.isExact || !isSelective(step) || step.limit <= fewRetainedKeys) return 0;
    const most = Math.min((step.limit * maxKeyBytes) / bytesPerKey, this.parts.maxReadKeys);
    return (this.parts.index.countKnown(keyRange(step), present + most) - present) * workOfRetained;
  }

  private ofPastKey({ key, revision }: RangeOperation): number {
    const hasChanged = (this.parts.index.newest(latin1FromBytes(key))?.modRevision ?? 0) > revision;
    return workOfPastKey + (hasChanged ? this.ofSteps(1, this.rowsAfter(revision)) : 0);
  }

  private ofPast(step: RangeOperation, present: number): number {
    const { index, pending, maxReadKeys } = this.parts;
    // Each key that has changed since has a row after the revision.
    const laterRows = this.rowsAfter(step.revision);
    // Logged commands keep their meaning, although this estimate depends on the merges.
    if (!this.isExact) return index.countUpTo(keyRange(step), laterRows) * workOfPast;
    const known = index.countKnown(keyRange(step), present + maxReadKeys + 1, true);
    const changed = Math.min(known, laterRows);
    const first = Math.min(changed, firstPastKeys);
    // Deleted keys are read one by one, and while deletions are pending all keys are.
    const ofKnown = pending.isEmpty ? known - present + present * workOfUnchanged : known;
    return first * workOfFirstPast + (changed - first) * workOfPast + ofKnown + this.ofSteps(changed, laterRows);
  }

  /**
   * The work of following keys back through the history. Each key passes at most one row of each era, and the rows
   * within one era (see `jumpTarget`). No row belongs to two keys, so all of them together pass at most the later rows.
   */
  private ofSteps(keys: number, laterRows: number): number {
    const { meta, eraRows } = this.parts;
    // Skipped revisions have positions without rows.
    const rows = Math.min(laterRows, meta.sizeBytes / minRowBytes);
    return Math.min(rows, keys * (rows / eraRows + eraRows)) * workOfStep;
  }

  private rowsAfter(revision: number): number {
    const { history, meta } = this.parts;
    return meta.lastPosition + 1 - history.firstPosition(revision + 1, meta);
  }
}

/**
 * The estimates below count at most this many keys of a range. Counting further would take long itself, and would not
 * change the node's decision.
 */
const maxCounted = 8192;

/** Most transactions read and write no more single keys than this. */
export const fewKeys = 4;
/** To write a key takes as long as to scan so many. */
export const scannedPerWrite = 4;
/** Each further range can begin a pending deletion, and has to pass over the others. */
const workOfFurtherRange = 16;
/** The value that a put keeps may be written just before it. */
const minWorkOfValue = 64;
/**
 * The estimate for reading one key at an old revision. The index shows neither how large the value was, nor how often
 * it has changed since. A range at an old revision counts as a whole turn.
 */
const minWorkOfPast = 512;
/** Values count so that the results of a turn take about 8 MB. Less than `minBytes` in one command do not count. */
const readValues = { bytesPerKey: 2048, minBytes: 16 * 1024, rows: 512 } as const;

/**
 * About how many keys a transaction could scan while it is applied. 0 for a few small keys. Only the pace of a node may
 * depend on this estimate, never an outcome. But it must not be far too low: if the platform ends a turn for its time or
 * memory, the node begins the same turn again.
 *
 * @param isRepeatable whether it has an idempotency key. Then the state must not decide whether it has any work, because an
 *   attempt without work would pass an earlier one that waits
 */
export function rangeWork(index: KeyIndex, txn: TxnOperation, isRepeatable: boolean): number {
  let [work, keys, ranges, bytes] = [0, 0, 0, 0];
  for (const part of partsOf(txn)) {
    if (isRange(part)) {
      work += ranges === 0 ? 1 : workOfFurtherRange;
      const range = keyRange(part);
      if (isCount(part)) work += index.countUpTo(range, maxCounted) / countedPerKey;
      else work += index.countUpTo(range, maxCounted) + index.countRecent(range) / countedPerKey;
      ranges += 1;
    } else keys += 1;
    if (keepsValue(part)) work += Math.max(minWorkOfValue, valueBytesOf(index, part.key) / valueBytesPerKey);
    if ("revision" in part && part.revision > 0) work += isRange(part) ? maxCounted : minWorkOfPast;
    if (work >= maxCounted) break;
    if (!needsValues(part)) continue;
    bytes += readBytesOf(index, part);
    if (isRepeatable) work = Math.max(work, 1);
  }
  if (bytes >= readValues.minBytes) work += bytes / readValues.bytesPerKey;
  return keys > fewKeys ? work + keys * scannedPerWrite : work;
}

/** Locks with no more waiters than this wait for no other work. */
const fewWaiters = 256;

/** The same for a command that looks at all keys of a queue. */
export function queueWork(index: KeyIndex, queue: KeySpan): number {
  const keys = index.countUpTo(keyRange(queue), maxCounted);
  return keys > fewWaiters ? keys : 0;
}

/** About how many bytes of stored values an operation returns, or a compare reads. */
function readBytesOf(index: KeyIndex, part: Part): number {
  if (!isRange(part)) return valueBytesOf(index, part.key);
  const bytes = index.valueBytesUpTo(keyRange(part), readValues.rows);
  const isLimited = "limit" in part && part.limit > 0 && part.sortTarget !== "value";
  return isLimited ? Math.min(bytes, part.limit * maxStoredValueBytes) : bytes;
}

function needsValues(part: Part): boolean {
  if ("target" in part) return part.target === "value";
  if (part.kind === "range") return !part.countOnly && (!part.keysOnly || part.sortTarget === "value");
  return part.kind !== "increment" && part.previous === "values";
}

/** Whether a transaction can begin pending deletions, or has to pass over them many times. */
export function meetsDeletions(txn: TxnOperation): boolean {
  const ranges = [...partsOf(txn)].filter(isRange);
  return ranges.length > fewKeys || ranges.some(isDeletion);
}

type Part = Compare | Step;

/** The compares and operations of all branches. */
export function* partsOf({ compares, success, failure }: TxnOperation): Generator<Part, void> {
  yield* compares;
  for (const operation of [...success, ...failure]) {
    if (operation.kind === "txn") yield* partsOf(operation);
    else yield operation;
  }
}

function isRange(part: Part): part is Part & { readonly rangeEnd: Uint8Array } {
  return "rangeEnd" in part && part.rangeEnd !== null;
}

function isPut(part: Part): boolean {
  return "kind" in part && (part.kind === "put" || part.kind === "increment");
}

function isDeletion(part: Part): boolean {
  return "kind" in part && part.kind === "delete";
}

function isCount(part: Part): boolean {
  return "countOnly" in part && part.countOnly;
}

function keepsValue(part: Part): boolean {
  return "ignoreValue" in part && part.ignoreValue;
}

function readsValues(part: Part): boolean {
  return keepsValue(part) || ("target" in part && part.target === "value");
}

function valueBytesOf(index: KeyIndex, key: Uint8Array): number {
  return index.get(latin1FromBytes(key))?.valueBytes ?? 0;
}
