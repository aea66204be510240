/**
 * Executes commands, and completes their results.
 *
 * A command's effect must be the same on every node, so it depends only on the stored state, and on the time and the
 * rules that the entry names. A transaction is first planned without writing, which also lets the leader predict its
 * result before it applies it.
 *
 * A result can have very many items. The command then only finds their rows, and `LateResults` reads them in steps
 * afterwards, on the node whose caller waits.
 */

import type { LateSteps } from "../../node/state-machine.ts";
import { maxLeases, waiterMarginMs } from "../model/limits.ts";
import {
  type CommandBody,
  type CommandResult,
  type Compare,
  type KeyBounds,
  type LeaseId,
  type LimitCommand,
  noLease,
  type Operation,
  type Origin,
  type StoreRefusal,
  type TxnOperation,
  type WaiterCommand,
  type WithoutRevision,
} from "../model/model.ts";
import { encodeResult } from "../model/result-codec.ts";
import { supports } from "../model/rules.ts";
import { sessionId } from "../model/session-id.ts";
import { noAuthor } from "./mvcc/authors.ts";
import type { HistoryCompaction } from "./mvcc/compaction.ts";
import type { CommandContext, Deduplicator } from "./idempotency/deduplicator.ts";
import { latin1FromBytes, wholeKeyRange } from "../model/key-text.ts";
import type { Lease } from "./lease/lease.ts";
import { minTtlMs } from "./lease/leases.ts";
import { refuseAnother, refuseQuota } from "./space/quota.ts";
import { planLimit } from "./rate-limits.ts";
import type { Meta } from "./schema.ts";
import type { Sessions } from "./idempotency/sessions.ts";
import { defaultStepWork, Pace, type Steps } from "./steps.ts";
import type { StoreParts } from "./store-parts.ts";
import { performTxn, planTxn, type TxnPlan } from "./txn/txn.ts";
import type { UnreadItems } from "./read/unread-items.ts";
import { findWaiter } from "./lease/waiters.ts";
import {
  deletionLimits,
  maxDeletedKeyBytes,
  maxDeletionsAtRevocation,
  maxPendingDeletions,
  type WriteContext,
} from "./mvcc/writer.ts";

interface CommandEffect {
  readonly result: WithoutRevision<CommandResult>;
  readonly hasEffect: boolean;
  /** Items that are missing from the result until they are read (`TxnPlan`). */
  readonly unread?: readonly UnreadItems[];
}

export interface PlannedResult {
  readonly result: WithoutRevision<CommandResult>;
  /** Null for a refused transaction. */
  readonly plan: TxnPlan | null;
}

/** Transactions with more operations than this are not predicted. */
const maxPredictedOperations = 16;
/** The most leases that end in one timer command. */
const maxExpiredLeases = 256;

interface ExpiryLimits {
  /** Once the command has deleted this many keys, it ends no further lease. */
  readonly maxKeys: number;
  /** The number of key bytes that count as one further key towards `maxKeys`, because they take as long to delete. */
  readonly bytesPerKey: number;
  /** Once the ended sessions had this many bytes of stored results, the command ends no further session. */
  readonly maxBytes: number;
}

const expiryLimits: ExpiryLimits = { maxKeys: 512, bytesPerKey: 256, maxBytes: 8 * 1024 * 1024 };
/** The limits for log entries with rules before `boundedRules`, which must keep their effect. */
const formerExpiryLimits: ExpiryLimits = {
  maxKeys: 4096,
  bytesPerKey: Number.POSITIVE_INFINITY,
  maxBytes: Number.POSITIVE_INFINITY,
};

export class Commands {
  private readonly parts: StoreParts;
  private readonly sessions: Sessions;
  private readonly compaction: HistoryCompaction;
  private readonly deduplicator: Deduplicator;

  constructor(parts: StoreParts, sessions: Sessions, compaction: HistoryCompaction, deduplicator: Deduplicator) {
    this.parts = parts;
    this.sessions = sessions;
    this.compaction = compaction;
    this.deduplicator = deduplicator;
  }

