/**
 * Copies what the page draws of a run at one moment.
 *
 * A run of the laboratory changes its Raft nodes in place. The animation of a step needs their state after each of its
 * events, so a `Scene` is a copy with only what the picture and the table of logs show.
 */

import { Candidate } from "../../../raft/candidate.ts";
import { isMember, isVoter, members } from "../../../raft/configuration.ts";
import type { Entry, NodeId } from "../../../raft/entry.ts";
import type { Message } from "../../../raft/message.ts";
import type { Violation } from "../checks/violation.ts";
import type { Flight } from "../engine/real-time.ts";
import type { Look, ScenarioGroup } from "../engine/scenario-group.ts";
import { commandText } from "../engine/wording.ts";
import { type ClientRequest, valueOf } from "./requests.ts";

export interface NodeView extends Look {
  readonly id: NodeId;
  /**
   * The node's role in a word, or `down`, `learner` or `outside`. The last two follow from the node's own view of the
   * membership.
   */
  readonly state: string;
  /** The last write that the node has applied. */
  readonly value: string | null;
  readonly timer: { readonly deadlineMs: number; readonly maxMs: number } | null;
  /** Each voter's reply to a candidate, or to a leader that has committed nothing in its term yet. */
  readonly votes: readonly ("granted" | "refused" | "open")[];
  /** A leader's indexes for each follower. */
  readonly followers: ReadonlyMap<NodeId, { readonly nextIndex: number; readonly matchIndex: number }>;
}

/** A message on its way between two nodes, or between a node and a client. */
export interface Trip {
  /** Null for a message of the client. */
  readonly message: Message | null;
  readonly from: string;
  readonly to: string;
  readonly label: string;
  /** From 0 at the sender to 1 at the receiver. */
  readonly progress: number;
}

export interface Scene {
  readonly nowMs: number;
  readonly nodes: readonly NodeView[];
  readonly links: readonly { readonly from: NodeId; readonly to: NodeId; readonly isCut: boolean }[];
  readonly trips: readonly Trip[];
  readonly losses: readonly Message[];
  readonly requests: readonly ClientRequest[];
  readonly violations: readonly Violation[];
}

/** @param campaigns the last campaign of each node */
export function groupScene(
  group: ScenarioGroup,
  campaigns: ReadonlyMap<NodeId, Candidate>,
): Pick<Scene, "nowMs" | "nodes" | "links" | "trips"> {
  const { ids, nowMs, flights } = group;
  return {
    nowMs,
    nodes: ids.map((id) => nodeView(group, id, campaigns.get(id))),
    links: ids.flatMap((from, at) => ids.slice(at + 1).map((to) => ({ from, to, isCut: group.isCut(from, to) }))),
    trips: flights.map((flight) => {
      const { message } = flight;
      const { from, to } = message;
      return { message, from, to, label: labelOf(message), progress: progressOf(flight, flights, nowMs) };
    }),
  };
}

function nodeView(group: ScenarioGroup, id: NodeId, campaign: Candidate | undefined): NodeView {
  const { raft, disk, down } = group.player(id);
  const { role, term, log, configuration, deadlineMs, timing, leadership, current } = raft;
  const hasTimer = !down && role !== "leader" && Number.isFinite(deadlineMs);
  const isElected = role === "leader" && log.term(log.commitIndex) !== term;
  // `votes` is a private field of `Candidate`, because the core does not need it elsewhere. TypeScript allows the
  // access with brackets.
  const votes = !down && (isElected || current instanceof Candidate) ? campaign?.["votes"] : undefined;
  const voters = votes === undefined ? [] : members(configuration).filter((one) => isVoter(configuration, one));
  const peers = down || leadership === null ? [] : [...leadership.peers];
  return {
    ...group.look(id),
    id,
    state: stateOf(group, id),
    value: valueOf(disk.applied),
    timer: hasTimer ? { deadlineMs, maxMs: timing.electionMaxMs } : null,
    votes: voters.map((voter) =>
      votes?.has(voter) !== true ? "open" : votes.get(voter) === true ? "granted" : "refused",
    ),
    followers: new Map(peers.map(([peer, { nextIndex, matchIndex }]) => [peer, { nextIndex, matchIndex }])),
  };
}

function stateOf(group: ScenarioGroup, id: NodeId): string {
  const { role, configuration } = group.raft(id);
  if (group.isDown(id)) return "down";
  if (!isMember(configuration, id)) return "outside";
  if (!isVoter(configuration, id)) return "learner";
  return role === "preCandidate" ? "pre-vote" : role;
}

/**
 * How far along its link a message is drawn. Most steps of a story let no time pass, so a new message would stay at its
 * sender. It therefore begins a little way along, and messages that were sent together are spaced out.
 */
function progressOf({ message, number, sentMs, dueMs }: Flight, flights: readonly Flight[], nowMs: number): number {
  const behind = flights.filter(
    (other) =>
      other.number > number &&
      other.sentMs === sentMs &&
      other.message.from === message.from &&
      other.message.to === message.to,
  );
  const start = Math.min(0.27 + 0.2 * behind.length, 0.9);
  return start + (1 - start) * ((nowMs - sentMs) / (dueMs - sentMs));
}

export function entryName(entry: Entry): string {
  if (entry.change === undefined) return entry.kind === "noop" ? "no-op" : commandText(entry);
  const { changes } = entry.change;
  const [first] = changes;
  if (first === undefined) return "end joint";
  if (changes.length > 1) return "joint";
  return `${first.id} ${first.type === "addVoter" ? "votes" : first.type === "remove" ? "leaves" : "learns"}`;
}

export function isRefusal(message: Message): boolean {
  return message.type === "voteReply" ? !message.granted : message.type === "appendReply" && message.rejection !== null;
}

function labelOf(message: Message): string {
  const { type } = message;
  if (type === "requestVote") return message.preVote ? "pre-vote?" : "vote?";
  if (type === "heartbeat" || type === "heartbeatReply") return "♥";
  if (type === "installSnapshot") return "snapshot";
  if (type === "timeoutNow") return "time out";
  if (type === "readIndexRequest") return "read?";
  if (type !== "appendEntries") return isRefusal(message) ? "no" : type === "voteReply" ? "yes" : "✓";
  const [first, ...others] = message.entries;
  if (first === undefined) return "commit";
  return others.length > 0 ? `${others.length + 1} entries` : entryName(first) || "entry";
}
