/** The key-value store as a replicated state machine. */

import { writesNextFormats } from "../../support/bytes/next-formats.ts";
import type { LeaderView } from "../../node/contract/capacity.ts";
import type { ExpiryWindow } from "../../node/contract/remains.ts";
import type { Sink, Subscription } from "../../node/contract/streams.ts";
import type { DigestPart } from "../../support/sql/digest-tables.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { HostedMachine } from "../../node/contract/internal.ts";
import type { CommittedCommand, FinishLater, LateSteps } from "../../node/state-machine.ts";
import { rulesAllow } from "../model/capabilities.ts";
import { decodeQuery, encodeAnswer } from "../model/query-codec.ts";
import { decodeCommand, encodeCommand, isEncodedLine } from "../model/command-codec.ts";
import { latin1FromBytes } from "../model/key-text.ts";
import * as limits from "../model/limits.ts";
import type { Command, CommandBody, CommandResult, LeaseId, StoreRefusal } from "../model/model.ts";
import { namedKeys } from "../model/operations.ts";
import { type RestoreMarks, recordsIn } from "../model/restore-records.ts";
import { encodeResult } from "../model/result-codec.ts";
import { newestRules, since, supports, writtenRules } from "../model/rules.ts";
import type { Retention } from "../model/retention.ts";
import { AutoCompaction, HistoryCompaction } from "./mvcc/compaction.ts";
import { Commands, LateResults, readAll } from "./commands.ts";
import { digestStore } from "./digest.ts";
import { drawLeaseSequence, minTtlMs } from "./lease/leases.ts";
import { needsRenewalBy } from "./lease/renewals.ts";
import { maxPendingDeletions } from "./mvcc/writer.ts";
import { isUrgentCommand, isUrgentQuery } from "../model/urgent.ts";
import { Growth, rememberedBytes } from "./space/growth.ts";
import { defaultIndexLimits, type IndexLimits } from "./mvcc/key-index.ts";
import { Queries } from "./queries.ts";
import { isUpkeep, Remains } from "./remains.ts";
import { finish } from "./steps.ts";
import { Deduplicator } from "./idempotency/deduplicator.ts";
import { equalMeta, type Meta, skipNumbers, storeTables, writeMeta } from "./schema.ts";
import { Sessions } from "./idempotency/sessions.ts";
import { isUndone } from "./idempotency/undone-writes.ts";
import { SpareData } from "./space/eviction.ts";
import { fewKeys, meetsDeletions, partsOf, queueWork, rangeWork, scannedPerWrite } from "./txn/txn-work.ts";
import { openParts, type StoreParts } from "./store-parts.ts";
import { plainPutOf, SurePuts } from "./sure-puts.ts";
import { WatchHub } from "./watch/watch-hub.ts";
import { defaultWatchLimits, type WatchLimits } from "./watch/watch-limits.ts";

/**
 * Most options affect the replicated state, so every node of a group needs the same values. The exceptions are the
 * options of the retention, `marks`, `graceMs`, `watch` and `stepWork`.
 */
