/**
 * Takes a group past an entry of its log at which the state machine throws on every node.
 *
 * If `apply` throws for a committed command, every node fails at the same entry, and the group stops. The decision to
 * skip it can't go through the log, because no later entry is applied. So the Worker calls the nodes directly, in three
 * steps. `ask` finds out whether a node has applied the entry, `mark` stores the skip at each node, and `decide` tells
 * them that a majority has it.
 */

import {
  internalPath,
  type NodeStatus,
  type SkipAnswer,
  type SkippedEntries,
  type SkipRequest,
} from "../../node/protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import type { ClusterClient } from "../client/cluster-client.ts";
import { ApiError } from "../base/errors.ts";
import { noAnswer } from "../client/all-members.ts";
import { idsOf, isMajority, reportGroup } from "../administration/node-status.ts";
import { type Target, within } from "../base/target.ts";
import type { ErrorMessage } from "../base/advice.ts";

/** An entry at which a node has failed. */
export interface FailingEntry {
  readonly node: string;
  readonly entry: number;
  /** The error that the state machine has thrown. */
  readonly reason: string;
}

export interface SkippedEntry {
  readonly entry: number;
  /** With `onward`, the last entry that is skipped. */
  readonly through?: number;
  /** The nodes that have stored the decision. The others learn it from them, before they reach the entry. */
  readonly nodes: readonly string[];
}

/** Limits how long one silent node delays a step. */
const maxStepMs = 2000;

/** Returns the entries at which nodes of a group have failed in the last minutes, and which they still have to apply. */
export async function failingEntries(cluster: ClusterClient, target: Target): Promise<readonly FailingEntry[]> {
  const [, statuses] = await membersOf(cluster, target);
  return statuses.flatMap(({ id, failed }) =>
    failed ? [{ node: id, entry: failed.index, reason: failed.reason }] : [],
  );
}

/**
 * Lets all nodes skip one entry, so that its command has no effect. All other entries are applied. A repeated call does
 * no harm.
 *
 * With `force`, it does without the nodes that do not respond, as before a forced recovery. With `onward`, it also
 * skips the commands after the entry, as far as the logs reach now. No node has applied any of them.
 *
 * Skipping does not help if `nextTimerMs` or `createStateMachine` throws. Deploy corrected code then.
 *
 * @throws `not_skippable` unless a node has failed at this entry and none is known to have applied it.
 * @throws `node_unreachable` without a majority of the voters, or with `onward` without all members.
 */
export async function skipEntry(
  cluster: ClusterClient,
  target: Target,
  entry: number,
  { force = false, onward = false }: { readonly force?: boolean; readonly onward?: boolean } = {},
): Promise<SkippedEntry> {
  await target.access?.guard(target, async (permit) => permit.administer());
  const [{ members }, statuses] = await membersOf(cluster, target);
  const voters = idsOf(members, "voter");
  const skipped = statuses
    .flatMap((status) => status.skipped ?? [])
    .find(({ index, lastIndex }) => index === entry && onward === (lastIndex !== undefined));
  const entries = skipped ?? entriesFrom(entry, statuses, onward);
  const named = { entry, ...(entries.lastIndex !== undefined && { through: entries.lastIndex }) };
  const step = (name: SkipRequest["step"]): Promise<Answers> =>
    askAll(cluster, target, statuses, { ...entries, step: name });
  if (skipped === undefined) {
    const asked = await step("ask");
    if (asked.applied.length > 0) throw wasApplied(entry, asked);
    if (!force && !isMajority(asked.willing, voters)) throw new ApiError("node_unreachable", noMajority);
    // A silent member with a larger disk may not have failed at this entry. It may have been the leader, and have
    // acknowledged all these commands.
    const silent = members.map(({ id }) => id).filter((id) => !asked.willing.includes(id));
    if (onward && !force && silent.length > 0) {
      const risk = `${silent.join(", ")} did not respond, and may have applied and acknowledged these entries.`;
      throw new ApiError(
        "node_unreachable",
        ({ force: flag }) => `${risk} Retry the request, or use ${flag} to give up such writes.`,
      );
    }
  }
  const marked = await step("mark");
  if (isMajority(marked.willing, voters)) {
    // A node may have applied the entry despite the first step. It may give up that state only once a majority has
    // stored the skip, which this step tells it.
    if ((await step("decide")).willing.length > 0) return { ...named, nodes: marked.willing };
  } else if (marked.applied.length > 0) {
    throw wasApplied(entry, marked);
  } else if (force && marked.willing.length > 0) {
    return { ...named, nodes: marked.willing };
  }
  throw new ApiError("node_unreachable", "Not all nodes have responded. Retry the request.", { ambiguous: true });
}

