/**
 * Writes puts and deletes to the history, the index, the leases and the counters.
 *
 * A command is planned and checked first, so nothing here refuses a write. A deletion of more keys than one command may
 * write goes to `LargeDeletions` instead.
 */

import { utf8Bytes } from "../../../support/bytes/records.ts";
import { maxKeyBytes } from "../../model/limits.ts";
import { type LeaseId, noLease } from "../../model/model.ts";
import { supports } from "../../model/rules.ts";
import type { DeletionTarget, PendingDeletion, PendingDeletions, UnwrittenRow } from "./pending-deletions.ts";
import { detailBytesOf } from "../sizes.ts";
import { type History, rowFrameBytes } from "./history.ts";
import type { IndexLimits, KeyIndex } from "./key-index.ts";
import { type Content, exists, jumpTarget, type KeyState, noContent } from "./key-state.ts";
import { bytesFromLatin1, type KeyText } from "../../model/key-text.ts";
import type { Leases } from "../lease/leases.ts";
import type { PastLeases } from "../lease/past-leases.ts";
import type { Meta } from "../schema.ts";
import type { Usages } from "../space/usage.ts";

export interface PutLease {
  readonly id: LeaseId;
  /** Above 0 if the put creates a lease for this key alone. */
  readonly ttlMs: number;
}

export interface Put {
  readonly key: KeyText;
  readonly content: Content;
  readonly lease: PutLease;
  /** The newest state of the key, which may be deleted. */
  readonly before: KeyState | undefined;
}

export class StoreWriter {
  /** Returns the dead row that a new one of this size overwrites. Null if the rules of the present command only insert. */
  takeDeadRow: ((bytes: number) => number | undefined) | null = null;
  private readonly meta: Meta;
  private readonly history: History;
  private readonly index: KeyIndex;
  private readonly leases: Leases;
  private readonly pastLeases: PastLeases;
  private readonly largeDeletions: LargeDeletions;
  private readonly usages: Usages;
  private readonly eraRows: number;

  constructor(
    meta: Meta,
    history: History,
    index: KeyIndex,
    leases: Leases,
    pastLeases: PastLeases,
    largeDeletions: LargeDeletions,
    usages: Usages,
    eraRows: number,
  ) {
    this.meta = meta;
    this.history = history;
    this.index = index;
    this.leases = leases;
    this.pastLeases = pastLeases;
    this.largeDeletions = largeDeletions;
    this.usages = usages;
    this.eraRows = eraRows;
  }

  put({ key, content, lease, before: planned }: Put, at: WriteContext): void {
    const before = planned?.unwritten === undefined ? planned : this.largeDeletions.settle(key);
    if (exists(before)) this.pastLeases.keep(before);
    this.moveLease(exists(before) ? before.lease : noLease, key, lease, at.timeMs);
    if (!exists(before)) this.meta.keys += 1;
    this.usages.change(key, before, content);
    this.append(key, { ...revisionsAfterPut(before, at.revision), lease: lease.id }, content, before, at);
  }

  /** Deletes an existing key, given its state. */
  delete(before: KeyState, at: WriteContext): void {
    this.pastLeases.keep(before);
    this.leases.detach(before.lease, before.key);
    this.meta.keys -= 1;
    this.usages.change(before.key, before, undefined);
    this.append(before.key, { createRevision: 0, version: 0, lease: noLease }, noContent, before, at);
  }

