/** Derives findings for users from the state of a group. */

import type { GroupState, NodeState } from "../../client/index.ts";
import { formatBytes, formatDuration, plural } from "../../support/format.ts";

export interface Finding {
  readonly level: "good" | "notice" | "bad";
  readonly text: string;
  /** The suggested action. */
  readonly advice?: string;
  /** The nodes whose replacement would repair it. */
  readonly replaceable?: readonly string[];
}

const muchLag = 1000;
export const scarceShare = 0.8;
/** Longer than between any two regions. */
const slowMs = 300;
const nearMs = 24 * 3_600_000;

/** The number of voters that can fail while the group stays available. */
export function toleranceOf(voters: number): number {
  return Math.max(0, Math.ceil(voters / 2) - 1);
}

/** Whether the group can neither write nor confirm a read. */
export function isUnavailable({ nodes, leader, quiescent }: GroupState): boolean {
  const voters = nodes.filter(({ member }) => member === "voter");
  return (
    voters.filter(({ reachable, standing }) => !reachable || standing === "fenced").length >
      toleranceOf(voters.length) ||
    (leader === null && !quiescent)
  );
}

/** The state of a group in a word and a line. */
export function healthOf(state: GroupState): {
  readonly level: Finding["level"];
  readonly word: string;
  readonly detail: string;
} {
  const level = findingsIn(state)[0]?.level ?? "good";
  const word = isUnavailable(state) ? "Unavailable" : level === "good" ? "Healthy" : "Needs attention";
  const responding = state.nodes.filter(({ reachable }) => reachable).length;
  const activity = state.quiescent
    ? "idle until the next request"
    : state.leader === null
      ? "no leader"
      : `${state.leader} leads`;
  return { level, word, detail: `${responding} of ${plural(state.nodes.length, "node")} up, ${activity}` };
}

/** The most important findings first. Never empty. */
export function findingsIn(state: GroupState): Finding[] {
  const { nodes, leader } = state;
  const voters = nodes.filter(({ member }) => member === "voter");
  const silent = voters.filter(({ reachable }) => !reachable);
  const found: Finding[] = [];
  if (silent.length > toleranceOf(voters.length)) {
    found.push({
      level: "bad",
      text: `${namesOf(silent)} ${silent.length === 1 ? "does" : "do"} not respond, so there is no majority. Writes wait.`,
      advice:
        "The group resumes automatically as soon as a majority responds. If the majority is permanently lost, “raftctl recover” restarts the group from a survivor, which can lose the latest writes.",
    });
  } else if (leader === null && !state.quiescent) {
    found.push({ level: "bad", text: "The group has no leader at the moment. Writes wait for the election." });
  } else if (silent.length > 0) {
    found.push({
      level: "notice",
      text: `${namesOf(silent)} ${silent.length === 1 ? "does" : "do"} not respond. ${spare(voters.length, silent.length)}`,
      advice: "A node that returns catches up automatically. Replace one that is permanently lost.",
      replaceable: isUnavailable(state) ? [] : silent.map(({ id }) => id),
    });
  }
  const fenced = nodes.filter(({ standing }) => standing === "fenced");
  if (fenced.length > 0) {
    found.push({
      level: "bad",
      text: `The storage of ${namesOf(fenced)} was lost.`,
      advice: "Such a node neither votes nor stores entries, so replace it.",
      replaceable: isUnavailable(state) ? [] : fenced.map(({ id }) => id),
    });
  }
  found.push(...slownessIn(voters, leader));
  const apart =
    leader === null || state.quiescent ? [] : voters.filter((node) => isApart(node, leader) && !fenced.includes(node));
  if (apart.length > 0) {
    const verb = apart.length === 1 ? "does" : "do";
    found.push({
      level: "notice",
      text: `${namesOf(apart)} ${verb} not hear from ${leader}. ${spare(voters.length, silent.length + apart.length)}`,
      advice: "The nodes can't reach each other, though clients can. Replication catches up as soon as they can.",
    });
  }
  for (const { id, lag = 0, store, paused, divergence } of nodes) {
    if (divergence?.state === "rebuilding") {
      found.push({
        level: "bad",
        text: `The data of ${id} differs from the majority's.`,
        advice: "It serves nothing and does not vote until the leader has sent it a copy, which happens automatically.",
      });
    }
    if (divergence?.state === "disputed") {
      found.push({
        level: "bad",
        text: `The data of ${divergence.nodes?.join(", ")} differs, and no majority agrees.`,
        advice:
          "Nothing is replaced automatically. Decide which node is right, then remove each other one and add it again.",
      });
    }
    if (paused !== undefined) {
      found.push({
        level: "bad",
        text: `${id} has paused at entry ${paused.entry}: ${paused.reason.replace(/\.?$/, ".")}`,
        advice: `It tries again in ${formatDuration(paused.remaining_ms)}.`,
      });
    }
    if (lag > muchLag) found.push({ level: "notice", text: `${id} is ${plural(lag, "entry", "entries")} behind.` });
    if (store?.full === true) {
      found.push({
        level: "bad",
        text: `The storage of ${id} is full, so writes that enlarge it are refused.`,
        advice: "Delete keys or compact the history. Writes are accepted again within seconds.",
      });
    }
  }
  found.push(...forecastIn(nodes), ...scarcityIn(nodes));
  if (state.joint) found.push({ level: "notice", text: "A change of members is under way." });
  if (voters.length === 2) {
    found.push({
      level: "notice",
      text: "Two voters tolerate no failure: both are needed.",
      advice: "Add a third one.",
    });
  }
  if (found.length > 0) return found.toSorted((one, other) => order.indexOf(one.level) - order.indexOf(other.level));
  const all = `All ${plural(nodes.length, "node")} respond${nodes.length === 1 ? "s" : ""}.`;
  return [{ level: "good", text: nodes.length === 1 ? all.slice(4) : `${all} ${spare(voters.length, 0)}` }];
}

