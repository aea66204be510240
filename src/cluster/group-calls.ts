/** Calls nodes, and learns the position, leader and members of their group from the responses. */

import { isIdentifier } from "../env.ts";
import { type Consistency, internalPath, type MemberSpecification, objectName } from "../protocol/calls.ts";
import { CallBundler } from "./call-bundler.ts";
import { ApiError } from "./errors.ts";
import { GroupViews, LatencyTracker } from "./group-views.ts";
import { firstDiscoveryMs } from "./leader-search.ts";
import type { CallResult, NodeCall } from "./node-call.ts";
import { readStatus } from "./node-status.ts";
import type { Opening } from "./node-stream.ts";
import type { Position } from "./position.ts";
import type { Target } from "./target.ts";

/** The outcome of a call to one of several nodes. */
export interface NodeAttempt {
  readonly member: MemberSpecification;
  readonly attempt: CallResult;
}

export class GroupCalls {
  private readonly views = new GroupViews();
  private readonly latencies = new LatencyTracker();
  private readonly bundler = new CallBundler();

  /** The position of the group in the last response to this isolate. */
  lastPosition(group: string): Position | undefined {
    return this.views.position(group);
  }

  /** The nodes of a group, as the group last reported them. For an unknown group, the nodes in wrangler.toml. */
  members({ group, members }: Target): readonly MemberSpecification[] {
    return this.reportedMembers(group) ?? members;
  }

  /** The member with this id. If it is unknown here, it may have joined since, so this asks all nodes. */
  async findMember(target: Target, id: string): Promise<MemberSpecification> {
    const find = (): MemberSpecification | undefined => this.members(target).find((member) => member.id === id);
    const known = find();
    if (known !== undefined) return known;
    if (isIdentifier(id)) {
      const timeoutMs = Math.min(target.timeoutMs, firstDiscoveryMs);
      await this.callEach(this.members(target), nodeCall(target, internalPath.status, null, "stale", timeoutMs));
    }
    const joined = find();
    if (joined !== undefined) return joined;
    const ids = this.members(target).map((member) => member.id);
    throw new ApiError("invalid_parameter", `node must be a member of this group: ${ids.join(", ")}.`);
  }

  /** The nodes of a group, as the group last reported them. */
  reportedMembers(group: string): readonly MemberSpecification[] | undefined {
    return this.views.members(group);
  }

  /** No known member responds: start again with the nodes in wrangler.toml. */
  forgetMembers(group: string): void {
    this.views.forgetMembers(group);
  }

  /** Whether a node has named a leader, even one that is not a known member. */
  isLeaderNamed({ group }: Target): boolean {
    return this.views.leader(group) !== null;
  }

  knownLeader(target: Target): MemberSpecification | undefined {
    const leader = this.views.leader(target.group);
    return leader === null ? undefined : this.members(target).find((member) => member.id === leader);
  }

  /** Sorts nodes of a group by latency, the nearest first. */
  nearest({ group }: Target, members: readonly MemberSpecification[]): MemberSpecification[] {
    return this.latencies.sort(members, ({ id }) => objectName(group, id));
  }

  /** Forgets this node as leader. Does nothing if another leader is known by now. */
  forgetLeader({ group }: Target, node: string): void {
    this.views.forgetLeader(group, node);
  }

  async call(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    const startMs = Date.now();
    const attempt = await this.bundler.call(member, call);
    // Other responses wait for further nodes, so they do not measure the latency.
    if (call.path === internalPath.status && attempt.kind === "answer") {
      this.latencies.answered(objectName(call.group, member.id), Date.now() - startMs);
    }
    this.learn(attempt, call);
    return attempt;
  }

  callEach(members: readonly MemberSpecification[], call: NodeCall): Promise<NodeAttempt[]> {
    return Promise.all(members.map(async (member) => ({ member, attempt: await this.call(member, call) })));
  }

  /** Reads the members from each status, and from refusals of nodes that were removed. */
  learn(attempt: CallResult | Opening<unknown>, { group, path }: Pick<NodeCall, "group" | "path">): void {
    if (attempt.kind === "unreachable" || attempt.kind === "overloaded") return;
    this.views.see(group, attempt.position);
    const members = membersIn(attempt, path);
    const { generation, index } = attempt.position;
    if (members !== undefined) this.views.learn(group, { members, index: Number(index), generation });
  }
}

function membersIn(
  attempt: Exclude<CallResult | Opening<unknown>, { kind: "unreachable" | "overloaded" }>,
  path: NodeCall["path"],
): readonly MemberSpecification[] | undefined {
  if (attempt.kind === "refusal") return attempt.refusal.members;
  const isStatus = path === internalPath.status || path === internalPath.found;
  return attempt.kind === "answer" && isStatus ? readStatus(attempt.body)?.members : undefined;
}

export function nodeCall(
  target: Target,
  path: NodeCall["path"],
  body: Uint8Array | null,
  consistency: Consistency,
  timeoutMs: number,
): NodeCall {
  const { env, group, keepAlive } = target;
  const rate = target.rate?.take(path);
  return {
    env,
    group,
    path,
    body,
    consistency,
    timeoutMs,
    ...(keepAlive && { keepAlive }),
    ...(rate !== undefined && { rate }),
  };
}
