/** The interface of the roles: follower, candidate and leader. */

import type { NodeId } from "./entry.ts";
import type { Message } from "./message.ts";

export type RoleName = "follower" | "preCandidate" | "candidate" | "leader";

export interface Role {
  readonly name: RoleName;
  /** The leader of the term; null when this node does not know it. */
  readonly leader: NodeId | null;
  /** True while the group is idle and no election or heartbeat timer runs. */
  readonly quiescent: boolean;
  /** When `expire` is due; infinite for never. */
  readonly deadlineMs: number;
  /** Whether this node refuses its vote because it has recently heard from a leader (thesis, section 4.2.3). */
  refusesVote(candidate: NodeId, nowMs: number): boolean;
  /** Called when this node refuses a peer its vote. The peer has no leader and cannot win. */
  onVoteRefused(peer: NodeId, nowMs: number): void;
  expire(nowMs: number): void;
  /** Handles a message of the current term. `VoteHandler` replies to vote requests. */
  step(message: Message, nowMs: number): void;
  /** Sends what this turn has collected. */
  emit(nowMs: number): void;
  /** Requests the index that a read must wait for. Returns false when no leader is known. */
  readIndex(context: number, nowMs: number): boolean;
  /** Called when another configuration takes effect. */
  reconfigured(nowMs: number): void;
  /** Called when messages to a peer were lost. */
  reportUnreachable?(peer: NodeId): void;
}