/** Reports slow followers. A write waits for the fastest followers that form a majority with the leader. */
function slownessIn(voters: readonly NodeState[], leader: string | null): Finding[] {
  const slow = voters.filter(({ round_trip_ms: roundTripMs }) => (roundTripMs ?? 0) >= slowMs);
  if (leader === null || slow.length === 0) return [];
  const silent = voters.filter(({ reachable }) => !reachable);
  const text = `${namesOf(slow)} ${slow.length === 1 ? "takes" : "take"} long to respond to ${leader}`;
  if (slow.length + silent.length <= toleranceOf(voters.length)) {
    return [{ level: "notice", text: `${text}. Writes do not wait for ${slow.length === 1 ? "it" : "them"}.` }];
  }
  const advice = "If this persists, make another node the leader.";
  return [{ level: "notice", text: `${text}, so writes are slow.`, advice }];
}

function isApart({ id, reachable, leader }: NodeState, present: string | null): boolean {
  return reachable && leader !== undefined && leader !== present && id !== present;
}

/** A node with little free capacity refuses large writes before it is full. */
function scarcityIn(nodes: readonly NodeState[]): Finding[] {
  const scarce = nodes.filter(({ store }) => store?.full === false && store.bytes > store.limit * scarceShare);
  if (scarce.length === 0) return [];
  return [
    {
      level: "notice",
      text: `The storage of ${namesOf(scarce)} is nearly full, so large writes may be refused.`,
      advice: "Delete keys or compact the history.",
    },
  ];
}

/** Forecasts when the first node will be full, if that is soon enough to matter. */
function forecastIn(nodes: readonly NodeState[]): Finding[] {
  const [first] = nodes
    .flatMap(({ id, store }) => (store?.full === false && store.full_in_ms !== null ? [{ id, ...store }] : []))
    .toSorted((one, other) => (one.full_in_ms ?? 0) - (other.full_in_ms ?? 0));
  if (first === undefined) return [];
  const { id, bytes, limit, full_in_ms: fullInMs } = first;
  if (bytes < limit / 4 && (fullInMs ?? 0) > nearMs) return [];
  const time = formatDuration(fullInMs ?? 0);
  return [
    {
      level: "notice",
      text: `At the current rate, ${id} will be full in ${time} (${formatBytes(bytes)} of ${formatBytes(limit)}).`,
    },
  ];
}

const listed = new Intl.ListFormat("en");
const order = ["bad", "notice", "good"];

function spare(voters: number, silent: number): string {
  const left = toleranceOf(voters) - silent;
  if (left <= 0) return "The group cannot tolerate another failure.";
  return `${left === 1 ? "One" : left} ${silent > 0 ? "more " : ""}can fail without affecting clients.`;
}

function namesOf(nodes: readonly NodeState[]): string {
  return listed.format(nodes.map(({ id }) => id));
}