export interface StoreOptions {
  readonly index?: IndexLimits;
  readonly maxAnswerBytes?: number;
  readonly maxReadKeys?: number;
  readonly idempotencyKeys?: number;
  readonly rememberedBytes?: number;
  readonly sessions?: number;
  readonly sessionCommands?: number;
  readonly sessionBytes?: number;
  /** The policy by which the leader compacts the history. Default: it never does. */
  readonly retention?: Retention;
  /** Returns the current retention. Use it instead of `retention` if the policy can change while the node runs. */
  readonly retentionNow?: () => Retention;
  /** The `keepDays` of the backups, in milliseconds (`timedLimitsOf`). */
  readonly keepMs?: number;
  /** Returns the revision up to which a backup has the history. The retention compacts no further. */
  readonly savedRevision?: () => number | undefined;
  /**
   * Returns the marks (named numbers) in the group's configuration, which record the restores into the group
   * (`restore-records.ts`). They change responses, but never the state.
   */
  readonly marks?: () => RestoreMarks | undefined;
  /** How long after a lease's expiry the leader ends it (`RaftOptions.clockMarginMs`). Default: 0. */
  readonly graceMs?: number;
  readonly watch?: Partial<WatchLimits>;
  /** The work of one step of a long read, as an approximate number of keys. Other events may run between two steps. */
  readonly stepWork?: number;
  /**
   * Under `liveRules`, a group draws a random start for its lease ids. False continues the earlier sequence
   * instead, for logs that name the ids in advance.
   */
  readonly drawsLeaseIds?: boolean;
  /** Asks the leader's `CapacityKeeper` whether a member is so full that the conversion to `liveRules` must stop. */
  readonly isNearlyShort?: () => boolean;
  /** The conversion waits until this is true, because it could fill a member whose size is unknown. */
  readonly knowsAllSizes?: () => boolean;
}

const noResult = new Uint8Array(0);
/** A decoded command is cached only from this size on. For a shorter one, decoding it again is faster. */
const minRememberedBytes = 1024;
/**
 * Limits the memory of the results of one turn of the node.
 *
 * Once they have `bytes` together, a result longer than `shortBytes` is kept only if a caller waits for it. So a node
 * that applies its log again needs little memory, whatever the commands return. Only the first result of a turn can be
 * long and predicted.
 *
 * The node sizes a turn by `workOf`, which sees neither remembered results nor the values that are put in the same
 * turn. So the results for waiting callers have a limit too, `heldBytes`, beyond which a caller gets no result.
 */
const turnResults = { bytes: 4 * 1024 * 1024, shortBytes: 1024, heldBytes: 24 * 1024 * 1024 } as const;
/** Replaces a result that exceeds `turnResults.heldBytes`. The caller learns that its command may have taken effect. */
const droppedResult: LateSteps = {
  next() {
    throw new Error("the results of the turn take too much memory");
  },
};
/**
 * The estimate of `workOf` for a timer command. Unless the store is tiny, such a command can write hundreds of rows,
 * and a follower that catches up applies many of them in succession.
 */
const timerWork = { rows: 128, minStoreBytes: 128 * 1024 } as const;

/**
 * The store on one node. The node creates a machine over its database when it starts, and another one when it installs
 * a snapshot. It calls `apply` with committed commands, in the order of the log and in the transaction that saves the
 * applied index. Between those calls it runs queries and publishes to watches. A leader also asks about commands that
 * are not applied yet: what they will return, how much work they are, and how much space they need.
 *
 * etcd's data model: the store has a revision, and each key has the revisions of its creation and of its last put, and
 * a version that counts its puts. A put of the same value counts, and a delete of a missing key changes nothing.
 *
 * - The same commands lead to the same keys, leases and revisions on every node. So `apply` takes the time and the
 *   rules from each command, and never from this node. Nodes merge their indexes at different times, so their rows can
 *   differ.
 * - A command that is invalid, or that needs later rules than its entry names, is refused as malformed. It must not
 *   throw, because it would then stop every node.
 * - When `apply` returns, it has written all that a new machine needs to continue from the tables.
 * - A predicted result equals the one that `apply` returns later, byte for byte, because the caller already has it. If
 *   the result is uncertain, the prediction is null.
 */
