/** Calls nodes, and learns the position, leader and members of their group from the responses. */

import { isIdentifier } from "../../env.ts";
import { type Consistency, internalPath, type MemberSpecification } from "../../protocol/calls.ts";
import { memberRecord } from "../../protocol/membership.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import { CallBundler } from "./call-bundler.ts";
import { ApiError } from "../errors.ts";
import { GroupView } from "./group-view.ts";
import { firstDiscoveryMs } from "./leader-search.ts";
import { type CallResult, type NodeCall, readStatus } from "./node-call.ts";
import type { Opening } from "../streams/node-stream.ts";
import type { Position } from "./position.ts";
import type { Target } from "../target.ts";

/** The outcome of a call to one of several nodes. */
export interface NodeAttempt {
  readonly member: MemberSpecification;
  readonly attempt: CallResult;
}

/** Limits the memory of an isolate that serves many groups. */
const maxGroups = 10_000;

export class GroupCalls {
  private readonly views = new BoundedMap<string, GroupView>(maxGroups);
  private readonly bundler = new CallBundler();

  view({ group }: Pick<Target, "group">): GroupView {
    return this.views.ensure(group, () => new GroupView());
  }

  /** The position of a group in its last response. The name may be anything that a client has sent. */
  lastPosition(group: string): Position | undefined {
    return this.views.get(group)?.position;
  }

  /** The nodes of a group, as the group last reported them. For an unknown group, the nodes in wrangler.toml. */
  members(target: Target): readonly MemberSpecification[] {
    return this.view(target).members ?? target.members;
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

  knownLeader(target: Target): MemberSpecification | undefined {
    const { leader } = this.view(target);
    return this.members(target).find(({ id }) => id === leader);
  }

  async call(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    const startMs = Date.now();
    const attempt = await this.bundler.call(member, call);
    // Other responses wait for further nodes, so they do not measure the latency.
    if (call.path === internalPath.status && attempt.kind === "answer") {
      this.view(call).responded(member.id, Date.now() - startMs);
    }
    this.learn(attempt, call);
    return attempt;
  }

  callEach(members: readonly MemberSpecification[], call: NodeCall): Promise<NodeAttempt[]> {
    return Promise.all(members.map(async (member) => ({ member, attempt: await this.call(member, call) })));
  }

  /** Reads the members from each status, and from refusals of nodes that were removed. */
  learn(attempt: CallResult | Opening<unknown>, { group, path }: Pick<NodeCall, "group" | "path">): void {
    if (attempt.kind === "unreachable" || attempt.kind === "overloaded" || path === memberRecord.path) return;
    const view = this.view({ group });
    view.see(attempt.position);
    const members = membersIn(attempt, path);
    const { generation, index } = attempt.position;
    if (members !== undefined) view.learn({ members, index: Number(index), generation });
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