  /** Executes a command completely, or refuses it. The caller reads the items that are missing from the result. */
  execute(
    body: CommandBody,
    at: CommandContext,
    maxAnswerBytes: number,
  ): { readonly result: CommandResult; readonly hasEffect: boolean; readonly unread: readonly UnreadItems[] } {
    const { meta, authors, leases, pastLeases } = this.parts;
    leases.isSharing = supports(at.rules, "leaseRuns");
    pastLeases.isKeeping = supports(at.rules, "pastLeases");
    const next = meta.lastPosition + 1;
    const perform = (): CommandEffect => this.perform(body, at, maxAnswerBytes);
    const { result, hasEffect, unread = [] } = this.compaction.during(supports(at.rules, "overwrites"), perform);
    // If the command has taken positions in the history, its author is recorded for them. That includes positions that
    // a large deletion has reserved.
    if (meta.lastPosition >= next) authors.record(at.origin?.author ?? noAuthor, next);
    return { result: { ...result, revision: this.parts.meta.revision }, hasEffect, unread };
  }

  /**
   * The result that `execute` would return. Null for commands that need a write to know it, or that are too expensive
   * to evaluate twice.
   */
  predict(body: CommandBody, at: CommandContext, maxAnswerBytes: number): CommandResult | null {
    if (body.kind === "limit") {
      const { count, step } = planLimit(this.parts, body, at.timeMs);
      const written = this.predict(step, at, maxAnswerBytes);
      return written?.status === "txn" ? { status: "limit", revision: written.revision, ...count } : written;
    }
    if (body.kind !== "txn" || !isSmall(body)) return null;
    const { result, plan } = this.plan(body, at, maxAnswerBytes);
    const { revision } = this.parts.meta;
    return { ...result, revision: isWriting(plan) ? revision + 1 : revision };
  }

  private perform(body: CommandBody, at: CommandContext, maxAnswerBytes: number): CommandEffect {
    switch (body.kind) {
      case "txn":
        return this.txn(body, at, maxAnswerBytes);
      case "compact": {
        const refusal = this.compaction.compact(body.revision, isBounded(at), supports(at.rules, "overwrites"));
        return refusal === null ? { result: { status: "compacted" }, hasEffect: true } : refused(refusal);
      }
      case "leaseGrant":
        return this.grant(body.id, body.ttlMs, at);
      case "leaseRevoke":
        return this.revoke(body, at);
      case "leaseKeepAlive":
        return this.keepAlive(body.ids, at);
      case "waiter":
        return this.waiter(body, at, maxAnswerBytes);
      case "limit":
        return this.limit(body, at, maxAnswerBytes);
      case "timer":
        return this.timer(body.graceMs ?? 0, at);
      case "sessionOpen":
        return this.openSession(body.ttlMs, at);
      case "trimIdempotency":
        this.deduplicator.trim(at.timeMs);
        return { result: { status: "timer" }, hasEffect: true };
      case "expireIdempotency":
        this.deduplicator.expire(at.timeMs, body.beforeMs);
        return { result: { status: "timer" }, hasEffect: true };
      case "trimSessions":
        this.sessions.trim(body.ids, body.upTo);
        return { result: { status: "timer" }, hasEffect: true };
      case "raise":
        return { result: { status: "timer" }, hasEffect: this.compaction.raise(body.revision) };
      case "stopConversion":
        this.parts.index.tables.stopConversion();
        return { result: { status: "timer" }, hasEffect: true };
      case "reclaim":
        this.compaction.reclaim();
        return { result: { status: "timer" }, hasEffect: true };
    }
  }

  private txn(txn: TxnOperation, at: CommandContext, maxAnswerBytes: number): CommandEffect {
    const { meta } = this.parts;
    const { timeMs } = at;
    const { result, plan } = this.plan(txn, at, maxAnswerBytes);
    if (plan === null) return { result, hasEffect: false };
    const { unread } = plan;
    if (!isWriting(plan)) return { result, hasEffect: false, unread };
    const moment = { revision: meta.revision + 1, timeMs };
    meta.revision = moment.revision;
    performTxn(this.parts, plan, moment, deletionLimits(this.parts.deletedRows, at.rules));
    return { result, hasEffect: true, unread };
  }

