/** `/cluster/members` and `/cluster/transfer`: changes of a group's members and of its leader. */

import { readStatus } from "../../node/protocol/read-status.ts";
import { isIdentifier } from "../../support/settings/env.ts";
import { internalPath, type NodeStatus } from "../../node/protocol/calls.ts";
import type { ChangeRequest, RequestedChange, TransferAnswer } from "../../node/protocol/membership.ts";
import { notUnderstood } from "../../group/base/errors.ts";
import { idRule, readChanges, readFields, readId } from "../../store/http/members-request.ts";
import { parseJson } from "../../support/json/json.ts";
import { readNewestStatus } from "../../group/administration/node-status.ts";
import { refuseParameter } from "../../store/http/parameters.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { type AnyGroupRequest, anyGroupResource } from "../lookup/any-group.ts";

/**
 * A route that changes the members responds once the change is in force. `?force=true` overrides refusals that are only
 * warnings: two voters, a quorum with unreachable nodes, a learner that is far behind, or a node with data of another
 * group.
 */
export const memberRoutes = [
  anyGroupResource("/cluster/members", {
    GET: { query: ["consistency"], handle: listMembers },
    POST: { query: ["force"], hasBody: true, handle: (call) => change(call, () => readChanges(call.request)) },
  }),
  anyGroupResource("/cluster/members/:id", { DELETE: { query: ["force"], handle: changeOne("remove") } }),
  anyGroupResource("/cluster/members/:id/promote", { POST: { query: ["force"], handle: changeOne("promote") } }),
  anyGroupResource("/cluster/members/:id/demote", { POST: { query: ["force"], handle: changeOne("demote") } }),
  anyGroupResource("/cluster/transfer", { POST: { hasBody: true, handle: transfer } }),
];

function changeOne(action: "remove" | "promote" | "demote"): (call: AnyGroupRequest) => Promise<Response> {
  const read = (id = ""): RequestedChange[] =>
    isIdentifier(id) ? [{ action, id }] : refuseParameter("A node id", `must be ${idRule}`);
  return (call) => change(call, () => Promise.resolve(read(call.c.req.param("id"))));
}

/**
 * Lists the members. The read is linearizable by default, so that a client can find out whether a change with an
 * unknown outcome has happened. `consistency=stale` works without a leader.
 */
async function listMembers({ cluster, name, target, parameters }: AnyGroupRequest): Promise<Response> {
  const isStale = parameters.choice("consistency", ["linearizable", "stale"]) === "stale";
  const found = isStale ? await readNewestStatus(cluster, target) : await cluster.leaderStatus(target);
  return jsonResponse(200, membersJson(name, found.status), found.position);
}

async function change(
  { cluster, name, target, parameters }: AnyGroupRequest,
  read: () => Promise<readonly RequestedChange[]>,
): Promise<Response> {
  const request: ChangeRequest = { force: parameters.firmFlag("force"), changes: await read() };
  const answer = await cluster.administer(target, internalPath.members, request);
  const status = readStatus(answer.body);
  if (status === undefined) throw notUnderstood({ position: answer.position });
  return jsonResponse(200, membersJson(name, status), answer.position);
}

/** The body `{"to": "n2"}` selects the new leader. It defaults to the most up-to-date voter. */
async function transfer({ cluster, name, request, target }: AnyGroupRequest): Promise<Response> {
  const fields = await readFields(request, ["to"]);
  const to = readId(fields, "to") ?? null;
  const { body, position } = await cluster.administer(target, internalPath.transfer, { to, isChoice: true });
  const { leader, term } = (parseJson(body) ?? {}) as Partial<TransferAnswer>;
  if (typeof leader !== "string" || typeof term !== "number") throw notUnderstood({ position });
  return jsonResponse(200, { group: name, leader, term }, position);
}

function membersJson(group: string, status: NodeStatus): unknown {
  const { leader, chosenLeader, term, log, joint, members, peers } = status;
  return {
    group,
    leader,
    term,
    index: log.appliedIndex,
    joint,
    ...(chosenLeader !== undefined && { chosen_leader: chosenLeader }),
    members: members.map(({ id, role, promoting, locationHint }) => {
      const peer = peers?.find((candidate) => candidate.id === id);
      return {
        id,
        role,
        promoting,
        location_hint: locationHint ?? null,
        ...(peer !== undefined && { lag: peer.lagEntries, last_contact_ms: peer.lastContactMs }),
      };
    }),
  };
}
