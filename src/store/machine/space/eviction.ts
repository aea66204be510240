/**
 * Chooses the data that a nearly full store deletes next.
 *
 * Keys are never deleted. The store gives up old revisions first, and then what it remembers of commands: idempotency
 * keys, the results in sessions, and idle sessions.
 */

import type { LeaderView } from "../../../node/contract/capacity.ts";
import type { CommandBody } from "../../model/model.ts";
import type { HistoryCompaction } from "../mvcc/compaction.ts";
import type { Deduplicator } from "../idempotency/deduplicator.ts";
import type { Sessions, SettledSession } from "../idempotency/sessions.ts";
import type { StoreParts } from "../store-parts.ts";

/** One compaction deletes this part of the history, so that no more is lost than necessary. */
const share = 1 / 4;
/** Below this number of old revisions, a full store also gives up what it remembers of commands. */
const fewRevisions = 100;
/**
 * If the stored idempotency keys and results take less than this fraction of the size of the keys and values, the store
 * keeps them. Only a deletion of keys frees space then.
 */
const smallPart = 1 / 8;

/** The approximate size of a session, and of one of its commands without the result. */
const sessionRowBytes = 150;
/** The most that one `trimSessions` command covers, so that no turn takes long. */
const trimLimits = { sessions: 256, commands: 2048, bytes: 4 * 1024 * 1024 } as const;
/**
 * Idle sessions are ended only if they take more than this together. Freeing less would not help even the smallest
 * store.
 */
const minEndedBytes = 256 * 1024;
/** Checking the sessions reads all their commands, so a full store does not do it for each refusal. */
const sessionsPauseMs = 1000;
/** If expired leases have fewer keys than this, even a full store has space for the rows of their deletion. */
const fewKeys = 32;

export class SpareData {
  private readonly parts: StoreParts;
  private readonly compaction: HistoryCompaction;
  private readonly deduplicator: Deduplicator;
  private readonly sessions: Sessions;
  private nextSessionsMs = Number.NEGATIVE_INFINITY;

  constructor(parts: StoreParts, compaction: HistoryCompaction, deduplicator: Deduplicator, sessions: Sessions) {
    this.parts = parts;
    this.compaction = compaction;
    this.deduplicator = deduplicator;
    this.sessions = sessions;
  }

  /**
   * Returns the next command that frees space, or null. Old revisions are compacted first, whatever the retention says,
   * because new writes matter more. Idempotency keys and sessions are next.
   */
  next(isFull: boolean, { timeMs, isInReserve }: LeaderView): CommandBody | null {
    if (this.compaction.isPending) return null;
    const { revision, compactRevision, sizeBytes } = this.parts.meta;
    const isLastResort = isFull && revision - compactRevision < fewRevisions;
    const keptBytes = isInReserve === true ? 0 : smallPart * sizeBytes;
    if (isLastResort && this.deduplicator.trimmableBytes(timeMs) > keptBytes) {
      return { kind: "trimIdempotency" };
    }
    const oldest = Math.max(compactRevision, 1);
    if (revision > oldest) return { kind: "compact", revision: oldest + Math.ceil((revision - oldest) * share) };
    if (!isFull) return null;
    return this.compaction.canReclaim ? { kind: "reclaim" } : this.ofSessions(timeMs);
  }

  /**
   * Whether a full store has to free space before the next timer command, because that command would write many delete
   * rows to the history.
   */
  comesBeforeTimer({ timeMs }: LeaderView): boolean {
    const { compaction } = this;
    const { pending, leases } = this.parts;
    if (!compaction.hasRows && !compaction.canReclaim) return false;
    const keysOfEnded = (): number =>
      leases.expired(timeMs, fewKeys).reduce((sum, lease) => sum + leases.countUpTo(lease, fewKeys), 0);
    return !pending.isEmpty || keysOfEnded() >= fewKeys;
  }

  /**
   * Returns a command that frees the space of sessions, or null. Their stored results are deleted first. Idle sessions
   * are ended only if their idempotency keys alone take much space.
   */
  private ofSessions(nowMs: number): CommandBody | null {
    if (nowMs < this.nextSessionsMs) return null;
    const body = this.findInSessions(nowMs);
    if (body === null) this.nextSessionsMs = nowMs + sessionsPauseMs;
    return body;
  }

  private findInSessions(nowMs: number): CommandBody | null {
    const { upTo, sessions } = this.sessions.settled(nowMs);
    const isMuch = (some: readonly SettledSession[], minBytes = 0): boolean =>
      some.reduce((sum, one) => sum + rowBytesOf(one) + one.bytes, 0) >
      Math.max(minBytes, smallPart * this.parts.meta.sizeBytes);
    const withResults = sessions.filter((session) => session.bytes > rowBytesOf(session));
    if (withResults.length > 0 && isMuch(sessions)) return { kind: "trimSessions", ids: firstOf(withResults), upTo };
    const idle = sessions.filter(({ isIdle }) => isIdle);
    return isMuch(idle, minEndedBytes) ? { kind: "trimSessions", ids: firstOf(idle), upTo: 0 } : null;
  }
}

function rowBytesOf({ commands }: SettledSession): number {
  return (1 + commands) * sessionRowBytes;
}

function firstOf(sessions: readonly SettledSession[]): string[] {
  const ids: string[] = [];
  let [commands, bytes] = [0, 0];
  for (const session of sessions) {
    if (ids.length >= trimLimits.sessions || commands >= trimLimits.commands || bytes >= trimLimits.bytes) break;
    ids.push(session.id);
    commands += session.commands;
    bytes += session.bytes;
  }
  return ids;
}
