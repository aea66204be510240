/** Sends a call that any node may serve to one node after another: a read, or the opening of a stream. */

import { type Consistency, internalPath, type MemberSpecification, type ReadBounds } from "../../protocol/calls.ts";
import { sentenceOf } from "../errors.ts";
import { type GroupCalls, nodeCall } from "./group-calls.ts";
import type { LeaderCalls, NodeAnswer } from "./leader-calls.ts";
import { LeaderSearch } from "./leader-search.ts";
import { type CallResult, isBadRequest, isOverloaded, type NodeCall } from "./node-call.ts";
import type { Opening } from "../streams/node-stream.ts";
import type { Position } from "./position.ts";
import { handlingOf } from "./refusals.ts";
import type { Target } from "../target.ts";

type Unserved = Exclude<CallResult, { readonly kind: "answer" }>;

interface Rounds<Served> {
  /** The nodes of the next round, in their order. */
  members(): Promise<readonly MemberSpecification[]> | readonly MemberSpecification[];
  call(member: MemberSpecification, timeoutMs: number): Promise<Served | Unserved>;
  /** Whether no further round follows these failures. */
  isLast(failures: readonly Unserved[]): boolean;
  /** Runs between two rounds. */
  prepare(): Promise<void>;
}

/** Returns the first result. Throws an `ApiError` if no node serves the call before the timeout. */
async function callInTurn<Served extends { readonly kind: "answer" | "open" }>(
  search: LeaderSearch,
  rounds: Rounds<Served>,
): Promise<Served> {
  for (;;) {
    const failures: Unserved[] = [];
    for (const member of await rounds.members()) {
      const timeoutMs = search.attemptMs;
      if (timeoutMs <= 0) throw search.exhausted();
      const result = await rounds.call(member, timeoutMs);
      if (result.kind === "answer" || result.kind === "open") return result;
      failures.push(result as Unserved);
      search.failedNode(result as Unserved);
    }
    if (failures.every(isOverloaded)) throw search.error("overloaded", "The nodes have too many streams or requests.");
    if (rounds.isLast(failures)) throw search.exhausted();
    await search.next(false);
    await rounds.prepare();
  }
}

export interface NodeQuery {
  readonly query: Uint8Array;
  /** The nodes to call, in this order. */
  readonly members: readonly MemberSpecification[];
  readonly consistency: Consistency;
  readonly bounds?: ReadBounds;
  /** Calls each node once, because the caller has another way if all fail. */
  readonly once?: boolean;
}

export async function queryNodes(
  nodes: GroupCalls,
  leaders: LeaderCalls,
  target: Target,
  { query, members, consistency, bounds = {}, once = false }: NodeQuery,
): Promise<NodeAnswer> {
  const search = new LeaderSearch(target, { path: internalPath.query, body: query, repeatable: true, bounds });
  let waitedInVain = false;
  const { body, position } = await callInTurn<Extract<CallResult, { readonly kind: "answer" }>>(search, {
    members: () => members,
    call: async (member, timeoutMs) => {
      // Only the leader knows whether the group has reached the index that this node has waited for.
      const asked = waitedInVain ? "linearizable" : consistency;
      const call = { ...nodeCall(target, internalPath.query, query, asked, timeoutMs), bounds };
      const result = await nodes.call(member, call);
      const isTimeout = result.kind === "refusal" && result.refusal.code === "timeout";
      waitedInVain = bounds.minIndex !== undefined && !waitedInVain && isTimeout;
      return result;
    },
    isLast: (failures) =>
      once || failures.every((one) => one.kind === "refusal" && handlingOf(one.refusal.code).isLasting === true),
    prepare: () => leaders.wakeFor(search),
  });
  return { body, position, ambiguous: false };
}

/** A subscription to the messages of the state machine. */
export interface SubscribeRequest {
  /** The argument for `subscribe` of the state machine. */
  readonly request: Uint8Array;
  /** The node that serves the stream. Missing: any node, preferably a follower. */
  readonly node?: string;
  /** The consistency of the state at the start of the stream. Default `linearizable`, as for a query. */
  readonly consistency?: Consistency;
  readonly bounds?: ReadBounds;
}

export interface Reached<Opened> {
  readonly opened: Opened;
  readonly position: Position;
}

/** Opens the stream at one node. */
export type Open<Opened> = (member: MemberSpecification, call: NodeCall) => Promise<Opening<Opened>>;

/** Near nodes are tried first. The leader follows, because it has the most work, and the node `avoid` is last. */
export async function openAtNode<Opened>(
  nodes: GroupCalls,
  leaders: LeaderCalls,
  target: Target,
  { request, node, consistency = "linearizable", bounds = {} }: SubscribeRequest,
  open: Open<Opened>,
  avoid?: string,
): Promise<Reached<Opened>> {
  const search = new LeaderSearch(target, { path: internalPath.subscribe, body: request, repeatable: true, bounds });
  // The discovery also measures which nodes are near.
  const isLeaderNeeded = node === undefined && consistency === "linearizable";
  if (isLeaderNeeded && nodes.knownLeader(target) === undefined) await leaders.discover(search);
  return await callInTurn<Extract<Opening<Opened>, { readonly kind: "open" }>>(search, {
    members: async () => {
      if (node !== undefined) return [await nodes.findMember(target, node)];
      const view = nodes.view(target);
      const rank = ({ id }: MemberSpecification): number => (id === avoid ? 2 : id === view.leader ? 1 : 0);
      return view.nearest(nodes.members(target)).toSorted((one, other) => rank(one) - rank(other));
    },
    call: async (member, timeoutMs) => {
      const call = { ...nodeCall(target, internalPath.subscribe, request, consistency, timeoutMs), bounds };
      const opening = await open(member, call);
      nodes.learn(opening, call);
      // A request that one node cannot read is malformed for all nodes.
      if (opening.kind === "refusal" && isBadRequest(opening)) {
        throw search.error("unavailable", sentenceOf(opening.refusal.message));
      }
      return opening;
    },
    isLast: () => false,
    prepare: async () => {
      // A quiescent group that has lost its leader elects a new one only on request.
      await leaders.discover(search);
      if (node !== undefined) await leaders.wakeFor(search);
    },
  });
}
