/**
 * The follower: replicates the leader's log, and starts an election when it does not hear from a leader.
 *
 * The leader's rounds let a quiescent follower distinguish a delayed message from one that wakes it. A node gets a new
 * object of this class whenever it becomes a follower, or enters a later term as one.
 */

import type { Core } from "./core.ts";
import type { NodeId } from "./entry.ts";
import type { AppendEntries, Heartbeat, InstallSnapshot, Message, VoteReply } from "./message.ts";
import { remembersLeader } from "./options.ts";
import type { Role } from "./role.ts";

export class Follower implements Role {
  readonly name = "follower";
  leader: NodeId | null;
  deadlineMs: number;
  /** When the leader of this term was last heard; null if it was not. */
  lastContactMs: number | null = null;
  /** When the leader of this term was first heard. */
  private firstContactMs = Number.POSITIVE_INFINITY;
  /**
   * False if the node has started in this role, instead of entering it in an election. It then does not know how long
   * its leader has led, which `refusalMs` needs.
   */
  private readonly hasSeenElection: boolean;
  private readonly raft: Core;
  /**
   * The position of this node's timeout in its range. It is drawn once per election, not per contact (Raft paper,
   * section 5.2). So contact only moves the deadline later, and the host need not set its alarm again.
   */
  private timeoutFraction: number;
  /** The reads that the leader has to confirm, each with the time of its latest request. */
  private readonly pendingReads = new Map<number, number>();
  private unsentReads: number[] = [];
  /** Whether a late timer has been extended since the last contact. */
  private graceUsed = false;
  /** The leader's latest round that this node has seen. */
  private newestRound = 0;
  /** The round in which the leader made this node quiescent; null while it is active. */
  private quiescedInRound: number | null = null;

  constructor(raft: Core, leader: NodeId | null, nowMs: number, firstTimeoutMs?: number) {
    this.raft = raft;
    this.leader = leader;
    this.hasSeenElection = firstTimeoutMs === undefined;
    this.timeoutFraction = raft.drawFraction();
    this.deadlineMs = Number.POSITIVE_INFINITY;
    this.restartTimer(nowMs, firstTimeoutMs);
  }

  refusesVote(candidate: NodeId, nowMs: number): boolean {
    if (!this.raft.options.checkQuorum || this.lastContactMs === null) return false;
    return nowMs - this.lastContactMs < this.refusalMs(candidate, this.lastContactMs);
  }

  /**
   * How long after the last contact with its leader this node refuses its vote to a candidate. If the leader itself
   * asks for the vote, it has restarted and leads no more, so there is nothing to wait for. The exception is a leader
   * that has failed soon after its election. The other nodes then get time to campaign first, because it would
   * otherwise win again and again.
   */
  private refusalMs(candidate: NodeId, lastContactMs: number): number {
    const { electionMinMs, electionMaxMs } = this.raft.timing;
    if (candidate !== this.leader) return electionMinMs;
    return this.hasSeenElection && lastContactMs - this.firstContactMs < electionMaxMs ? electionMaxMs : 0;
  }

  /**
   * Called when this node has refused its vote to a peer whose log is behind, and which has no leader. A quiescent node
   * then wakes, and the group with it. The leader sends the peer the missing entries if it is a member, and otherwise
   * tells it that it was removed. Without this, the peer would ask forever.
   */
  onVoteRefused(_peer: NodeId, nowMs: number): void {
    if (this.quiescent) this.wake(nowMs);
  }

  get quiescent(): boolean {
    return this.quiescedInRound !== null;
  }

  /** Becomes quiescent: stops the election timer until a message of a later round arrives. */
  quiesce(round: number): void {
    this.quiescedInRound = round;
    this.deadlineMs = Number.POSITIVE_INFINITY;
  }

  wake(nowMs: number): void {
    if (this.quiescent) this.raft.clusterTime.pause(nowMs);
    this.quiescedInRound = null;
    this.restartTimer(nowMs);
  }

