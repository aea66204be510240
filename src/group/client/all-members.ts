/** Calls all members of a group, for a report or to look one up. */

import { isIdentifier } from "../../support/settings/env.ts";
import { internalPath, type MemberSpecification } from "../../node/protocol/calls.ts";
import { withShare } from "../../support/memory/memory.ts";
import { Deadline, pause } from "../../support/time/time.ts";
import { ApiError, type ErrorCode } from "../base/errors.ts";
import { isVoter, walkMembers } from "../routing/health/member-walk.ts";
import { type NodeAttempt, type NodeClient, statusCall } from "../routing/node-client.ts";
import { firstDiscoveryMs } from "../routing/retry-policy.ts";
import { type CallResult, isMember, type NodeCall } from "../routing/transport/node-call.ts";
import type { Target } from "../base/target.ts";

/** The memory that a report takes for each node: the call, its answer, and what is built from that. */
const reportBytes = { status: 16 * 1024, metrics: 64 * 1024 } as const;
/** A report takes a few rounds of calls. */
export const maxReportMs = 10_000;

/**
 * Runs `work` when there is memory for a report on `nodes` nodes. Throws `overloaded` if that memory does not become
 * free within half of `timeoutMs`.
 */
export async function withReportMemory<Result>(
  { path, timeoutMs }: Pick<NodeCall, "path" | "timeoutMs">,
  nodes: number,
  work: (remainingMs: number) => Promise<Result>,
): Promise<Result> {
  const deadline = new Deadline(timeoutMs);
  const bytes = nodes * reportBytes[path === internalPath.metrics ? "metrics" : "status"];
  const refused = (): never => {
    throw new ApiError("overloaded", "Too many requests in this Worker are asking all nodes. Try again later.");
  };
  return await withShare("reports", { bytes, waitMs: timeoutMs / 2, refused }, () => work(deadline.timeoutMs));
}

/** Calls the members, also those that the responses name. Returns each with its present role. */
export async function callMembers(nodes: NodeClient, target: Target, call: NodeCall): Promise<NodeAttempt[]> {
  const attempts = new Map<string, CallResult>();
  const ids = (): string[] => nodes.members(target).map(({ id }) => id);
  const ask = async (id: string, follow: (named: string[]) => void): Promise<void> => {
    attempts.set(id, await nodes.call(nodes.member(target, id), call));
    follow(ids());
  };
  const callNew = () => walkMembers({ seeds: ids(), skipped: [...attempts.keys()], ask });
  const present = (): NodeAttempt[] =>
    nodes.members(target).flatMap((member) => {
      const attempt = attempts.get(member.id);
      return attempt === undefined ? [] : [{ member, attempt }];
    });
  await callNew();
  if ([...attempts.values()].every(({ kind }) => kind === "unreachable")) nodes.view(target).forgetMembers();
  const isMinority = call.path === internalPath.status && !hasServingMajority(present());
  if (isMinority && (await nodes.hasSuccessor(target, call.timeoutMs, [...attempts.values()]))) {
    attempts.clear();
    await callNew();
  }
  if (isMinority && mayHaveMoved(present())) {
    await nodes.askRecorded(target, call.timeoutMs);
    await callNew();
  }
  return present();
}

/** The member with this id. If it is unknown here, it may have joined since, so this asks all nodes. */
export async function findMember(nodes: NodeClient, target: Target, id: string): Promise<MemberSpecification> {
  const find = (): MemberSpecification | undefined => nodes.members(target).find((member) => member.id === id);
  const known = find();
  if (known !== undefined) return known;
  if (isIdentifier(id)) {
    const call = statusCall(target, Math.min(target.timeoutMs, firstDiscoveryMs));
    const asked = await withReportMemory(call, nodes.members(target).length, () => callMembers(nodes, target, call));
    const isSilent = asked.every(({ attempt }) => attempt.kind === "unreachable" || attempt.kind === "overloaded");
    // Another request may be reading the recorded members of the group, which can include this node.
    if (isSilent && find() === undefined) await pause(Math.min(target.timeoutMs / 4, 2 * firstDiscoveryMs));
    const joined = find();
    if (joined !== undefined) return joined;
    if (isSilent) {
      throw noAnswer(asked, `No node responded that could tell whether ${id} is a member of this group.`);
    }
  }
  const ids = nodes.members(target).map((member) => member.id);
  throw new ApiError("invalid_parameter", `node must be a member of this group: ${ids.join(", ")}.`);
}

function hasServingMajority(attempts: readonly NodeAttempt[]): boolean {
  const voters = attempts.filter(({ member }) => isVoter(member));
  return 2 * voters.filter(({ attempt }) => isMember(attempt)).length > voters.length;
}

/**
 * Whether the group may have moved to other nodes than these. A responding minority may have missed its own removal,
 * and a node that has lost its storage knows only the nodes in wrangler.toml.
 */
function mayHaveMoved(attempts: readonly NodeAttempt[]): boolean {
  const isExplained = ({ attempt }: NodeAttempt): boolean =>
    attempt.kind === "refusal"
      ? attempt.refusal.code === "deleted"
      : attempt.kind === "unreachable" && attempt.platform !== undefined;
  return !hasServingMajority(attempts) && !attempts.some(isExplained);
}

/** The error for calls that no node has answered. It names a limit of the platform instead, if that is the reason. */
export function noAnswer(attempts: readonly NodeAttempt[], message: string, code: ErrorCode = "unavailable"): ApiError {
  const [platform] = attempts.flatMap(({ attempt }) =>
    attempt.kind === "unreachable" ? (attempt.platform ?? []) : [],
  );
  return new ApiError(code, platform?.sentence ?? message, platform && { facts: { platform: platform.limit } });
}