export class KeyValueMachine implements HostedMachine {
  readonly tables = storeTables;
  readonly rules: number = writesNextFormats() ? newestRules : writtenRules;
  readonly minRules: number = this.rules;
  readonly knownRules: number = newestRules;
  readonly idRules: number = since.commandIds;
  /** @internal */
  readonly remainsRules: number = since.expiringKeys;
  /**
   * How long a predicted command may stay unapplied. The only timer that such a command can set is the end of a lease,
   * which is at least `minTtlMs` away.
   */
  readonly maxHoldMs: number = minTtlMs / 2;
  private readonly sql: Sql;
  private readonly parts: StoreParts;
  private readonly maxAnswerBytes: number;
  private readonly graceMs: number;
  private readonly drawsLeaseIds: boolean;
  private readonly isNearlyShort: (() => boolean) | undefined;
  private readonly knowsAllSizes: () => boolean;
  private readonly marks: StoreOptions["marks"];
  private readonly deduplicator: Deduplicator;
  private readonly sessions: Sessions;
  private readonly compaction: HistoryCompaction;
  private readonly autoCompaction: AutoCompaction;
  private readonly remains: Remains;
  private readonly commands: Commands;
  private readonly surePuts: SurePuts;
  private readonly growth: Growth;
  private readonly spareData: SpareData;
  private readonly queries: Queries;
  private readonly lateResults: LateResults;
  private readonly watches: WatchHub;
  /** Long commands that were decoded before they are applied. */
  private readonly decoded = new WeakMap<Uint8Array, Command>();
  /** During a forced recovery, the end of the history that is known to be committed. */
  private committed: Pick<Meta, "revision" | "lastPosition"> | null = null;
  /** The time of the last timer command that this instance has applied. It affects no outcome. */
  private lastTimerMs = Number.NEGATIVE_INFINITY;

  /** Creates missing tables. Throws if another version of this code wrote them. */
  constructor(sql: Sql, options: StoreOptions = {}) {
    this.sql = sql;
    const hasSpace = (): boolean => options.isNearlyShort?.() === false;
    this.parts = openParts(sql, options.index ?? defaultIndexLimits, options.maxReadKeys, hasSpace);
    this.maxAnswerBytes = options.maxAnswerBytes ?? limits.maxAnswerBytes;
    this.graceMs = options.graceMs ?? 0;
    this.drawsLeaseIds = options.drawsLeaseIds ?? true;
    this.isNearlyShort = options.isNearlyShort;
    this.knowsAllSizes = options.knowsAllSizes ?? (() => true);
    this.marks = options.marks;
    this.sessions = new Sessions(sql, {
      sessions: options.sessions ?? limits.maxSessions,
      commands: options.sessionCommands ?? limits.maxSessionCommands,
      bytes: options.sessionBytes ?? limits.maxSessionBytes,
    });
    this.deduplicator = new Deduplicator(sql, this.parts.meta, this.sessions, {
      commands: options.idempotencyKeys ?? limits.maxIdempotencyKeys,
      bytes: options.rememberedBytes ?? limits.maxRememberedBytes,
    });
    this.lateResults = new LateResults(this.parts.meta, options.stepWork);
    this.compaction = new HistoryCompaction(this.parts, () => {
      this.watches.hold();
      this.lateResults.hold();
    });
    const retention = options.retentionNow ?? ((): Retention => options.retention ?? { kind: "forever" });
    this.autoCompaction = new AutoCompaction(this.parts, retention, options.savedRevision, options.keepMs);
    const { parts, compaction, deduplicator, sessions } = this;
    this.remains = new Remains({
      parts,
      compaction,
      deduplicator,
      sessions,
      retention,
      savedRevision: options.savedRevision,
    });
    this.commands = new Commands(this.parts, this.sessions, this.compaction, this.deduplicator);
    this.surePuts = new SurePuts(this.parts, this.commands, this.deduplicator);
    this.growth = new Growth(this.parts, this.commands);
    this.spareData = new SpareData(this.parts, this.compaction, this.deduplicator, this.sessions);
    this.queries = new Queries(this.parts, this.sessions, this.maxAnswerBytes, options.stepWork, options.marks);
    this.watches = new WatchHub(this.parts, { ...defaultWatchLimits, ...options.watch }, options.marks);
  }

  /** Whether a key has ever changed. @internal */
  get isWritten(): boolean {
    return this.parts.meta.revision > 1;
  }

