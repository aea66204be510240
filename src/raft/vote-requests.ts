/** Sends vote requests, for elections, pre-votes and quiescence checks. */

import type { Core, VoteRequest } from "./core.ts";
import type { NodeId } from "./entry.ts";

export class VoteRequests {
  private readonly raft: Core;
  private lastId = 0;

  constructor(raft: Core) {
    this.raft = raft;
  }

  /** Asks all peers but this node, and returns the id that their replies will repeat. */
  send(peers: Iterable<NodeId>, request: VoteRequest): number {
    const { id: from, log } = this.raft;
    const { lastIndex: lastLogIndex, lastTerm: lastLogTerm, commitPoint } = log;
    this.lastId += 1;
    const requestId = this.lastId;
    for (const to of peers) {
      if (to === from) continue;
      this.raft.send({
        type: "requestVote",
        from,
        to,
        ...request,
        requestId,
        lastLogIndex,
        lastLogTerm,
        ...commitPoint,
      });
    }
    return requestId;
  }
}
