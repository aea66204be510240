/** Shows the logs of a run, and what its clients and its checker have seen. */

import type { VNode } from "preact";
import { type LogRow, Logs } from "../../console/shared/logs.tsx";
import type { Rule } from "../checks/violation.ts";
import { configurationText } from "../engine/wording.ts";
import { entryName, type NodeView, type Scene } from "../run/scene.ts";
import type { SceneOptions } from "./ring.tsx";

const shownRequests = 4;

const meanings: Partial<Record<Rule, string>> = {
  "one vote a term": "a node votes at most once in a term",
  "election safety": "a term has at most one leader",
  "log matching": "logs with the same index and term are equal up to there",
  "leader completeness": "a leader has every entry that was committed in an earlier term",
  "state-machine safety": "all nodes apply the same entry at an index",
  "linearizable reads": "a read sees every write that was committed before it began",
};

/**
 * Shows the logs of all nodes, with a leader's match index and next index for each follower. If there are several
 * leaders, it uses the selected one, or else the leader of the latest term.
 */
export function GroupLogs({ scene: { nodes }, shows, selected }: SceneOptions): VNode {
  const leaders = nodes.filter(({ followers }) => followers.size > 0).toSorted((one, other) => other.term - one.term);
  const leader = shows("match") ? (leaders.find(({ id }) => id === selected) ?? leaders[0]) : undefined;
  const rows = nodes.map((node) => rowOf(node, leader));
  const columns = Math.min(12, Math.max(5, ...rows.map(({ lastIndex }) => lastIndex)));
  const commitIndex = Math.max(...nodes.map((node) => node.commitIndex));
  const newest = nodes.find((node) => node.commitIndex === commitIndex);
  const caption = [
    "An entry shows its term above its content.",
    shows("commit") && "Up to the bar, that node knows its entries to be committed.",
    leader !== undefined && `The match index and next index (▲) are those of the leader ${leader.id}.`,
  ];
  return (
    <>
      <Logs rows={rows} columns={columns} caption={caption.filter(Boolean).join(" ")} hasProgress={shows("match")} />
      {newest && shows("take over") && <p class="members">Members: {configurationText(newest.configuration)}</p>}
    </>
  );
}

function rowOf({ id, state, firstIndex, commitIndex, entries }: NodeView, leader: NodeView | undefined): LogRow {
  const cellAt = (index: number) => {
    const entry = entries[index - firstIndex];
    return entry === undefined ? {} : { term: entry.term, text: entryName(entry) };
  };
  const lastIndex = firstIndex + entries.length - 1;
  const progress = leader?.followers.get(id);
  return { id, state, isDown: state === "down", firstIndex, lastIndex, commitIndex, cellAt, progress };
}

/**
 * Lists the latest requests of clients. It also lists every lost write and stale read, which occur when the nodes are
 * set to break a rule of Raft.
 */
export function Clients({ scene: { requests: all } }: { readonly scene: Scene }): VNode {
  return (
    <ul class="requests" aria-label="Requests of clients">
      {all.map(({ name, state, text }, at) =>
        state === "lost" || state === "stale" || at >= all.length - shownRequests ? (
          <li key={at} class={state}>
            <b>{name}</b> {text}
          </li>
        ) : null,
      )}
    </ul>
  );
}

export function Verdict({ scene: { violations } }: { readonly scene: Scene }): VNode {
  return (
    <div class={violations.length === 0 ? "verdict" : "verdict violated"} role="status">
      {violations.length === 0 && "All safety properties hold: Raft's promises, such as one leader per term."}
      {violations.map(({ rule, detail }) => (
        <p key={rule}>
          <b>Violated: {rule}</b>
          {meanings[rule] !== undefined && ` (${meanings[rule]})`}. {detail}.
        </p>
      ))}
    </div>
  );
}