  apply(commands: readonly CommittedCommand[], finishLater?: FinishLater): Uint8Array[] {
    const { meta, leaseOwners } = this.parts;
    const [before, versionBefore] = [{ ...meta }, leaseOwners.version];
    this.surePuts.clear();
    this.parts.usages.read();
    const decoded = commands.map(({ command, rules }) => allowedBy(rules, this.decode(command)));
    // The log keeps the bytes in memory for longer, and a decoded command can be thirty times as large.
    for (const { command } of commands) this.decoded.delete(command);
    this.parts.index.readMany(
      decoded.flatMap((command) => (command?.body.kind === "txn" ? namedKeys(command.body) : [])),
    );
    this.deduplicator.readMany(decoded.flatMap((command) => command?.idempotency ?? []));
    let [resultBytes, retainedBytes] = [0, 0];
    const hold = (result: Uint8Array): LateSteps => {
      if (retainedBytes >= turnResults.heldBytes) return droppedResult;
      retainedBytes += result.length;
      return { next: () => ({ done: true, value: result }), heldBytes: result.length };
    };
    const results = commands.map((committed, at) => {
      const result = this.applyOne(committed, decoded[at], finishLater);
      if (finishLater !== undefined && resultBytes >= turnResults.bytes && result.length > turnResults.shortBytes) {
        finishLater(committed.index, () => hold(result));
        return noResult;
      }
      resultBytes += result.length;
      return result;
    });
    this.parts.rows.write();
    this.parts.leases.write();
    this.deduplicator.write();
    this.parts.usages.write();
    const versionChange = leaseOwners.version - versionBefore;
    if (versionChange !== 0 || !equalMeta(before, meta)) writeMeta(this.sql, meta, versionChange);
    return results;
  }

  /** Predicts writes of few keys. A command of a session is not predicted, because it also renews the session. */
  predictResult({ command: bytes, index, timeMs, rules }: CommittedCommand): Uint8Array | null {
    const command = allowedBy(rules, this.decode(bytes));
    if (command === undefined || (this.beginsConversion(rules) && hasTtl(command))) return null;
    const { body, idempotency, origin } = command;
    const at = { index, timeMs, rules, origin };
    if (idempotency !== null) {
      if (idempotency.session !== "" || command.laterKeys !== undefined) return null;
      const known = this.deduplicator.findAnswer(command, timeMs, rules);
      // A rollback can be recorded before the command is applied.
      if (known instanceof Uint8Array && isUndone(this.parts.index, body, known, "any")) return null;
      if (known !== null) return this.answerOf(known);
    }
    const result = this.commands.predict(body, at, this.maxResultBytes(command));
    return result === null ? null : encodeResult(result);
  }

  /** Predicts a plain put that follows plain puts. */
  predictAfter(earlier: readonly CommittedCommand[], command: CommittedCommand): Uint8Array | null {
    const decode = ({ command: bytes, rules }: CommittedCommand): Command | undefined =>
      allowedBy(rules, this.decode(bytes));
    if (this.beginsConversion(command.rules) && hasTtl(decode(command))) return null;
    return this.surePuts.resultOfLast([...earlier, command], decode);
  }

  useWallTime(toWallMs: (timeMs: number) => number): void {
    this.parts.authors.toWallMs = toWallMs;
  }

  query(query: Uint8Array, timeMs = 0): Uint8Array {
    // Nothing is deleted between steps that follow each other at once.
    return finish(this.queryInSteps(query, timeMs)) ?? encodeAnswer(this.refused({ reason: "malformed" }));
  }

  *queryInSteps(query: Uint8Array, timeMs = 0): Generator<number, Uint8Array | null, void> {
    const decoded = decodeQuery(query);
    if (decoded === undefined) return encodeAnswer(this.refused({ reason: "malformed" }));
    const answer = yield* this.queries.steps(decoded, timeMs);
    return answer && encodeAnswer(answer);
  }

  digest(from: string, work: number): DigestPart {
    return digestStore(this.sql, this.parts, from, work);
  }