  private append(
    key: KeyText,
    row: { readonly createRevision: number; readonly version: number; readonly lease: LeaseId },
    content: Content,
    before: KeyState | undefined,
    { revision, timeMs }: WriteContext,
  ): void {
    const keyBytes = bytesFromLatin1(key);
    const { createRevision, version, lease } = row;
    const { value, contentType, metadata } = content;
    const bytes = rowFrameBytes + keyBytes.length + value.length + contentType.length + utf8Bytes(metadata);
    // This may merge the index, which must not count the new position yet.
    const dead = this.takeDeadRow?.(bytes);
    this.meta.lastPosition += 1;
    const position = this.meta.lastPosition;
    const jump = jumpTarget(position, before, this.eraRows);
    const facts = { position, revision, timeMs, previous: before?.position ?? 0, jump, createRevision, version };
    const leaseText = this.pastLeases.textOf(lease, timeMs);
    this.history.append({ ...facts, lease: leaseText, key: keyBytes, contentType, metadata, value }, dead);
    this.meta.sizeBytes += bytes;
    const sizes = { valueBytes: value.length, detailBytes: detailBytesOf(content) };
    this.index.set({ key, position, jump, createRevision, modRevision: revision, version, lease, ...sizes }, before);
  }

  private moveLease(old: LeaseId, key: KeyText, { id, ttlMs }: PutLease, nowMs: number): void {
    if (old === id) return;
    this.leases.detach(old, key);
    if (ttlMs > 0) this.leases.add({ id, ttlMs, expiresAtMs: nowMs + ttlMs, ownKey: key });
    else if (id !== noLease) this.leases.attach(id, key);
  }
}

/** The creation revision and the version of a key after a put. */
export function revisionsAfterPut(
  before: KeyState | undefined,
  revision: number,
): { readonly createRevision: number; readonly version: number } {
  return exists(before)
    ? { createRevision: before.createRevision, version: before.version + 1 }
    : { createRevision: revision, version: 1 };
}

/** The revision of a write, and the time of its log entry. */
export interface WriteContext {
  readonly revision: number;
  readonly timeMs: number;
}

/** How much one command deletes at once. */
export interface DeletionLimits {
  readonly rows: number;
  readonly keyBytes: number;
}

/** The most bytes of keys whose rows one command writes. A small store needs space for them. It exceeds the longest key. */
export const maxDeletedKeyBytes = 32 * 1024;
/** Before `exactRules`, only steps had a limit. */
const formerStepBytes = 128 * 1024;

/** To finish a deletion takes about as long as to write so many rows. */
const rowsPerDeletion = 8;
/** To write a row takes about as long as to pass over so many keys. */
const passedPerRow = 32;

/** While so many deletions are pending, the leader proposes no command that can begin more, and no large lease expires. */
export const maxPendingDeletions = 64;
/**
 * The leader can't know how many keys a lease will have after the commands that are on their way. So while this many deletions
 * are pending, the store refuses to revoke a large lease. A node reads all of them when it starts.
 */
export const maxDeletionsAtRevocation = 8 * maxPendingDeletions;

export function deletionLimits(deletedRows: number, rules: number | undefined): DeletionLimits {
  return {
    rows: supports(rules, "boundedWrites") ? deletedRows : Number.POSITIVE_INFINITY,
    keyBytes: supports(rules, "deletionSteps") ? maxDeletedKeyBytes : Number.POSITIVE_INFINITY,
  };
}

/**
 * A large deletion takes effect at once: it reserves a position for the row of each key. From then on the index shows
 * the keys as deleted, and the history shows the rows. Later commands write them, block by block. A key that is put
 * again gets its row first. So in the end the history is the same as if all rows had been written at once.
 */
export class LargeDeletions {
  private readonly meta: Meta;
  private readonly history: History;
  private readonly index: KeyIndex;
  private readonly leases: Leases;
  private readonly pastLeases: PastLeases;
  private readonly pending: PendingDeletions;
  private readonly usages: Usages;
  private readonly eraRows: number;
  private readonly stepRows: number;

  constructor(
    meta: Meta,
    history: History,
    index: KeyIndex,
    leases: Leases,
    pastLeases: PastLeases,
    pending: PendingDeletions,
    usages: Usages,
    { eraRows, deletedRows }: IndexLimits,
  ) {
    this.meta = meta;
    this.history = history;
    this.index = index;
    this.leases = leases;
    this.pastLeases = pastLeases;
    this.pending = pending;
    this.usages = usages;
    this.eraRows = eraRows;
    this.stepRows = deletedRows;
  }

