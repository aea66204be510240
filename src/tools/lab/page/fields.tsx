/** Lists the fields of a node or a message, under the names that figure 2 of the Raft paper gives them. */

import type { VNode } from "preact";
import type { Message } from "../../../raft/message.ts";
import { contentOf } from "../engine/wording.ts";
import { entryName, type NodeView } from "../run/scene.ts";

type Values = Readonly<Record<string, string | number | boolean>>;

export function NodeFields({ node }: { readonly node: NodeView }): VNode {
  const { term, vote, commitIndex, firstIndex, entries, followers } = node;
  const indexes = (name: "nextIndex" | "matchIndex"): string =>
    [...followers].map(([id, progress]) => `${id}:\u00a0${progress[name]}`).join(", ");
  const values = {
    currentTerm: term,
    votedFor: vote ?? "none",
    lastLogIndex: firstIndex + entries.length - 1,
    commitIndex,
    ...(followers.size > 0 && { nextIndex: indexes("nextIndex"), matchIndex: indexes("matchIndex") }),
  };
  return <Fields values={values} />;
}

export function MessageFields({ message }: { readonly message: Message }): VNode {
  const { from, to, term } = message;
  return <Fields values={{ from, to, term, ...valuesOf(message) }} />;
}

function valuesOf(message: Message): Values {
  if (message.type === "requestVote") return { lastLogIndex: message.lastLogIndex, lastLogTerm: message.lastLogTerm };
  if (message.type === "voteReply") return { voteGranted: message.granted };
  if (message.type === "heartbeat") return { leaderCommit: message.commitIndex };
  if (message.type === "appendReply") return { success: message.rejection === null, index: message.index };
  if (message.type === "installSnapshot") {
    return { lastIncludedIndex: message.snapshot.index, lastIncludedTerm: message.snapshot.term };
  }
  if (message.type === "appendEntries") {
    const { prevLogIndex, prevLogTerm, commitIndex } = message;
    const entries = message.entries.map((entry) => `${entryName(entry) || "entry"} (term\u00a0${entry.term})`);
    return { prevLogIndex, prevLogTerm, entries: entries.join(", ") || "none", leaderCommit: commitIndex };
  }
  const [, content] = contentOf(message);
  return content === "" ? {} : { content };
}

function Fields({ values }: { readonly values: Values }): VNode {
  return (
    <dl class="fields">
      {Object.entries(values).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{String(value)}</dd>
        </div>
      ))}
    </dl>
  );
}