  cachedBytes(): number {
    return this.parts.index.cachedBytes + this.parts.usages.cachedBytes;
  }

  /**
   * Shrinks the caches. The cached usages go first, and the index is merged only if that is not enough. A merge writes
   * rows, which would be saved for each key that changes again in memory.
   */
  trimCache(maxBytes: number): void {
    const { index, usages, meta } = this.parts;
    usages.trim(maxBytes / 2);
    if (index.cachedBytes + usages.cachedBytes <= maxBytes) return;
    index.mergeAll();
    writeMeta(this.sql, meta);
  }

  /** By the rules of 0.2.0 an outcome can depend on merges, so nodes must not merge at times of their own. */
  trimsWhenIdle(rules: number): boolean {
    return supports(rules, "exactLimits") && this.parts.index.isWorthMerging;
  }

  nextTimerMs(): number | null {
    const times = [this.ownTimerMs, this.autoCompaction.dueMs].filter((time) => time !== null);
    return times.length === 0 ? null : Math.min(...times);
  }

  nextLeaseEndMs(): number | null {
    return this.parts.leases.nextExpiryMs;
  }

  needsRenewalBy(timeMs: number): boolean {
    return needsRenewalBy(this.parts, timeMs);
  }

  timerCommand(whenFull?: LeaderView): Uint8Array {
    if (this.parts.index.tables.isConverting && (whenFull !== undefined || this.isNearlyShort?.() === true)) {
      return encodeCommand({ body: { kind: "stopConversion" }, idempotency: null });
    }
    if (whenFull !== undefined && this.spareData.comesBeforeTimer(whenFull)) {
      return encodeCommand({ body: { kind: "reclaim" }, idempotency: null });
    }
    // Under load a compaction may be due again at once, and it deletes nothing before the pending deletions are written.
    const compactionMs = this.parts.pending.isEmpty ? this.autoCompaction.dueMs : null;
    const isCompaction = compactionMs !== null && compactionMs <= (this.ownTimerMs ?? compactionMs);
    const body = isCompaction ? { kind: "compact" as const, revision: this.autoCompaction.target } : this.timerBody;
    return encodeCommand({ body, idempotency: null });
  }

  /** A timer command that finds no other work takes a step of the conversion. */
  timerNeedsCause(): boolean {
    return this.parts.index.tables.isConverting && !this.knowsAllSizes();
  }

  isUrgent(request: Uint8Array, kind: "command" | "query"): boolean {
    return kind === "command" ? isUrgentCommand(request) : isUrgentQuery(request);
  }

  workOf(bytes: Uint8Array): number {
    const { body, idempotency } = this.decode(bytes) ?? {};
    if (body?.kind === "leaseRevoke") {
      const ranges = body.spared?.length ?? 0;
      return this.workOfLease(body.id) + (ranges > fewKeys ? ranges : 0);
    }
    if (body?.kind === "waiter") return queueWork(this.parts.index, body);
    if (body?.kind === "timer") return this.parts.meta.sizeBytes < timerWork.minStoreBytes ? 0 : timerWork.rows;
    return body?.kind === "txn" ? rangeWork(this.parts.index, body, idempotency !== null) : 0;
  }

  mustWait(bytes: Uint8Array, timeMs = this.parts.meta.timeMs): boolean {
    if (isEncodedLine(bytes) && !this.deduplicator.takesLines(timeMs) && !this.isKnown(this.decode(bytes), timeMs)) {
      return true;
    }
    if (this.parts.pending.count < maxPendingDeletions) return false;
    const body = this.decode(bytes)?.body;
    if (body?.kind === "leaseRevoke") return this.workOfLease(body.id) > 0;
    return body?.kind === "txn" && meetsDeletions(body);
  }