const noMajority: ErrorMessage = ({ force }) =>
  `A majority of the voters is not responding. Retry the request. If they are gone for good, use ${force}, and then recover the group.`;

/** The nodes that have responded to a step. */
interface Answers {
  readonly willing: readonly string[];
  readonly applied: readonly string[];
}

/** Returns the status of the best informed node, and those of the members of its group that respond. */
async function membersOf(cluster: ClusterClient, target: Target): Promise<[NodeStatus, readonly NodeStatus[]]> {
  const { statuses, newest, unanswered } = await reportGroup(cluster, target);
  if (newest === undefined) throw noAnswer(unanswered, "No node of the group is responding.", "node_unreachable");
  const isMember = ({ groupId, standing }: NodeStatus): boolean =>
    groupId === newest.status.groupId && standing === "member";
  return [newest.status, statuses.filter(isMember)];
}

function entriesFrom(index: number, statuses: readonly NodeStatus[], onward: boolean): SkippedEntries {
  const failures = statuses.flatMap(({ failed }) => failed ?? []);
  const failure = failures.find((one) => one.index === index);
  if (failure === undefined) {
    const others = [...new Set(failures.map((one) => one.index))];
    const advice = others.length === 0 ? "" : ` Nodes have failed at entry ${others.join(" and ")}.`;
    throw new ApiError("not_skippable", `No node has failed at entry ${index}.${advice}`);
  }
  if (!onward) return { index, term: failure.term };
  const logs = statuses.map(({ log }) => log);
  return {
    index,
    term: Math.max(...logs.map(({ lastTerm }) => lastTerm)),
    lastIndex: Math.max(...logs.map(({ lastIndex }) => lastIndex)),
  };
}

async function askAll(
  cluster: ClusterClient,
  target: Target,
  statuses: readonly NodeStatus[],
  request: SkipRequest,
): Promise<Answers> {
  // The step `ask` is not a write, so an error after it is not ambiguous.
  const limited = { ...within(target, maxStepMs), ...(request.step === "ask" && { writes: undefined }) };
  const answers = await Promise.all(
    statuses.map(async ({ id }) => {
      const attempt = await cluster.askNode(limited, id, internalPath.skip, request);
      const answer = attempt.kind === "answer" ? parseJson(attempt.body) : null;
      return { id, hasApplied: (answer as Partial<SkipAnswer> | null | undefined)?.hasApplied };
    }),
  );
  const nodesWith = (hasApplied: boolean): string[] =>
    answers.filter((answer) => answer.hasApplied === hasApplied).map(({ id }) => id);
  return { willing: nodesWith(false), applied: nodesWith(true) };
}

function wasApplied(entry: number, { applied, willing }: Answers): ApiError {
  // A change of the members needs a majority that works.
  const advice =
    applied.length > willing.length
      ? "Replace the nodes that fail at it: remove each one, and add it again."
      : "Deploy code that handles the entry on every node.";
  return new ApiError("not_skippable", `Entry ${entry} was applied by ${applied.join(", ")}. ${advice}`);
}
