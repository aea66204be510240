/**
 * Tracks what the leader knows of one peer: its log and the messages in flight.
 *
 * `Progress` is the paper's `nextIndex` and `matchIndex`, with flow control: appends are pipelined up to a window of
 * unacknowledged messages and bytes.
 */

import { assert } from "./assert.ts";
import { entryBytes, type Entry } from "./entry.ts";
import { RoundTrips } from "./round-trips.ts";

export interface InflightLimits {
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
}

interface Inflight {
  readonly lastIndex: number;
  readonly bytes: number;
}

/**
 * How the leader sends entries to a peer:
 *
 * - `probe`: it does not know where the logs match, and sends one append at a time to find out.
 * - `replicate`: it sends appends without waiting for replies, up to the in-flight limits.
 * - `snapshot`: the peer needs entries that the leader has deleted. It sends a snapshot, and no appends meanwhile.
 */
export type ProgressState = "probe" | "replicate" | "snapshot";

export class Progress {
  state: ProgressState = "probe";
  /** The highest index known to be replicated on the peer (Raft paper, figure 2). It never decreases. */
  matchIndex = 0;
  /** The index of the next entry to send (Raft paper, figure 2). */
  nextIndex: number;
  /** The highest commit index that was sent. */
  sentCommitIndex = 0;
  /** The latest round that the peer has acknowledged. */
  ackedRound = 0;
  /** Whether the peer has replied since the leader's last quorum check. */
  recentlyActive = false;
  /** When the peer was last heard in this term, on the leader's clock; null if it was not. */
  lastContactMs: number | null = null;
  /** Whether appends wait for a reply, because a probe is in flight or the window is full. */
  paused = false;
  /** Whether to send an append even without new entries, because the reply shows where the peer's log is. */
  appendDue = false;
  readonly roundTrips = new RoundTrips();
  /** Whether a regular heartbeat is unacknowledged. Its reply triggers the search for lost appends. */
  heartbeatSent = false;
  /** The index of the snapshot in flight; 0 if there is none. */
  pendingSnapshot = 0;
  private inflights: Inflight[] = [];
  /** The bytes of the entries that were sent and are not acknowledged. */
  inflightBytes = 0;
  private readonly limits: InflightLimits;

  constructor(nextIndex: number, limits: InflightLimits) {
    this.nextIndex = nextIndex;
    this.limits = limits;
  }

  get windowFull(): boolean {
    return (
      this.inflights.length >= this.limits.maxInflightMessages || this.inflightBytes >= this.limits.maxInflightBytes
    );
  }

  /** Records an append that is being sent. */
  sent(entries: readonly Entry[], commitIndex: number): void {
    this.appendDue = false;
    this.sentCommitIndex = Math.max(this.sentCommitIndex, commitIndex);
    assert(this.state !== "snapshot", "nothing is appended to a peer that waits for a snapshot");
    if (this.state === "probe") {
      this.paused = true;
      return;
    }
    const last = entries.at(-1);
    if (last !== undefined) {
      const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
      this.nextIndex = last.index + 1;
      this.inflights.push({ lastIndex: last.index, bytes });
      this.inflightBytes += bytes;
    }
    this.paused = this.windowFull;
  }

  /**
   * Handles an accepted append. Replies may be delayed, repeated and reordered. `firstIndex` is the first entry of the
   * leader's log.
   */
  accepted(matchIndex: number, firstIndex: number): void {
    this.matchIndex = Math.max(this.matchIndex, matchIndex);
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1);
    if (this.state === "probe") {
      // A reply to an earlier append is enough: the logs match up to its index.
      if (matchIndex === this.matchIndex) this.becomeReplicate();
      return;
    }
    if (this.state === "snapshot") {
      // The log continues from here, whether this snapshot, another one or appends brought the peer so far.
      if (this.matchIndex + 1 >= firstIndex) this.becomeReplicate();
      return;
    }
    const freed = this.inflights.findIndex((inflight) => inflight.lastIndex > this.matchIndex);
    for (const inflight of this.inflights.splice(0, freed < 0 ? this.inflights.length : freed)) {
      this.inflightBytes -= inflight.bytes;
    }
    this.paused = this.windowFull;
  }

  /**
   * Handles a rejected append. `prevLogIndex` is the index that did not match, `hintIndex` where the logs may match.
   * Returns false for a delayed or repeated rejection, which has no effect.
   */
  rejected(prevLogIndex: number, hintIndex: number): boolean {
    if (this.state === "snapshot") return false;
    if (this.state === "replicate") {
      if (prevLogIndex <= this.matchIndex) return false;
      this.becomeProbe();
      return true;
    }
    if (prevLogIndex !== this.nextIndex - 1) return false;
    this.nextIndex = Math.max(Math.min(prevLogIndex, hintIndex + 1), this.matchIndex + 1);
    this.sentCommitIndex = Math.min(this.sentCommitIndex, this.nextIndex - 1);
    this.paused = false;
    this.appendDue = true;
    return true;
  }

  /** Continues with a peer that has committed the whole log. */
  resume(lastIndex: number): void {
    this.matchIndex = lastIndex;
    this.sentCommitIndex = lastIndex;
    this.appendDue = false;
    this.becomeReplicate();
  }

  /** Returns to probing from the last known match, because messages may be lost. */
  becomeProbe(): void {
    // After a snapshot, probe where it ends. If it was not delivered, `pendingSnapshot` is 0.
    this.nextIndex = Math.max(this.matchIndex, this.pendingSnapshot) + 1;
    this.pendingSnapshot = 0;
    this.state = "probe";
    this.sentCommitIndex = Math.min(this.sentCommitIndex, this.matchIndex);
    this.clearInflights();
    this.appendDue = true;
  }

  /** Records that a snapshot at `index` is being sent. */
  becomeSnapshot(index: number): void {
    this.clearInflights();
    this.state = "snapshot";
    this.pendingSnapshot = index;
    this.nextIndex = index + 1;
    this.sentCommitIndex = index;
    this.appendDue = false;
  }

  /** Handles the end of a snapshot transfer. The peer's next reply shows where its log is. */
  snapshotSent(delivered: boolean): void {
    if (this.state !== "snapshot") return;
    if (!delivered) this.pendingSnapshot = 0;
    this.becomeProbe();
    // The peer may still be installing the snapshot, so wait for its reply or the next heartbeat's.
    this.paused = true;
  }

  /** Records a request from the peer. It does not prove that the leader can reach the peer. */
  recordContact(nowMs: number): void {
    this.lastContactMs = nowMs;
  }

  /** Records a reply of this term. */
  recordReply(round: number, nowMs: number): void {
    assert(round >= 0, "rounds count from 0");
    this.recentlyActive = true;
    this.recordContact(nowMs);
    this.ackedRound = Math.max(this.ackedRound, round);
  }

  /** Handles a reply to a heartbeat. The peer is reachable, so appends without a reply may be lost. */
  heartbeatAnswered(lastIndex: number): void {
    if (!this.heartbeatSent) return;
    this.heartbeatSent = false;
    this.paused = false;
    this.appendDue = this.state !== "snapshot" && (this.state === "probe" || this.matchIndex < lastIndex);
  }

  private becomeReplicate(): void {
    this.state = "replicate";
    this.pendingSnapshot = 0;
    this.nextIndex = this.matchIndex + 1;
    this.clearInflights();
  }

  private clearInflights(): void {
    this.inflights = [];
    this.inflightBytes = 0;
    this.paused = false;
  }
}