  /** A repeated write returns its first result, and changes nothing. */
  grows(bytes: Uint8Array, isNearlyFull = false, openBytes = 0, view?: LeaderView): boolean | string {
    const command = this.decode(bytes);
    if (command === undefined) return false;
    if (view?.isInReserve === true && this.deduplicator.forgottenLines(command, view.timeMs).length > 0) return true;
    if (this.isKnown(command, view?.timeMs)) return false;
    return this.growth.grows(command, this.maxResultBytes(command), { ...view, isNearlyFull, openBytes });
  }

  addedBytes(bytes: Uint8Array, isNext: boolean, { rules, timeMs }: LeaderView): number {
    const command = allowedBy(rules, this.decode(bytes));
    if (command === undefined) return 0;
    const maxResultBytes = this.maxResultBytes(command);
    if (!isNext) return this.growth.maxBytes(command, maxResultBytes);
    const forgotten = this.deduplicator.forgottenLines(command, timeMs);
    if (forgotten.length > 0) return forgotten.reduce((sum, line) => sum + rememberedBytes(line, 0), 0);
    return this.isKnown(command, timeMs) ? 0 : this.growth.nextBytes(command, maxResultBytes);
  }

  changedBytes(bytes: Uint8Array, { timeMs, rules }: LeaderView): number {
    const body = this.decode(bytes)?.body;
    const endsSessions = (this.sessions.nextExpiryMs ?? Number.POSITIVE_INFINITY) <= timeMs;
    if (body === undefined) return 0;
    const overwritten = supports(rules, "overwrites") ? this.growth.overwrittenBytes(body, timeMs) : 0;
    return overwritten + this.growth.changedBytes(body, timeMs, this.hasSteps, endsSessions);
  }

  deferredBytes(): number {
    return this.parts.index.unmergedBytes + (this.parts.pending.isEmpty ? 0 : this.growth.stepBytes);
  }

  spaceCommand(isFull = false, view?: LeaderView): Uint8Array | null {
    if (this.overwritesUntilMs !== null) return encodeCommand({ body: this.timerBody, idempotency: null });
    const body = this.spareData.next(isFull, view ?? { timeMs: this.parts.meta.timeMs, rules: newestRules });
    return body === null ? null : encodeCommand({ body, idempotency: null });
  }

  /** @internal */
  remainsWindow(timeMs: number, keepMs: number): ExpiryWindow | null {
    return this.remains.window(timeMs, keepMs);
  }

  /** @internal */
  remainsCommand(timeMs: number, keepMs: number, isUnanimous: boolean): Uint8Array | null {
    const body = this.remains.next(timeMs, keepMs, isUnanimous);
    return body === null ? null : encodeCommand({ body, idempotency: null });
  }

  /** @internal */
  isWithoutData(bytes: Uint8Array): boolean {
    return isUpkeep(decodeCommand(bytes));
  }

  subscribe(request: Uint8Array, sink: Sink): Subscription {
    return this.watches.subscribe(request, sink);
  }

  /**
   * A put's lease is due after `minTtlMs` and the grace. Other commands can take a lock, which the leader must know
   * before its group becomes quiescent (`needsRenewalBy`).
   *
   * @internal
   */
  unreadHoldMs(bytes: Uint8Array): number | undefined {
    return this.plainPutIn(bytes) === null ? undefined : this.maxHoldMs + this.graceMs;
  }

  isUnwatched(bytes: Uint8Array): boolean {
    const put = this.plainPutIn(bytes);
    return put !== null && !this.watches.mayWantPut(latin1FromBytes(put.key));
  }

  publish(): void {
    this.watches.publish();
  }

  hasPendingMessages(): boolean {
    return this.watches.hasPendingMessages;
  }

  recovering(): void {
    const { revision, lastPosition } = this.parts.meta;
    this.committed = { revision, lastPosition };
  }

