/** etcd's Cluster service: a group's members with the ids and addresses that etcd's clients use. */

import type { GroupStatus } from "../../../group/routing/transport/node-call.ts";
import { readStatus } from "../../../node/protocol/read-status.ts";
import { isIdentifier } from "../../../support/settings/env.ts";
import { internalPath, type MemberStatus, type NodeStatus } from "../../../node/protocol/calls.ts";
import type { ChangeRequest, RequestedChange } from "../../../node/protocol/membership.ts";
import { notUnderstood } from "../../../group/base/errors.ts";
import { readNewestStatus } from "../../../group/administration/node-status.ts";
import { type Call, header, memberIdOf } from "../call.ts";
import type {
  MemberMessage,
  memberAddRequest,
  memberListRequest,
  memberRequest,
  membersResponse,
} from "../messages.ts";
import type { Received, Sent } from "../schema.ts";
import { invalidArgument, StatusError, unimplemented } from "../status.ts";

type MemberRequest = Received<typeof memberRequest>;
type MembersResponse = Sent<typeof membersResponse>;

/** A peer URL only names a node: its host is the node's id. */
const peerUrl = /^https?:\/\/([^/:]+):\d{1,5}$/;

/** As in etcd, a list that need not be linearizable comes from any node. */
export async function list(call: Call, { linearizable }: Received<typeof memberListRequest>): Promise<MembersResponse> {
  return membersOf(call, await (linearizable ? call.cluster.leaderStatus(call.target) : newestStatus(call)));
}

/** Returns only the address of the call, where a client without a token can authenticate. */
export function listUnauthenticated({ url }: Call): Promise<MembersResponse> {
  return Promise.resolve({ header: {}, members: [{ clientURLs: [url] }] });
}

/** A new voter joins as a learner, catches up, and is then promoted automatically. */
export async function add(call: Call, request: Received<typeof memberAddRequest>): Promise<MembersResponse> {
  const [url = ""] = request.peerURLs;
  const id = peerUrl.exec(url)?.[1] ?? "";
  if (request.peerURLs.length !== 1 || !isIdentifier(id)) throw badUrls();
  const role = request.isLearner ? "learner" : "voter";
  const changed = await change(call, { action: "add", id, role, promote: !request.isLearner });
  const added = changed.status.members.find((member) => member.id === id);
  return { ...membersOf(call, changed), ...(added !== undefined && { member: memberOf(call, added) }) };
}

export function remove(call: Call, request: MemberRequest): Promise<MembersResponse> {
  return changeMember(call, request, "remove");
}

export function promote(call: Call, request: MemberRequest): Promise<MembersResponse> {
  return changeMember(call, request, "promote");
}

/** A node is found by its name, so it has no address to update. */
export async function update(call: Call, { ID }: MemberRequest): Promise<never> {
  const { status } = await call.cluster.leaderStatus(call.target);
  if (findMember(call, status, ID) === undefined) throw unknownMember();
  throw unimplemented("a node is found by its name and has no address to update");
}

async function changeMember(call: Call, { ID }: MemberRequest, action: "remove" | "promote"): Promise<MembersResponse> {
  const { status } = await call.cluster.leaderStatus(call.target);
  const member = findMember(call, status, ID);
  if (member === undefined) throw unknownMember();
  return membersOf(call, await change(call, { action, id: member.id }));
}

export function findMember(call: Call, { members }: NodeStatus, id: bigint): MemberStatus | undefined {
  return members.find((member) => memberIdOf(call.target.group, member.id) === String(id));
}

/** The status from the node with the newest state. */
export function newestStatus({ cluster, target }: Call): Promise<GroupStatus> {
  return readNewestStatus(cluster, target);
}

/** Resolves when the change is in force. */
async function change({ cluster, target }: Call, requested: RequestedChange): Promise<GroupStatus> {
  const request: ChangeRequest = { force: false, changes: [requested] };
  const answer = await cluster.administer(target, internalPath.members, request);
  const status = readStatus(answer.body);
  if (status !== undefined) return { status, position: answer.position };
  throw notUnderstood({ position: answer.position });
}

function membersOf(call: Call, { status, position }: GroupStatus): MembersResponse {
  return { header: header(call, { position }), members: status.members.map((member) => memberOf(call, member)) };
}

/**
 * Clients send their later calls to the `clientURLs` of the members, so each member gets the URL that the client has
 * just called.
 */
function memberOf({ target, url }: Call, { id, role }: MemberStatus): MemberMessage {
  return {
    ID: memberIdOf(target.group, id),
    name: id,
    peerURLs: [`http://${id}:2380`],
    clientURLs: [url],
    isLearner: role === "learner",
  };
}

function unknownMember(): StatusError {
  return new StatusError("notFound", "etcdserver: member not found");
}

function badUrls(): StatusError {
  return invalidArgument("etcdserver: given member URLs are invalid");
}
