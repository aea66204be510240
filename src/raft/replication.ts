/** Sends entries, commit indexes and snapshots from the leader to its peers. */

import { isVoter, members } from "./configuration.ts";
import type { Core } from "./core.ts";
import type { NodeId } from "./entry.ts";
import { Progress } from "./progress.ts";
import { majorityReached } from "./quorum.ts";

export class Replication {
  readonly peers = new Map<NodeId, Progress>();
  private readonly raft: Core;

  constructor(raft: Core) {
    this.raft = raft;
  }

  /** The highest index known to be replicated on a voter. */
  matchIndex(voter: NodeId): number {
    return voter === this.raft.id ? this.raft.log.lastIndex : (this.peers.get(voter)?.matchIndex ?? 0);
  }

  /**
   * The round trip of the slowest voter; 0 until it is known. Learners do not count, because elections do not need
   * them.
   */
  get slowestVoterMs(): number {
    const voters = [...this.peers].filter(([peer]) => isVoter(this.raft.configuration, peer));
    return Math.max(0, ...voters.map(([, { roundTrips }]) => roundTrips.p99Ms));
  }

  /** Adds and removes peers to match the configuration. */
  updatePeers(): void {
    const { configuration, id, log, options } = this.raft;
    const peers = members(configuration).filter((peer) => peer !== id);
    for (const peer of this.peers.keys()) if (!peers.includes(peer)) this.peers.delete(peer);
    for (const peer of peers) {
      if (this.peers.has(peer)) continue;
      const progress = new Progress(log.lastIndex + 1, options);
      // A new peer counts as active until the next quorum check.
      progress.recentlyActive = true;
      progress.appendDue = true;
      this.peers.set(peer, progress);
    }
  }

  /** Whether a majority has replied since the last call. */
  heardFromQuorum(): boolean {
    const isActive = (voter: NodeId): number =>
      voter === this.raft.id || this.peers.get(voter)?.recentlyActive === true ? 1 : 0;
    const quorum = majorityReached(this.raft.configuration, isActive) >= 1;
    this.forgetActivity();
    return quorum;
  }

  forgetActivity(): void {
    for (const progress of this.peers.values()) progress.recentlyActive = false;
  }

  /**
   * Sends the entries that the peer is missing, as far as the in-flight limits allow, and a new commit index at once.
   */
  send(to: NodeId, progress: Progress, round: number): void {
    const { log } = this.raft;
    while (canSend(progress) && !progress.windowFull && progress.nextIndex <= log.lastIndex) {
      this.sendAppend(to, progress, round);
    }
    const commitMoved = log.commitIndex > progress.sentCommitIndex && progress.sentCommitIndex < progress.nextIndex - 1;
    if (canSend(progress) && (progress.appendDue || commitMoved)) this.sendAppend(to, progress, round);
  }

  private sendAppend(to: NodeId, progress: Progress, round: number): void {
    const { id: from, term, log, options } = this.raft;
    const prevLogIndex = progress.nextIndex - 1;
    const prevLogTerm = log.term(prevLogIndex);
    if (prevLogTerm === undefined) {
      this.sendSnapshot(to, progress, round);
      return;
    }
    const more = !progress.windowFull && progress.nextIndex <= log.lastIndex;
    const entries = more ? log.read(progress.nextIndex, log.lastIndex, options.maxAppendBytes) : [];
    const { commitIndex } = log;
    progress.sent(entries, commitIndex);
    this.raft.send({ type: "appendEntries", from, to, term, prevLogIndex, prevLogTerm, entries, commitIndex, round });
  }

  /** Sends a snapshot, because the log no longer has the entries that the peer is missing (Raft paper, section 7). */
  private sendSnapshot(to: NodeId, progress: Progress, round: number): void {
    const { id: from, term } = this.raft;
    if (!progress.recentlyActive) {
      // The peer is not reachable. Its next reply to a heartbeat resumes sending.
      progress.paused = true;
      return;
    }
    const snapshot = this.raft.snapshot();
    progress.becomeSnapshot(snapshot.index);
    this.raft.send({ type: "installSnapshot", from, to, term, snapshot, round });
  }
}

function canSend(progress: Progress): boolean {
  return !progress.paused && progress.state !== "snapshot";
}
