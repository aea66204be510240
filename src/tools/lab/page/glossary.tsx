/** Explains Raft and the page's words to a visitor that has not read the paper. */

import type { VNode } from "preact";
import { packageVersion } from "../../../node/protocol/version.ts";

const words = {
  Log: "A list of entries, numbered by index. Raft keeps the logs of all nodes equal, so that all apply the same writes in the same order.",
  Term: "A numbered period with at most one leader. Each election starts a new one, and each entry carries the term of the leader that created it.",
  Leader:
    "The node that takes writes and copies its log to the followers. A follower accepts an entry only if it has the one before it. Where its log differs, the leader's replaces it.",
  Election:
    "A follower that hears no leader until its timer runs out becomes a candidate and asks for votes. A majority of all voters, also counting those that are down, makes it the leader.",
  "Up to date":
    "A node votes only for a candidate whose log is at least as up to date as its own, that is, not behind it. The log whose last entry has the later term wins. Only if those terms are equal does the longer log win.",
  Committed:
    "A committed entry may never be lost, and only then is its client told of success. A leader commits an entry of its own term once a majority stores it, and all entries before it along with it.",
  "No-op":
    "The empty entry with which a leader opens its term. It lets the leader commit earlier entries without waiting for a write.",
  "Commit index": "The last index that a node knows to be committed. Followers learn it from their leader.",
  Value: "The last write that a node has applied. A node applies each entry once it knows that the entry is committed.",
  "Match index, next index":
    "A leader keeps both for each follower: the last entry that the follower has confirmed, and the next one to send. A refusal moves the next index back.",
  Read: "A leader may have been replaced without knowing it. So it answers a read only after a majority has confirmed that it still leads.",
  "Safety property":
    "A promise of Raft, such as that a committed entry is never lost. The page checks all of them after every event.",
  Heartbeat: "A leader's regular message, which restarts the timers of its followers.",
  "Pre-vote": "A trial election that changes no term, so a node that was cut off can't depose a working leader.",
  "Check-quorum": "A leader steps down if it hears from no majority, and a node that hears its leader refuses to vote.",
  Snapshot:
    "The state after some entries, which replaces them. A follower gets it if the leader has deleted entries that it needs.",
  "Joint configuration":
    "The stage between two sets of voters, in which each election and each commit needs a majority of both. In the paper a configuration counts once it is appended, and here once it is applied, so that it never has to be undone.",
  "3@2":
    "In messages, the entry at index 3 of term 2. AppendEntries carries entries, and “after” names the entry that must come before them.",
};

export function openGlossary(): void {
  const heading = document.getElementById("words");
  heading?.parentElement?.setAttribute("open", "");
  heading?.focus();
}

export function Glossary({ isOpen }: { readonly isOpen: boolean }): VNode {
  return (
    <details class="card words" open={isOpen}>
      <summary id="words">Raft in a few words</summary>
      <dl>
        {Object.entries(words).map(([word, meaning]) => (
          <div key={word}>
            <dt>{word}</dt>
            <dd>{meaning}</dd>
          </div>
        ))}
      </dl>
      <p class="muted">
        This page runs the Raft core of durable-raft {packageVersion}, with disks and a network in memory and a slow
        clock. A deployed node also probes a silent leader, so it fails over sooner than a whole timeout. The figures
        are those of the Raft paper, “In Search of an Understandable Consensus Algorithm” by Ongaro and Ousterhout. The
        address of the page holds your run, so a link replays it.
      </p>
    </details>
  );
}