  recovered(): void {
    const { meta, index, pending, usages } = this.parts;
    const { leaseSequence } = meta;
    const { revision, lastPosition } = this.committed ?? meta;
    const uncertain = meta.revision - revision;
    this.committed = null;
    usages.read();
    skipNumbers(meta);
    // The new revision comes from the clock, so a recovery from another survivor draws other lease ids.
    if (index.tables.isApart) meta.leaseSequence = drawLeaseSequence(leaseSequence, meta.revision);
    if (uncertain > 0) {
      index.shiftRevisions(revision, meta.revision - revision, lastPosition + 1);
      pending.shiftRevisions(revision, meta.revision - revision);
      // Their rows keep their positions, so the history can only begin after them.
      meta.revision += uncertain + 1;
      meta.lastPosition += uncertain + 1;
    }
    // Readers may have seen lost events, or other events at the same revisions. So no read or watch may continue from
    // there.
    this.compaction.compact(this.parts.meta.revision);
    usages.write();
    writeMeta(this.sql, this.parts.meta);
  }

  recreated(number: number): void {
    const { meta } = this.parts;
    // Positions rise as far as revisions, as in `skipNumbers`.
    meta.lastPosition += number - meta.revision;
    meta.revision = number;
    meta.leaseSequence = number;
    // No watch of the deleted group may continue here.
    this.compaction.compact(number);
    writeMeta(this.sql, meta);
  }

  private decode(bytes: Uint8Array): Command | undefined {
    if (bytes.length < minRememberedBytes) return decodeCommand(bytes);
    const command = this.decoded.get(bytes) ?? decodeCommand(bytes);
    if (command !== undefined) this.decoded.set(bytes, command);
    return command;
  }

  private plainPutIn(bytes: Uint8Array): ReturnType<typeof plainPutOf> {
    const body = this.decode(bytes)?.body;
    return body?.kind === "txn" ? plainPutOf(body) : null;
  }

  /** The work of deleting the keys of a lease. 0 if they are few. */
  private workOfLease(id: LeaseId): number {
    const { leases, deletedRows } = this.parts;
    const lease = leases.find(id);
    const keys = lease === undefined ? 0 : leases.countUpTo(lease, deletedRows + 1);
    return keys > fewKeys ? keys * scannedPerWrite : 0;
  }

  private isKnown(command: Command | undefined, timeMs = this.parts.meta.timeMs): boolean {
    const idempotency = command?.idempotency ?? null;
    if (command === undefined || idempotency === null) return false;
    // `findAnswer` would renew the session, which only a command may do.
    if (idempotency.session !== "") return this.sessions.findCommand(idempotency) !== undefined;
    return this.deduplicator.findAnswer(command, timeMs, newestRules) !== null;
  }

  /** Whether timer commands have work to continue. */
  private get hasSteps(): boolean {
    return this.compaction.isPending || (this.parts.index.tables.isConverting && this.knowsAllSizes());
  }

  /**
   * Whether a command with these rules is the first under `liveRules`, which begins to move deleted keys to a table of
   * their own (`KeyTables`). That command also draws a new start for the lease ids, so no id can be predicted before it
   * is applied.
   */
  private beginsConversion(rules: number | undefined): boolean {
    return supports(rules, "deletedApart") && !this.parts.index.tables.isApart;
  }

  /** Until when no timer is due for the steps of the compaction, because writes do its work. Null if one is due now. */
  private get overwritesUntilMs(): number | null {
    const { compaction, parts } = this;
    const mayWait = supports(this.rules, "overwrites") && compaction.hasRows && compaction.isSmall;
    const untilMs = mayWait && !parts.index.tables.isConverting ? this.autoCompaction.overwritesUntilMs : null;
    return untilMs !== null && untilMs > parts.meta.timeMs ? untilMs : null;
  }

  private get timerBody(): CommandBody {
    const { graceMs } = this;
    return { kind: "timer", ...(graceMs > 0 && { graceMs }) };
  }

  /** The next time at which a timer command has an effect. */
  private get ownTimerMs(): number | null {
    const workMs = this.hasSteps ? (this.overwritesUntilMs ?? this.parts.meta.timeMs) : null;
    const times = [workMs, this.leaseTimerMs, this.sessions.nextExpiryMs].filter((time) => time !== null);
    return times.length === 0 ? null : Math.min(...times);
  }

