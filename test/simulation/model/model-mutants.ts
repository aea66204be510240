/** Mistakes in the model, which sampling must find. */

import { type Machine, repetition, replacement, resumption } from "./sample.ts";

export interface ModelMutant {
  readonly name: string;
  /** The machine with the mistake; missing for the whole protocol. */
  readonly machine?: Machine;
  /** A unique part of the model, and its replacement. */
  readonly from: string;
  readonly to: string;
}

export const modelMutants: readonly ModelMutant[] = [
  {
    name: "a restarted node loses its vote",
    from: "commit: node.applied, confirmed: Set()",
    to: "commit: node.applied, vote: noNode, confirmed: Set()",
  },
  {
    name: "a node votes for a candidate with an outdated log",
    from: "val upToDate = isUpToDate(now.log, m.lastIndex, m.lastTerm)",
    to: "val upToDate = true",
  },
  {
    name: "a granted pre-vote counts as a vote",
    from: "m.preVote == (now.role == PreCandidate),\n        not(m.granted) or m.term == askedTerm,",
    to: "true,",
  },
  {
    name: "an append without a conflict truncates the log",
    from: "if (conflict.length() == 0) log\n",
    to: "if (conflict.length() == 0) entriesOf(log, 1, prevIndex + entries.length())\n",
  },
  {
    name: "a follower commits entries that it has not compared",
    from: "val committed = if (m.commit < verified) m.commit else verified",
    to: "val most = merge(now.log, m.prevIndex, m.entries).length() val committed = if (m.commit < most) m.commit else most",
  },
  {
    name: "half of an even number of voters is a majority",
    from: "2 * some.intersect(voters).size() > voters.size()",
    to: "2 * some.intersect(voters).size() >= voters.size() - 1",
  },
  {
    name: "a leader serves its own reads without a round",
    from: "{ ...awake, waiting: awake.waiting.union(Set(asked)) }",
    to: `if (asked.follower == noNode)
      { ...awake, confirmed: awake.confirmed.union(Set({ context: asked.context, index: awake.commit })) }
      else { ...awake, waiting: awake.waiting.union(Set(asked)) }`,
  },
  {
    name: "a leader serves reads before it commits an entry of its term",
    from: "pure def mayRead(node: NodeState): bool = termAt(node.log, node.commit) == node.term",
    to: "pure def mayRead(node: NodeState): bool = true",
  },
  {
    name: "a request travels in the response to a call and reaches a replaced instance",
    machine: replacement,
    from: "pure def travelsInAnswer(message: Message): bool = isReply(message)",
    to: "pure def travelsInAnswer(message: Message): bool = true",
  },
  {
    name: "a group becomes quiescent while a peer lacks entries",
    from: "peersOf(node).forall(peer => node.matched.get(peer) == node.log.length()),",
    to: "true,",
  },
  {
    name: "a change removes more than one voter",
    from: "| Remove(id) => { voters: members.voters.exclude(Set(id)), ",
    to: `| Remove(id) => {
      voters: members.voters.exclude(if (members.voters.exclude(Set(id, "n2", "n3")).size() > 0) Set(id, "n2", "n3") else Set(id)), `,
  },
  {
    name: "a leader that wakes sends entries before it has deleted its stored round",
    machine: resumption,
    from: "bool = not(hasStoredRound(node))",
    to: "bool = true",
  },
  {
    name: "a leader continues its term although it was awake",
    machine: resumption,
    from: "if (hasStoredRound(node)) awaitChanges",
    to: "if (node.role == Leader) awaitChanges",
  },
  {
    name: "the rounds of a continued term begin anew",
    machine: resumption,
    from: "round: node.round, askedRest: node.round",
    to: "round: 0, askedRest: 1",
  },
  {
    name: "a replaced instance wakes for a read without a write",
    machine: resumption,
    from: "val lives = not(hasWritten(former.node, done.node))",
    to: "val lives = isRead",
  },
  {
    name: "a replaced instance that wakes sends entries before its write fails",
    machine: resumption,
    from: "not(lives) and maySendEarly(former.node)",
    to: "not(lives)",
  },
  {
    name: "a leader takes an attempt that names an earlier term",
    machine: repetition,
    from: "attempt.term != term",
    to: "attempt.term > term",
  },
  {
    name: "a leader takes an attempt after a later one",
    machine: repetition,
    from: "attempt.number <= last[0].number",
    to: "attempt.number == last[0].number",
  },
  {
    name: "a leader takes the same attempt twice",
    machine: repetition,
    from: "attempt.number <= last[0].number",
    to: "attempt.number < last[0].number",
  },
  {
    name: "a leader searches only its applied entries for an earlier attempt",
    machine: repetition,
    from: "isFound(leader.log, attempt)",
    to: "isFound(leader.log.slice(0, leader.applied), attempt)",
  },
  {
    name: "the search starts at the index of the last attempt instead of the first",
    machine: repetition,
    from: "noIndex) last.sinceIndex",
    to: "noIndex) last.seenIndex",
  },
  {
    name: "a leader takes any attempt of a write that it has forgotten",
    machine: repetition,
    from: ", forgottenIndex: leader.taken.head().lastIndex",
    to: "",
  },
  {
    name: "a leader that continues its term takes attempts from before its restart",
    machine: repetition,
    from: "forgottenIndex: leader.log.length() - 1",
    to: "forgottenIndex: leader.log.length() - 2",
  },
  {
    name: "a leader continues its term although the last attempt has left no entry",
    machine: repetition,
    from: "leader.rememberedIndex != leader.log.length(),",
    to: "",
  },
];

export function mutate(model: string, { name, from, to }: ModelMutant): string {
  if (model.split(from).length !== 2) throw new Error(`the model has no single place for: ${name}`);
  return model.replace(from, () => to);
}
