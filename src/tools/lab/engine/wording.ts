/** Formats messages, entries and configurations for traces, in the terms of the Raft paper. */

import type { Configuration } from "../../../raft/configuration.ts";
import type { Entry } from "../../../raft/entry.ts";
import type { AppendEntries, Message } from "../../../raft/message.ts";

/** Formats an entry's index and term, as in `5@3`. */
export function positionText({ index, term }: { readonly index: number; readonly term: number }): string {
  return `${index}@${term}`;
}

const decoder = new TextDecoder();

/** The command of an entry; empty for other kinds. */
export function commandText({ data }: Entry): string {
  return decoder.decode(data);
}

export function entryText(entry: Entry): string {
  const { kind, change } = entry;
  if (kind === "noop") return `${positionText(entry)} no-op`;
  if (change !== undefined) {
    const changes = change.changes.map(({ type, id }) => `${changeWords[type]} ${id}`).join(", ");
    return `${positionText(entry)} (${changes === "" ? "leave the joint configuration" : changes})`;
  }
  const text = commandText(entry);
  return text === "" ? positionText(entry) : `${positionText(entry)} ${text}`;
}

const changeWords = {
  addVoter: "voter",
  addLearner: "learner",
  addPromotable: "learner to be promoted",
  remove: "remove",
} as const;

export function entriesText(entries: readonly Entry[]): string {
  return entries.map(entryText).join(", ");
}

export function configurationText({ voters, outgoing, learners, learnersNext }: Configuration): string {
  const joint = outgoing.length === 0 ? "" : `, jointly with the old voters ${outgoing.join(" ")}`;
  const next = [...learners, ...learnersNext];
  return `voters ${voters.join(" ")}${joint}${next.length === 0 ? "" : `; learners ${next.join(" ")}`}`;
}

export function messageText(message: Message): string {
  const { from, to, term } = message;
  const [name, content] = contentOf(message);
  const after = message.type === "appendEntries" ? `, after ${positionText(previousOf(message))}` : "";
  return `${from} -> ${to}  ${name}, term ${term}${after}${content === "" ? "" : `: ${content}`}`;
}

function previousOf({ prevLogIndex: index, prevLogTerm: term }: AppendEntries): { index: number; term: number } {
  return { index, term };
}

/** Returns the message's name, and its content in words. */
export function contentOf(message: Message): readonly [string, string] {
  switch (message.type) {
    case "requestVote": {
      const last = positionText({ index: message.lastLogIndex, term: message.lastLogTerm });
      const what = message.preVote ? "PreVote" : "RequestVote";
      return [message.transfer ? `${what} on transfer` : what, `log ends with ${last}`];
    }
    case "voteReply":
      return [message.preVote ? "PreVote reply" : "RequestVote reply", message.granted ? "granted" : "refused"];
    case "appendEntries": {
      const { entries, commitIndex } = message;
      return ["AppendEntries", `${entries.length === 0 ? "nothing new" : entriesText(entries)}; commit ${commitIndex}`];
    }
    case "appendReply": {
      const { rejection, index } = message;
      if (rejection === null) return ["AppendEntries reply", `the logs match up to ${index}`];
      const hint = positionText({ index: rejection.hintIndex, term: rejection.hintTerm });
      return ["AppendEntries reply", `refused, no matching entry at ${index}; the logs may match at ${hint}`];
    }
    case "heartbeat":
      return ["Heartbeat", `commit ${message.commitIndex}`];
    case "heartbeatReply":
      return ["Heartbeat reply", ""];
    case "installSnapshot": {
      const { snapshot } = message;
      return [
        "InstallSnapshot",
        `the state up to ${positionText(snapshot)}, ${configurationText(snapshot.configuration)}`,
      ];
    }
    case "readIndexRequest":
      return ["ReadIndex", `${message.contexts.length} reads`];
    case "readIndexReply":
      return ["ReadIndex reply", `${message.contexts.length} reads at ${message.index}`];
    case "timeoutNow":
      return ["TimeoutNow", ""];
  }
}
