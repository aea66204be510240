/** A peer that grants all votes and stores all entries. */

import type { CallAnswer } from "../../src/node/transport/transport.ts";
import type { Message } from "../../src/raft/message.ts";

export function obeys(messages: readonly Message[]): CallAnswer {
  const replies = messages.flatMap((message): Message[] => {
    const envelope = { from: message.to, to: message.from, term: message.term };
    if (message.type === "requestVote") {
      return [
        {
          type: "voteReply",
          requestId: 0,
          commitIndex: 0,
          commitTerm: 0,
          ...envelope,
          preVote: message.preVote,
          granted: true,
        },
      ];
    }
    if (message.type === "heartbeat") {
      return [{ type: "heartbeatReply", ...envelope, round: message.round, quiesced: false }];
    }
    if (message.type !== "appendEntries") return [];
    const index = message.prevLogIndex + message.entries.length;
    return [{ type: "appendReply", ...envelope, index, rejection: null, round: message.round }];
  });
  return { result: "ok", messages: replies };
}