  /** The result of a transaction, and its writes at the next revision. */
  plan(txn: TxnOperation, { timeMs, rules, origin }: CommandContext, maxAnswerBytes: number): PlannedResult {
    const moment = { revision: this.parts.meta.revision + 1, timeMs };
    const plan = planTxn(this.parts, txn, moment, maxAnswerBytes, { rules, origin });
    if ("reason" in plan) return { result: { status: "refused", refusal: plan }, plan: null };
    const quota = origin?.quota ?? null;
    const refusal = quota === null ? null : refuseQuota(this.parts.usages, plan.effects, quota);
    if (refusal !== null) return { result: { status: "refused", refusal }, plan: null };
    return { result: { status: "txn", txn: plan.result }, plan };
  }

  private grant(chosen: LeaseId, wantedTtlMs: number, at: CommandContext): CommandEffect {
    const { meta, leases } = this.parts;
    const { timeMs } = at;
    const owner = ownerOf(at);
    if (chosen !== noLease && leases.find(chosen) !== undefined) return refused({ reason: "lease_exists" });
    if (meta.leases >= maxLeases) return refused({ reason: "too_many_leases" });
    const refusal = owner?.quota ? refuseAnother("leases", leases.countOwnedBy(owner.author), owner.quota) : null;
    if (refusal !== null) return refused(refusal);
    const ttlMs = Math.max(wantedTtlMs, minTtlMs);
    const { id, sequence } =
      chosen === noLease ? leases.nextFreeId(meta.leaseSequence) : { id: chosen, sequence: meta.leaseSequence };
    meta.leaseSequence = sequence;
    const granted = { owner: owner?.author ?? noAuthor, revision: meta.revision };
    const lease = { id, ttlMs, expiresAtMs: timeMs + ttlMs, ownKey: null };
    leases.add(lease, supports(at.rules, "owners") ? granted : undefined);
    return { result: { status: "lease", id, ttlMs }, hasEffect: true };
  }

  private revoke({ id, spared, holder }: CommandBody & { kind: "leaseRevoke" }, at: CommandContext): CommandEffect {
    const lease = this.parts.leases.find(id);
    if (lease === undefined) return refused({ reason: "lease_not_found" });
    if (spared !== undefined && this.isOfOthers(lease, spared, at)) return refused({ reason: "lease_of_others" });
    const isBacklogFull = supports(at.rules, "deletionSteps") && this.parts.pending.count >= maxDeletionsAtRevocation;
    if (isBacklogFull && this.keyBytesOf(lease) > maxDeletedKeyBytes) return refused({ reason: "too_many_keys" });
    const check = holder && {
      wasHeld: this.parts.index.get(latin1FromBytes(holder.key))?.createRevision === holder.createRevision,
    };
    this.end(lease, at);
    return { result: { status: "revoked", ...check }, hasEffect: true };
  }

  private isOfOthers(lease: Lease, spared: readonly KeyBounds[], { origin }: CommandContext): boolean {
    const { leases } = this.parts;
    const owner = leases.ownerOf(lease.id);
    const isForeign = owner !== noAuthor && owner !== origin?.author;
    return leases.hasKeyInAny(lease, spared) || (isForeign && !leases.hasKeyIn(lease, wholeKeyRange));
  }

  private keepAlive(ids: readonly LeaseId[], { timeMs }: CommandContext, marginMs?: number): CommandEffect {
    const ttlsMs = ids.map((id) => {
      const lease = this.parts.leases.find(id);
      if (lease === undefined) return null;
      this.parts.pastRenewals.keep(lease, timeMs);
      this.parts.leases.renew(lease, timeMs, marginMs);
      return lease.ttlMs;
    });
    return { result: { status: "keptAlive", ttlsMs }, hasEffect: ttlsMs.some((ttlMs) => ttlMs !== null) };
  }

  private waiter(command: WaiterCommand, at: CommandContext, maxAnswerBytes: number): CommandEffect {
    const found = findWaiter(this.parts, command);
    if (found === null) return refused({ reason: "key_not_found" });
    const { step, ...waiter } = found;
    if (step === null) return { result: { status: "waiter", ...waiter }, hasEffect: false };
    const { action } = command;
    const effect =
      action === "addMargin" || action === "dropMargin"
        ? this.keepAlive([waiter.lease], at, action === "addMargin" ? waiterMarginMs(waiter.ttlMs) : 0)
        : this.perform(step, at, maxAnswerBytes);
    return effect.hasEffect ? { result: { status: "waiter", ...waiter }, hasEffect: true } : effect;
  }

