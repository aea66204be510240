/** Sends reads that nodes other than the leader can serve. */

import {
  type Consistency,
  internalPath,
  type MemberSpecification,
  type ReadBounds,
} from "../../node/protocol/calls.ts";
import { Deadline } from "../../support/time/time.ts";
import { countdown, type Target } from "../base/target.ts";
import { ApiError } from "../base/errors.ts";
import { askLeader, LeaderSearch } from "../routing/leader-search.ts";
import type { NodeClient } from "../routing/node-client.ts";
import { NodeRounds, wakeLeader } from "../routing/node-rounds.ts";
import { QuorumRead } from "../routing/quorum-read.ts";
import { handlingOf } from "../routing/refusals.ts";
import { readCall, RetryLoop } from "../routing/retry-loop.ts";
import type { CallResult, NodeAnswer, Unserved } from "../routing/transport/node-call.ts";

/** @inline */
export interface NodeQuery {
  readonly query: Uint8Array;
  /** The nodes that may serve it. The nearest one is called first. By default the group's members, as they become known. */
  readonly members?: readonly MemberSpecification[];
  readonly consistency: Consistency;
  readonly bounds?: ReadBounds;
  /** Calls each node only once, without retries. It is for a caller that has a fallback if all nodes fail. */
  readonly once?: boolean;
}

export async function askMajorityOrLeader(
  nodes: NodeClient,
  target: Target,
  query: Uint8Array,
  bounds: ReadBounds,
): Promise<NodeAnswer> {
  const left = countdown(target);
  const answer = await new QuorumRead(nodes, target).run(query);
  if (answer === undefined || Number(answer.position.index) < (bounds.minIndex ?? 0)) {
    return await askLeader(nodes, left(), readCall(internalPath.query, query, bounds));
  }
  target.writes?.answered(target.group, answer.position.generation);
  return answer;
}

/** Sends the query to one node after another, and returns the first result. */
export async function askInOrder(
  nodes: NodeClient,
  target: Target,
  { query, members, consistency, bounds = {}, once = false }: NodeQuery,
): Promise<NodeAnswer> {
  const search = new LeaderSearch(new RetryLoop(nodes, target, readCall(internalPath.query, query, bounds)));
  const known = (): readonly MemberSpecification[] => members ?? nodes.members(target);
  const needsLeader = consistency === "linearizable" || bounds.maxStalenessMs !== undefined;
  let waitedInVain = false;
  const route = new NodeRounds<Exclude<CallResult, Unserved>>(search, {
    needsLeader,
    known,
    members: () => nodes.forReading(target, known()),
    call: async (member) => {
      const startMs = Date.now();
      // If the last node has timed out waiting for `minIndex`, the group may never have reached that index. Only the
      // leader knows, so the next attempt is linearizable.
      const result = await nodes.call(member, search.loop.nextCall(waitedInVain ? "linearizable" : consistency));
      if (result.kind === "answer" && known().length > 1) nodes.reconsider(target, member, Date.now() - startMs);
      const isTimeout = result.kind === "refusal" && result.refusal.code === "timeout";
      waitedInVain = bounds.minIndex !== undefined && !waitedInVain && isTimeout;
      return result;
    },
    isLast: (failures) =>
      once || failures.every((one) => one.kind === "refusal" && handlingOf(one.refusal.code).isLasting === true),
    prepare: async () => {
      // The group may have moved to nodes that only its records name.
      if (members === undefined && search.loop.state.failure === "unavailable") await search.discover();
      else await wakeLeader(search.loop, needsLeader);
    },
  });
  const { body, position } = await search.loop.run(route);
  return { body, position, ambiguous: false };
}

/** Makes a stale read at the nearest node whose state satisfies `bounds`, and falls back to the leader. */
export async function askNearest(
  nodes: NodeClient,
  target: Target,
  query: Uint8Array,
  bounds: ReadBounds,
): Promise<NodeAnswer> {
  const deadline = new Deadline(target.timeoutMs);
  try {
    return await askInOrder(nodes, target, { query, consistency: "stale", bounds, once: true });
  } catch (error) {
    // No node is certain to be recent enough. The leader is, and it can be found or elected in the remaining time.
    const timeoutMs = deadline.remainingMs;
    if (timeoutMs <= 0 || (error instanceof ApiError && error.code === "future_index")) throw error;
    return await askLeader(nodes, { ...target, timeoutMs }, readCall(internalPath.query, query, bounds));
  }
}