  expire(nowMs: number): void {
    if (this.quiescent) {
      // The state machine's timer is due, and no other node has handled it. A quiescent leader sends no heartbeats, so
      // there is none to wait for.
      this.wake(nowMs);
      this.raft.elections.campaign(nowMs, "wake");
      return;
    }
    const { heartbeatMs } = this.raft.timing;
    if (!this.graceUsed && nowMs - this.deadlineMs > heartbeatMs) {
      // A timer that is this late means that this node stood still, not its leader. Heartbeats may already wait to be
      // handled, so the node waits for two more heartbeat intervals before an election.
      this.graceUsed = true;
      this.deadlineMs = nowMs + this.raft.drawGraceMs();
      return;
    }
    this.timeoutFraction = this.raft.drawFraction();
    this.restartTimer(nowMs);
    this.raft.campaign(nowMs);
  }

  step(message: Message, nowMs: number): void {
    switch (message.type) {
      case "appendEntries":
        this.onLeaderContact(message, nowMs);
        this.append(message);
        break;
      case "heartbeat":
        this.onLeaderContact(message, nowMs);
        this.heartbeat(message, nowMs);
        break;
      case "installSnapshot":
        // Install the snapshot first: its configuration may make this node a voter, which needs an election timer.
        this.installSnapshot(message);
        this.onLeaderContact(message, nowMs);
        break;
      case "timeoutNow":
        this.raft.campaign(nowMs, true);
        break;
      case "readIndexReply":
        for (const context of message.contexts) {
          if (this.pendingReads.delete(context)) this.raft.confirmRead({ context, index: message.index });
        }
        break;
      case "voteReply":
        if (this.showsLeaderGone(message, nowMs)) this.raft.leaderFailed(nowMs, "restart");
        break;
      case "requestVote":
      case "appendReply":
      case "heartbeatReply":
      case "readIndexRequest":
        // Replies to an earlier role of this node, and requests that only a leader handles.
        break;
    }
  }

  emit(): void {
    if (this.unsentReads.length === 0 || this.leader === null) return;
    const { id: from, term } = this.raft;
    this.raft.send({ type: "readIndexRequest", from, to: this.leader, term, contexts: this.unsentReads });
    this.unsentReads = [];
  }

  /** Sends the read to the leader. Returns false when none is known. */
  readIndex(context: number, nowMs: number): boolean {
    if (this.leader === null) return false;
    // If the leader was lost while the group was quiescent, only an election timer can notice.
    if (this.quiescent) this.wake(nowMs);
    this.pendingReads.set(context, nowMs);
    this.unsentReads.push(context);
    return true;
  }

  /** Stops asking the leader for a read. */
  cancelRead(context: number): void {
    this.pendingReads.delete(context);
  }

  /** Starts or stops the election timer, because only voters start elections. */
  reconfigured(nowMs: number): void {
    if (this.raft.isVoter !== Number.isFinite(this.deadlineMs)) this.restartTimer(nowMs);
  }

  /** Forgets the leader, so that this node grants votes at once. */
  forgetLeader(): void {
    this.leader = null;
    this.lastContactMs = null;
  }

  /** Waits a full election timeout (Raft paper, figure 2, rules for followers). */
  restartTimer(nowMs: number, timeoutMs = this.raft.timing.electionTimeoutMs(this.timeoutFraction)): void {
    const watches = this.raft.isVoter && !this.quiescent;
    this.deadlineMs = watches ? this.raft.clocks.latestMs(nowMs) + timeoutMs : Number.POSITIVE_INFINITY;
  }

  /**
   * Suppose that the leader restarts, and this node starts a pre-vote. A delayed message of the leader's former
   * instance then makes it a follower again. If the new instance grants that pre-vote, it leads no more, and has given
   * way to this node. So this node has to campaign again.
   */
  private showsLeaderGone({ from, term, requestId }: VoteReply, nowMs: number): boolean {
    const { options, electionTimes } = this.raft;
    // A message with a later term has ended this role before it gets here, unless it grants a pre-vote.
    const isGrant = term > this.raft.term && electionTimes.roundTripMs(requestId, nowMs) !== undefined;
    return isGrant && from === this.leader && options.checkQuorum;
  }