  private limit(command: LimitCommand, at: CommandContext, maxAnswerBytes: number): CommandEffect {
    const { count, step } = planLimit(this.parts, command, at.timeMs);
    // Storing the lease of the replaced row (`PastLeases`) would make each call write half as many rows again. For the
    // command's own key, `leaseSteps` derives that lease instead. So it is stored only if other keys are deleted too.
    this.parts.pastLeases.isKeeping = step.success.length > 1;
    const { result, hasEffect } = this.txn(step, at, maxAnswerBytes);
    return { result: result.status === "txn" ? { status: "limit", ...count } : result, hasEffect };
  }

  /**
   * Expires leases and sessions, and continues large deletions, the compaction and the conversion, within limits that keep the turn
   * short. The next timer command does the rest.
   */
  private timer(graceMs: number, at: CommandContext): CommandEffect {
    const { timeMs } = at;
    const { maxKeys, bytesPerKey, maxBytes } = isBounded(at) ? expiryLimits : formerExpiryLimits;
    let ended = 0;
    const expired = this.parts.leases.expired(timeMs - graceMs, maxExpiredLeases);
    const isExact = supports(at.rules, "deletionSteps");
    let keyBytes = 0;
    for (const lease of expired) {
      if (ended >= maxKeys || keyBytes >= maxDeletedKeyBytes) break;
      if (isExact) {
        const bytes = this.keyBytesOf(lease);
        if (bytes > maxDeletedKeyBytes && this.parts.pending.count >= maxPendingDeletions) continue;
        keyBytes += bytes;
      }
      ended += this.end(lease, at) + (lease.ownKey?.length ?? 0) / bytesPerKey;
    }
    const hasExpired = this.sessions.expire(timeMs, maxBytes);
    const hasDeleted = ended < maxKeys && keyBytes < maxDeletedKeyBytes && this.parts.largeDeletions.step(at.rules) > 0;
    // A command that ends leases leaves a small compaction to the rows of their keys.
    const isLeft = supports(at.rules, "overwrites") && expired.length > 0 && this.compaction.isSmall;
    const hasCompacted = !hasDeleted && !isLeft && this.compaction.step(isBounded(at));
    const { index, deletedRows } = this.parts;
    const hasWritten = expired.length > 0 || hasExpired || hasDeleted || hasCompacted;
    const converts = !hasWritten && index.tables.isConverting;
    if (converts) index.convert({ rows: deletedRows, keyBytes: maxDeletedKeyBytes });
    return { result: { status: "timer" }, hasEffect: hasWritten || converts };
  }

  private openSession(ttlMs: number, at: CommandContext): CommandEffect {
    const { index, timeMs, origin } = at;
    const owner = ownerOf(at);
    const refusal = owner?.quota
      ? refuseAnother("sessions", this.sessions.list(owner.author, timeMs).length, owner.quota)
      : null;
    if (refusal !== null) return refused(refusal);
    const id = sessionId(index, timeMs, origin?.author ?? noAuthor);
    if (!this.sessions.open(id, ttlMs, timeMs)) return refused({ reason: "too_many_sessions" });
    return { result: { status: "session", id }, hasEffect: true };
  }

  /** Ends a lease and deletes its keys, at one revision. Returns the number of rows. */
  private end(lease: Lease, at: CommandContext): number {
    const { meta, leases } = this.parts;
    const moment = { revision: meta.revision + 1, timeMs: at.timeMs };
    const isLarge = supports(at.rules, "deletionSteps")
      ? this.keyBytesOf(lease) > maxDeletedKeyBytes
      : isBounded(at) && this.hasManyKeys(lease);
    const rows = isLarge ? this.deleteMany(lease, moment) : this.deleteFew(lease, moment);
    if (rows > 0) meta.revision = moment.revision;
    const mayHaveUnwritten = lease.ownKey === null || rows === 0;
    if (mayHaveUnwritten && !this.parts.pending.isEmpty) this.parts.pastLeases.keepEnded(lease);
    // The lease of a single key was removed with its key, unless a pending deletion had deleted the key.
    if (lease.ownKey === null || rows === 0) leases.remove(lease);
    return rows;
  }