  /**
   * Each timer command ends the prediction of puts. So leases that are due within three quarters of the grace after one
   * share the next. Those that it had to leave follow at once.
   */
  private get leaseTimerMs(): number | null {
    const { nextExpiryMs } = this.parts.leases;
    if (nextExpiryMs === null) return null;
    const dueMs = nextExpiryMs + this.graceMs;
    return dueMs <= this.lastTimerMs ? dueMs : Math.max(dueMs, this.lastTimerMs + Math.floor(0.75 * this.graceMs));
  }

  private applyOne(
    { index, timeMs, rules, command: bytes }: CommittedCommand,
    command: Command | undefined,
    finishLater: FinishLater | undefined,
  ): Uint8Array {
    this.parts.meta.timeMs = timeMs;
    this.watches.appliedIndex = index;
    if (this.beginsConversion(rules)) {
      this.parts.index.tables.beginConversion();
      // A command has a random id or an idempotency key, so even groups that are created together draw differently.
      if (this.drawsLeaseIds) this.parts.meta.leaseSequence = drawLeaseSequence(index, timeMs, bytes);
    }
    if (command === undefined) return encodeResult(this.refused({ reason: "malformed" }));
    const { body, idempotency, origin } = command;
    const at = { index, timeMs, rules, origin };
    if (body.kind === "timer") this.lastTimerMs = timeMs;
    this.deduplicator.recall(this.deduplicator.forgottenLines(command, timeMs), timeMs, rules);
    const known = this.deduplicator.findAnswer(command, timeMs, rules);
    if (known instanceof Uint8Array && isUndone(this.parts.index, body, known, recordsIn(this.marks?.(), "rollback"))) {
      // The marks are not part of the log, so the command can't be run again.
      return this.answerOf({ reason: "result_forgotten" });
    }
    if (known !== null) return this.answerOf(known);
    const { result, hasEffect, unread } = this.commands.execute(body, at, this.maxResultBytes(command));
    // A result that the store keeps must be complete at once, and it is small.
    if (idempotency === null && finishLater !== undefined && this.lateResults.areMany(unread)) {
      finishLater(index, () => this.lateResults.complete(result, unread));
      return noResult;
    }
    readAll(unread);
    const encoded = encodeResult(result);
    const isRemembered = idempotency !== null && (hasEffect || command.isLine === true);
    if (isRemembered) this.deduplicator.insert(idempotency, at, encoded, rules, command.isLine);
    return encoded;
  }

  /** Encodes the answer to a command that is not executed. */
  private answerOf(known: Uint8Array | StoreRefusal): Uint8Array {
    return known instanceof Uint8Array ? known : encodeResult(this.refused(known));
  }

  private maxResultBytes({ idempotency, maxAnswerBytes }: Command): number {
    const most = Math.min(this.maxAnswerBytes, maxAnswerBytes ?? Number.POSITIVE_INFINITY);
    return idempotency === null ? most : Math.min(most, limits.maxRememberedResultBytes);
  }

  private refused(refusal: StoreRefusal): CommandResult & { status: "refused" } {
    return { status: "refused", revision: this.parts.meta.revision, refusal };
  }
}

/** Undefined for an invalid command, and for one that needs later rules. */
function allowedBy(rules: number | undefined, command: Command | undefined): Command | undefined {
  if (command === undefined) return undefined;
  const { body, idempotency } = command;
  // A session that trims itself would have nowhere to keep the result.
  if (body.kind === "trimSessions" && body.ids.includes(idempotency?.session ?? "")) return undefined;
  return rulesAllow(rules, command) ? command : undefined;
}

function hasTtl(command: Command | undefined): boolean {
  const parts = command?.body.kind === "txn" ? [...partsOf(command.body)] : [];
  return parts.some((part) => ("ttlMs" in part ? part.ttlMs : "limits" in part ? part.limits.ttlMs : 0) > 0);
}
