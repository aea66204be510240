/** Finds a node that opens a connection, for a watch or for commands. */

import { internalPath, type MemberSpecification } from "../../node/protocol/calls.ts";
import type { Target } from "../base/target.ts";
import { notUnderstood, withPeriod } from "../base/errors.ts";
import { findMember } from "./all-members.ts";
import { askLeader, LeaderSearch } from "../routing/leader-search.ts";
import type { NodeClient } from "../routing/node-client.ts";
import { NodeRounds, wakeLeader } from "../routing/node-rounds.ts";
import { readCall, RetryLoop } from "../routing/retry-loop.ts";
import { isBadRequest, type NodeCall, type Opened, type Opening } from "../routing/transport/node-call.ts";
import { openNodeSocket } from "../streams/node-stream.ts";
import type { SubscribeRequest } from "../streams/subscription.ts";

/**
 * Opens the connection of a watch. Near nodes are tried first, and the node `avoid` last. Among equally near nodes the
 * leader comes last, because it has the most work.
 */
export async function openAtNode<Stream>(
  nodes: NodeClient,
  target: Target,
  { request, node, consistency = "linearizable", bounds = {} }: SubscribeRequest,
  open: (member: MemberSpecification, call: NodeCall, headers: Record<string, string>) => Promise<Opening<Stream>>,
  headers: Record<string, string>,
  avoid?: string,
): Promise<Opened<Stream>> {
  const search = new LeaderSearch(new RetryLoop(nodes, target, readCall(internalPath.subscribe, request, bounds)));
  const needsLeader = consistency === "linearizable" || bounds.maxStalenessMs !== undefined;
  // A discovery calls all nodes of the group to find their leader. It also measures which nodes are near.
  const isLeaderNeeded = node === undefined && consistency === "linearizable" && nodes.location === null;
  if (isLeaderNeeded && nodes.knownLeader(target) === undefined) await search.discover();
  const route = new NodeRounds<Opened<Stream>>(search, {
    needsLeader,
    known: () => nodes.members(target),
    members: async () => {
      if (node !== undefined) return [await findMember(nodes, target, node)];
      const view = nodes.view(target);
      const near = nodes.forReading(target, withLast(view.nearest(nodes.members(target)), view.leader));
      return withLast(near, avoid);
    },
    call: async (member) => {
      const attempt = search.loop.nextCall(consistency);
      const opening = await nodes.open(target, member, attempt, (call) => open(member, call, headers));
      // A request that one node cannot read is malformed for all nodes.
      if (opening.kind === "refusal" && isBadRequest(opening)) {
        throw search.loop.error("unavailable", withPeriod(opening.refusal.message));
      }
      return opening;
    },
    prepare: async () => {
      // A quiescent group that has lost its leader elects a new one only on request.
      await search.discover();
      // The discovery still names the last leader of a deleted group.
      if (node !== undefined || search.loop.state.failure === "group_deleted") {
        await wakeLeader(search.loop, needsLeader);
      }
    },
  });
  return await search.loop.run(route);
}

export async function openAtLeader(
  nodes: NodeClient,
  target: Target,
  body: Uint8Array,
  headers: Record<string, string>,
): Promise<Response> {
  let opened: Response | undefined;
  const call = readCall(internalPath.stream, body);
  const { position } = await askLeader(nodes, target, call, async (member, attempt) => {
    const opening = await nodes.open(target, member, attempt, (sent) => openNodeSocket(member, sent, headers));
    if (opening.kind !== "open") return opening;
    ({ opened } = opening);
    return { kind: "answer", body: new Uint8Array(0), position: opening.position };
  });
  if (opened === undefined) throw notUnderstood({ position });
  return opened;
}

function withLast(members: readonly MemberSpecification[], last: string | null | undefined): MemberSpecification[] {
  return members.toSorted((one, other) => Number(one.id === last) - Number(other.id === last));
}