  private hasManyKeys(lease: Lease): boolean {
    const { leases, deletedRows } = this.parts;
    return leases.countUpTo(lease, deletedRows + 1) > deletedRows;
  }

  /** The size of the keys of a lease. Infinite if they are more than one command deletes. */
  private keyBytesOf(lease: Lease): number {
    if (lease.ownKey !== null) return lease.ownKey.length;
    return this.hasManyKeys(lease) ? Number.POSITIVE_INFINITY : this.parts.leases.keyBytesOf(lease.id);
  }

  private deleteFew(lease: Lease, at: WriteContext): number {
    const { index, leases, writer } = this.parts;
    let count = 0;
    for (const key of leases.keysOf(lease)) {
      const state = index.get(key);
      if (state === undefined) throw new Error("a lease has a key that does not exist");
      writer.delete(state, at);
      count += 1;
    }
    return count;
  }

  private deleteMany({ id }: Lease, at: WriteContext): number {
    const { index, largeDeletions } = this.parts;
    const count = index.countOfLease(id);
    if (count > 0) largeDeletions.begin({ range: wholeKeyRange, lease: id }, count, at);
    return Math.min(count, this.parts.deletedRows);
  }
}

/** Undefined by rules that know no owners. */
function ownerOf({ origin, rules }: CommandContext): Origin | undefined {
  return supports(rules, "owners") ? origin : undefined;
}

function isWriting(plan: TxnPlan | null): plan is TxnPlan {
  return plan !== null && plan.effects.length > 0;
}

/** True if the rules limit how many rows the command writes. */
function isBounded({ rules }: CommandContext): boolean {
  return supports(rules, "boundedWrites");
}

/** True for a transaction of a few operations, each on a single key. */
function isSmall({ compares, success, failure }: TxnOperation): boolean {
  const operations = [...success, ...failure];
  // A line of a batch wraps its transaction in another one.
  if (compares.length === 0 && operations.length === 1 && operations[0]?.kind === "txn") return isSmall(operations[0]);
  if (compares.length + operations.length > maxPredictedOperations) return false;
  const isOfKey = (part: Operation | Compare): boolean => !("rangeEnd" in part) || part.rangeEnd === null;
  return compares.every(isOfKey) && operations.every((operation) => operation.kind !== "txn" && isOfKey(operation));
}

function refused(refusal: StoreRefusal): CommandEffect {
  return { result: { status: "refused", refusal }, hasEffect: false };
}

interface LateResult {
  readonly result: CommandResult;
  readonly unread: readonly UnreadItems[];
}

/** The memory for an item that is not read yet, beside its content. */
const bytesPerRow = 80;

export class LateResults {
  private readonly meta: Meta;
  private readonly stepWork: number;
  /** Those that are not complete. */
  private readonly open = new Set<LateResult>();

  constructor(meta: Meta, stepWork = defaultStepWork) {
    this.meta = meta;
    this.stepWork = stepWork;
  }

  /** True if reading the items takes longer than a short step. */
  areMany(unread: readonly UnreadItems[]): boolean {
    const pace = new Pace(this.stepWork);
    for (const items of unread) pace.spend(items.work);
    return pace.endsStep();
  }

  /** Returns the steps that complete a result, which must all be taken. */
  complete(result: CommandResult, unread: readonly UnreadItems[]): LateSteps {
    const late = { result, unread };
    this.open.add(late);
    // A compaction can make all results read their items at once.
    const heldBytes = unread.reduce((sum, { size, bytes }) => sum + size * bytesPerRow + bytes, 0);
    return Object.assign(this.steps(late), { heldBytes });
  }

  /** Called before a compaction deletes rows. Completes the open results whose rows it may delete. */
  hold(): void {
    for (const { result, unread } of this.open) {
      if (result.revision < this.meta.compactRevision) readAll(unread);
    }
  }

  private *steps(late: LateResult): Steps<Uint8Array> {
    const pace = new Pace(this.stepWork);
    for (const items of late.unread) {
      while (!items.isRead) {
        if (pace.endsStep()) yield;
        pace.spend(items.readNext());
      }
    }
    this.open.delete(late);
    yield;
    return encodeResult(late.result);
  }
}

export function readAll(unread: readonly UnreadItems[]): void {
  for (const items of unread) while (!items.isRead) items.readNext();
}
