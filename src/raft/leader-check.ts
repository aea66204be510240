/**
 * Checks whether a follower is up to date, while it has subscribers.
 *
 * A subscriber can't tell a quiet group from a node that no longer learns of commits. So the node needs a regular
 * proof, and disconnects its subscribers without one (`Raft.isInTouch`).
 */

import type { Core } from "./core.ts";
import type { NodeId } from "./entry.ts";
import type { VoteReply } from "./message.ts";

/**
 * A leader that does not hear a follower sends it heartbeats, but no new entries. So heartbeats do not prove that a
 * follower learns of new commits. While it has subscribers, it regularly asks the leader for its commit index. Once the
 * follower has committed up to there, it has proven that it was up to date when it asked.
 *
 * The request is a pre-vote, as in `QuiescenceCheck`. Unlike a read, it does not keep an idle group awake.
 */
export class LeaderCheck {
  /** How often the subscribers need the proof, in milliseconds; infinite without subscribers. */
  intervalMs = Number.POSITIVE_INFINITY;
  private readonly raft: Core;
  /**
   * When each unanswered request was sent, by its id. Several are kept, because the reply of a distant leader can take
   * longer than an election timeout.
   */
  private readonly requests = new Map<number, number>();
  /** When the latest request was sent. Once a reply has arrived, when the request that it answers was sent. */
  private askedAtMs = Number.NEGATIVE_INFINITY;
  /** The leader's commit index when it replied; null when this follower has committed up to there, or has no reply. */
  private repliedIndex: number | null = null;
  private provenAtMs = Number.NEGATIVE_INFINITY;

  constructor(raft: Core) {
    this.raft = raft;
  }

  /** Whether the latest proof is recent enough for the subscribers. */
  isProven(nowMs: number): boolean {
    this.evaluate();
    return nowMs - this.provenAtMs <= this.intervalMs + this.raft.timing.checkTimeoutMs;
  }

  /** Called when this follower hears its leader. Asks it if a check is due, or if the last request may be lost. */
  onLeaderContact(leader: NodeId, nowMs: number): void {
    const { term, timing, voteRequests } = this.raft;
    this.evaluate();
    if (this.intervalMs === Number.POSITIVE_INFINITY || this.repliedIndex !== null) return;
    const isOpen = this.provenAtMs < this.askedAtMs;
    if (nowMs - this.askedAtMs < (isOpen ? timing.electionMaxMs : this.intervalMs)) return;
    this.askedAtMs = nowMs;
    for (const [id, atMs] of this.requests) if (nowMs - atMs > timing.checkTimeoutMs) this.requests.delete(id);
    this.requests.set(voteRequests.send([leader], { term: term + 1, preVote: true, transfer: true }), nowMs);
  }

  /** Handles the leader's reply. Returns false if it belongs to an election or another check. */
  onVoteReply({ requestId, commitIndex }: VoteReply): boolean {
    const askedAtMs = this.requests.get(requestId);
    if (askedAtMs === undefined) return false;
    this.requests.clear();
    this.askedAtMs = askedAtMs;
    this.repliedIndex = commitIndex;
    return true;
  }

  private evaluate(): void {
    if (this.repliedIndex === null || this.raft.log.commitIndex < this.repliedIndex) return;
    this.provenAtMs = this.askedAtMs;
    this.repliedIndex = null;
  }
}
