/** Words the events of a run that has no captions, because the visitor has taken it over. */

import type { ProposalRefusal } from "../../../raft/core.ts";
import type { NodeId } from "../../../raft/entry.ts";
import type { RequestVote } from "../../../raft/message.ts";
import type { BrokenRule } from "../engine/broken-rules.ts";
import { wordsOf } from "../engine/commands.ts";
import type { Look } from "../engine/scenario-group.ts";
import { configurationText } from "../engine/wording.ts";

/** Describes the most important change of a node. Returns null if none is worth a line. */
export function changeSentence(id: NodeId, before: Look, after: Look): string | null {
  const { role, term, leader, vote } = after;
  if (role !== before.role || (role === "candidate" && term !== before.term)) {
    if (role === "leader") return `${id} has the votes of a majority, so it leads term ${term}.`;
    if (role === "candidate") return `${id} starts an election for term ${term}, and votes for itself.`;
    if (role === "preCandidate") return `${id} asks whether the others would vote for it in term ${term + 1}.`;
    if (before.role === "leader" && term > before.term) return `${id} sees the later term ${term}, so it steps down.`;
    if (before.role === "leader") return `${id} steps down as the leader of term ${term}.`;
  }
  if (vote !== null && (vote !== before.vote || term !== before.term)) {
    return `${id} gives its vote of term ${term} to ${vote}.`;
  }
  if (after.firstIndex > before.firstIndex) return `${id} needs deleted entries, so it installs a snapshot.`;
  const replaced = before.entries.find((entry, at) => after.entries[at]?.term !== entry.term);
  if (replaced !== undefined) {
    return `${id} replaces its entries from index ${replaced.index} on, because the log of ${leader} differs there.`;
  }
  if (role !== "leader") return null;
  const members = configurationText(after.configuration);
  if (members !== configurationText(before.configuration)) return `${id} commits a change of members: ${members}.`;
  if (after.commitIndex === before.commitIndex) return null;
  const commits = `${id} commits up to index ${after.commitIndex}`;
  return after.entries[after.commitIndex - after.firstIndex]?.term === term
    ? `${commits}, because a majority has confirmed that entry, and it is of the leader's own term.`
    : `${commits}, although that entry is of an earlier term, which only the broken rule allows.`;
}

/**
 * Says why a node has not granted a vote or a pre-vote.
 *
 * @param isIgnored whether it has sent no reply at all
 */
export function refusedVoteSentence(
  request: RequestVote,
  voter: Look,
  isUpToDate: boolean,
  isIgnored: boolean,
): string {
  const { from, to, term, preVote } = request;
  const refuses = `${to} ${isIgnored ? "ignores" : "refuses"} the request of ${from} for a ${preVote ? "pre-vote" : "vote"}`;
  const hasLeader = voter.leader === to ? "it is the leader itself" : `it still follows ${voter.leader}`;
  if (term < voter.term) return `${refuses}, because it is in the later term ${voter.term}.`;
  if (term === voter.term && voter.vote !== null && voter.vote !== from) {
    return `${refuses}, because it has voted for ${voter.vote === to ? "itself" : voter.vote} in term ${term}.`;
  }
  if (!isUpToDate && !isIgnored) return `${refuses}, because its own log is more up to date.`;
  return voter.leader === null ? `${refuses}.` : `${refuses}, because ${hasLeader}.`;
}

/** @param asked the node to which the client has turned */
export function writeSentence(leader: NodeId, asked: NodeId, text: string): string {
  const appends = `${leader}, which appends it to its log and sends it to the others.`;
  if (asked === leader) return `A client writes ${text} at ${appends}`;
  return `${asked} does not lead, so the client, which can reach every running node, takes ${text} to ${appends}`;
}

const refusalReasons: Readonly<Record<ProposalRefusal, string>> = {
  not_leader: "it neither leads nor knows a running leader",
  overloaded: "too many of its entries are not committed yet",
  transferring: "it is handing its leadership to another node",
  change_pending: "another change of members is under way",
  joint_configuration: "the group must first leave its joint configuration",
  not_joint: "the group is not in a joint configuration",
  no_voters: "a group needs a voter",
};

export function refusalSentence(id: NodeId, what: string, reason: ProposalRefusal): string {
  return `${id} refuses ${what}, because ${refusalReasons[reason]}.`;
}

const ruleSentences: Readonly<Record<string, string>> = {
  none: "All nodes keep all rules again.",
  "count-replicas": "Leaders now commit entries of earlier terms by counting their copies.",
  "outdated-log": "Voters now ignore the logs.",
  "forget-vote": "A node now restarts without its vote.",
  "local-read": "Leaders now answer reads without asking a majority.",
};

/** How to see the harm of each broken rule, in a group that has a leader. */
export const hints: Readonly<Record<BrokenRule, string>> = {
  "count-replicas":
    "The harm takes three changes of leader in an exact order. Open the story “figure 8 (d)”, choose this rule there, and step to its end.",
  "outdated-log":
    "Switch pre-vote and check-quorum off. Cut a follower from all, write at the leader, and wait for the commit. Pause, crash the leader, heal all links, time that follower out, and play.",
  "forget-vote":
    "Pre-vote hides a forgotten vote, because it seldom lets two candidates run in one term. So switch pre-vote and check-quorum off. Pause, and time out two followers. Deliver the request of one to the leader, crash and restart that voter, and play.",
  "local-read":
    "Switch check-quorum off. Cut the leader from all, and wait for a second leader. Write there, wait for the commit, and read at the first leader.",
};

/** Says what the visitor has done. If a node reacts at once, the description of its reaction replaces this one. */
export function actionSentence(command: string, broken: BrokenRule | null): string {
  const { name, plain } = wordsOf(command);
  const [first = "", second = ""] = plain;
  const others = plain.slice(1).join(", ");
  const sentences: Readonly<Record<string, string>> = {
    campaign: `${first} is told that its election timer has run out.`,
    crash: `${first} crashes, and keeps only what is on its disk.`,
    restart: `${first} restarts from its disk as a follower${broken === "forget-vote" ? ", but has forgotten its vote" : ""}.`,
    read:
      broken === "local-read"
        ? `A client reads at ${first}, and with the rule broken a leader answers its own clients without asking a majority.`
        : `A client reads at ${first}, and gets its answer once a majority has confirmed that the leader still leads.`,
    "remove-member": `${second} is to leave the group, and counts as a member until that change is committed and applied.`,
    "add-member": `${second} is to join as a learner, which gets the log but has no vote until it has caught up.`,
    compact: `${first} deletes its entries up to index ${second}, and keeps the state that they have produced.`,
    cut: `All messages between ${first} and ${others} are lost from now on.`,
    mend: `Messages between ${first} and ${others} arrive again.`,
    heal: "All links work again.",
    deliver: "The message arrives at once.",
    drop: "The message is lost, and its sender does not know that.",
    delay: "The message will arrive late, so later ones may overtake it.",
    "pre-vote": `Pre-vote is ${first} from now on.`,
    "check-quorum": `Check-quorum is ${first} from now on.`,
    "break-rule": ruleSentences[first] ?? "",
  };
  return sentences[name] ?? "";
}
