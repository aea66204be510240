/**
 * Recognizes peers that restart again and again, by their pre-votes.
 *
 * A node campaigns soon after its start, and a healthy node that grants such a pre-vote lets that campaign go first. So
 * each new instance of a peer that keeps crashing would campaign before the healthy nodes. `VoteHandler` therefore
 * grants such a peer no pre-vote until it has run for an election timeout.
 */

import type { NodeId } from "./entry.ts";
import type { RequestVote } from "./message.ts";

/**
 * A restart shows as a request number that does not rise. A single such number could also be a repeated or late
 * message.
 */
const minRestarts = 2;

export class RestartingPeers {
  private readonly peers = new Map<NodeId, { requestId: number; restarts: number; restartedAtMs: number }>();

  /** Returns whether the sender keeps restarting, each time within `withinMs`. A new instance numbers its requests from 1. */
  observe({ from, requestId }: RequestVote, withinMs: number, nowMs: number): boolean {
    const peer = this.peers.get(from) ?? { requestId: -1, restarts: 0, restartedAtMs: nowMs };
    this.peers.set(from, peer);
    if (nowMs - peer.restartedAtMs >= withinMs) peer.restarts = 0;
    if (requestId <= peer.requestId) {
      peer.restarts += 1;
      peer.restartedAtMs = nowMs;
    }
    peer.requestId = requestId;
    return peer.restarts >= minRestarts;
  }
}