  private onLeaderContact({ from, round }: AppendEntries | Heartbeat | InstallSnapshot, nowMs: number): void {
    this.leader = from;
    // The leader sent this message before it made this node quiescent.
    if (this.quiescedInRound !== null && round <= this.quiescedInRound) return;
    this.newestRound = Math.max(this.newestRound, round);
    this.raft.clusterTime.adoptLeaderTime();
    this.lastContactMs = this.raft.clocks.latestMs(nowMs);
    this.firstContactMs = Math.min(this.firstContactMs, this.lastContactMs);
    this.graceUsed = false;
    this.raft.elections.onLeaderContact(nowMs);
    this.wake(nowMs);
    this.raft.leaderCheck.onLeaderContact(from, nowMs);
  }

  /** Handles AppendEntries (Raft paper, figure 2, receiver rules 2 to 5). Rule 1 is in `VoteHandler`. */
  private append(message: AppendEntries): void {
    const { raft } = this;
    const { log } = raft;
    const { prevLogIndex, prevLogTerm, entries, from, round } = message;
    const reply = { type: "appendReply", from: raft.id, to: from, term: raft.term, round } as const;
    if (prevLogIndex < log.commitIndex) {
      // Committed entries are equal on all nodes. A delayed append cannot change them.
      raft.send({ ...reply, index: log.commitIndex, rejection: null });
      return;
    }
    if (log.term(prevLogIndex) !== prevLogTerm) {
      // Rule 2, with a hint that skips conflicting entries (section 5.3).
      const hint = log.lastAtMost(Math.min(prevLogIndex, log.lastIndex), prevLogTerm);
      raft.send({ ...reply, index: prevLogIndex, rejection: { hintIndex: hint.index, hintTerm: hint.term } });
      return;
    }
    log.merge(entries);
    // Rule 5. Entries after the last one of this message may come from another leader.
    const verifiedIndex = prevLogIndex + entries.length;
    log.commitTo(Math.min(message.commitIndex, verifiedIndex));
    raft.send({ ...reply, index: verifiedIndex, rejection: null });
  }

  private heartbeat(message: Heartbeat, nowMs: number): void {
    const { from: to, commitIndex, timeMs, electionMinMs, quiesce, round } = message;
    const { raft } = this;
    raft.voteHandler.promiseTo(message, nowMs);
    if (!this.quiescent && round >= this.newestRound) raft.clusterTime.observeLeaderTime(raft.term, timeMs, nowMs);
    raft.log.commitTo(commitIndex);
    raft.timing.setElectionMinMs(electionMinMs);
    // Become quiescent only with a complete log, and only if no later message has arrived.
    if (quiesce && round >= this.newestRound && raft.log.lastIndex === commitIndex) {
      if (!this.quiescent) raft.clusterTime.quiesce(false, nowMs, remembersLeader(raft.options) ? { leader: to } : {});
      this.quiesce(round);
    }
    const quiesced = this.quiescent;
    raft.send({ type: "heartbeatReply", from: raft.id, to, term: raft.term, round, quiesced });
    this.retryReads(nowMs);
  }

  /** Repeats read requests that may be lost, after one heartbeat interval. Repeating them is harmless. */
  private retryReads(nowMs: number): void {
    for (const [context, requestedAtMs] of this.pendingReads) {
      if (nowMs - requestedAtMs < this.raft.timing.heartbeatMs) continue;
      this.pendingReads.set(context, nowMs);
      this.unsentReads.push(context);
    }
  }

  private installSnapshot({ from, round, snapshot }: InstallSnapshot): void {
    const { raft } = this;
    raft.restore(snapshot);
    // All entries up to the commit index match the leader's, whether the snapshot was installed or not.
    const index = raft.log.commitIndex;
    raft.send({ type: "appendReply", from: raft.id, to: from, term: raft.term, round, index, rejection: null });
  }
}