  /**
   * Deletes the existing keys of a target.
   *
   * @param count the number of these keys
   */
  begin(target: DeletionTarget, count: number, { revision, timeMs }: WriteContext): void {
    const { meta, index } = this;
    this.usages.deleteMany(target, count);
    const firstPosition = meta.lastPosition + 1;
    meta.lastPosition += count;
    meta.keys -= count;
    // Steps write to the table of keys directly, so none of the keys may be in memory.
    index.mergeAll();
    this.pending.add({ ...target, revision, timeMs, firstPosition, lastPosition: meta.lastPosition });
  }

  /** Writes the row of a key if a pending deletion has deleted the key. Returns the key's newest state. */
  settle(key: KeyText): KeyState | undefined {
    const before = this.index.newest(key)?.unwritten;
    const deletion = before && this.pending.find(before);
    if (before !== undefined && deletion !== undefined) {
      this.write(deletion, [{ position: this.pending.positionOf(deletion, before), before }]);
    }
    return this.index.newest(key);
  }

  /**
   * Writes the next rows, fewer if their keys are long. Returns their number. To find its rows, a deletion may pass over all
   * keys of its range or lease, so only the first one of a step may have many of those.
   */
  step(rules: number | undefined): number {
    if (!supports(rules, "deletionSteps")) {
      return this.stepFirst({ rows: this.stepRows, keyBytes: formerStepBytes }).rows;
    }
    let [rows, keyBytes, passable] = [0, 0, this.stepRows * passedPerRow];
    for (let work = 0; work < this.stepRows && keyBytes <= maxDeletedKeyBytes - maxKeyBytes && !this.pending.isEmpty;) {
      if (work > 0) passable -= this.countPassed(passable);
      if (passable <= 0) break;
      const written = this.stepFirst({ rows: this.stepRows - work, keyBytes: maxDeletedKeyBytes - keyBytes });
      rows += written.rows;
      keyBytes += written.keyBytes;
      work += written.rows + rowsPerDeletion;
    }
    return rows;
  }

  /** How many keys the first deletion may pass over, counted up to `most`. */
  private countPassed(most: number): number {
    const { first } = this.pending;
    if (first === undefined) return 0;
    return first.lease === null ? this.index.countKnown(first.range, most) : this.leases.countKnown(first.lease, most);
  }

  /** Writes rows of the first deletion. */
  private stepFirst(most: DeletionLimits): DeletionLimits {
    const { first } = this.pending;
    if (first === undefined) return { rows: 0, keyBytes: 0 };
    const rows = this.pending.nextRows(most.rows);
    let bytes = 0;
    const end = rows.findIndex(({ before }) => (bytes += before.key.length) > most.keyBytes);
    const written = end < 0 ? rows : rows.slice(0, end);
    this.write(first, written);
    const last = written.at(-1);
    if (last === undefined || last.position === first.lastPosition) this.pending.removeFirst();
    else this.pending.advance(last);
    if (this.pending.isEmpty) this.pastLeases.releaseEnded();
    return { rows: written.length, keyBytes: written.reduce((sum, { before }) => sum + before.key.length, 0) };
  }

  private write({ revision, timeMs }: PendingDeletion, rows: readonly UnwrittenRow[]): void {
    const deleted = { createRevision: 0, version: 0, lease: noLease, ...noContent };
    this.pastLeases.keepUnwritten(rows.map(({ before }) => before));
    for (const { position, before } of rows) {
      const key = bytesFromLatin1(before.key);
      const jump = jumpTarget(position, before, this.eraRows);
      this.leases.release(before.lease, before.key);
      this.history.append({ ...deleted, position, revision, timeMs, previous: before.position, jump, key });
      this.meta.sizeBytes += rowFrameBytes + key.length;
    }
    this.index.include(rows.map(({ position }) => position));
  }
}
