/**
 * The messages between nodes, where requests and replies are separate one-way messages.
 *
 * They are those of the Raft paper, with a few additions. A heartbeat is a message of its own. Replies repeat the
 * number of the leader's round, so that the leader knows when a majority last followed it.
 */

import type { Configuration } from "./configuration.ts";
import type { Entry, NodeId } from "./entry.ts";

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  /**
   * The sender's term, with two exceptions. A pre-vote request and its grant have the term that the election would
   * have. If a node refuses its vote because it has a leader, its reply has the candidate's term.
   */
  readonly term: number;
}

/** Requests a vote (Raft paper, figure 2), or asks in a pre-vote whether it would be granted (thesis, section 9.6). */
export interface RequestVote extends Envelope {
  readonly type: "requestVote";
  readonly preVote: boolean;
  /**
   * Whether the leader has requested this election, so that nodes vote although they have heard from the leader. A
   * pre-vote with this mark only checks whether a quiescent node is up to date (`QuiescenceCheck`); no election
   * follows.
   */
  readonly transfer: boolean;
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
  /** The last entry that the candidate knows to be committed. */
  readonly commitIndex: number;
  readonly commitTerm: number;
  /** Chosen by the candidate and repeated in the reply, to match the two and measure the round trip. */
  readonly requestId: number;
}

export interface VoteReply extends Envelope {
  readonly type: "voteReply";
  readonly preVote: boolean;
  readonly granted: boolean;
  /** The last entry that the voter knows to be committed. */
  readonly commitIndex: number;
  readonly commitTerm: number;
  readonly requestId: number;
}

/** Replicates entries after `prevLogIndex` (Raft paper, figure 2). */
export interface AppendEntries extends Envelope {
  readonly type: "appendEntries";
  readonly prevLogIndex: number;
  readonly prevLogTerm: number;
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
  /** The leader's current round; the reply repeats it (`ReadIndexQueue`). */
  readonly round: number;
}

export interface AppendReply extends Envelope {
  readonly type: "appendReply";
  /** If accepted, the last index that is known to match the leader's log. If rejected, the request's `prevLogIndex`. */
  readonly index: number;
  /**
   * Null if accepted. Otherwise a hint where the logs may match: the follower's last entry up to `index` whose term is
   * at most the request's `prevLogTerm`.
   */
  readonly rejection: { readonly hintIndex: number; readonly hintTerm: number } | null;
  readonly round: number;
}

/** Prevents elections, sends the commit index and confirms that the leader still leads. */
export interface Heartbeat extends Envelope {
  readonly type: "heartbeat";
  /** At most the last entry that the receiver is known to store. */
  readonly commitIndex: number;
  readonly round: number;
  /** The leader's cluster time. */
  readonly timeMs: number;
  /** The leader's shortest election timeout, in whole milliseconds. */
  readonly electionMinMs: number;
  /**
   * How long the receiver has to promise not to vote, in milliseconds, so that the leader may answer reads by a lease
   * (thesis, section 6.4.1). 0 releases the receiver from an earlier promise.
   */
  readonly leaseMs: number;
  /** Whether a follower with a complete log may become quiescent, because the group is idle. */
  readonly quiesce: boolean;
}

export interface HeartbeatReply extends Envelope {
  readonly type: "heartbeatReply";
  readonly round: number;
  /** Whether the sender is quiescent. */
  readonly quiesced: boolean;
}

/** The protocol's part of a snapshot (Raft paper, section 7). */
export interface Snapshot {
  /** The last entry that the snapshot includes. */
  readonly index: number;
  /** The term and the cluster time of that entry. */
  readonly term: number;
  readonly timeMs: number;
  /** The configuration after that entry. */
  readonly configuration: Configuration;
}

/**
 * Replaces a log that ends before the leader's log starts (Raft paper, figure 13). The state machine's part is sent
 * separately, and the receiving host passes this message on when it has both. The reply is an `AppendReply`.
 */
export interface InstallSnapshot extends Envelope {
  readonly type: "installSnapshot";
  readonly snapshot: Snapshot;
  readonly round: number;
}

/** Asks the leader for the index that a follower's reads must wait for (thesis, section 6.4). */
export interface ReadIndexRequest extends Envelope {
  readonly type: "readIndexRequest";
  /** The follower's ids for the reads, unique across restarts too. */
  readonly contexts: readonly number[];
}

export interface ReadIndexReply extends Envelope {
  readonly type: "readIndexReply";
  readonly contexts: readonly number[];
  /** The leader's commit index at a time after the request arrived, at which it still led. */
  readonly index: number;
}

/** Tells the receiver to start an election at once (thesis, section 3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: "timeoutNow";
}

export type Message =
  | RequestVote
  | VoteReply
  | AppendEntries
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | InstallSnapshot
  | ReadIndexRequest
  | ReadIndexReply
  | TimeoutNow;

/** Whether the message is regular contact of a leader with its followers. */
export function isFromLeader(message: Message): message is AppendEntries | Heartbeat | InstallSnapshot {
  return message.type === "appendEntries" || message.type === "heartbeat" || message.type === "installSnapshot";
}

/** Whether the message may leave before the sender's write, because it promises nothing about the sender's storage. */
export function mayLeaveEarly(message: Message): boolean {
  return message.type === "appendEntries" || message.type === "heartbeat";
}

export function isReply({ type }: Message): boolean {
  return type === "voteReply" || type === "appendReply" || type === "heartbeatReply" || type === "readIndexReply";
}
