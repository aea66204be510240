/** The methods of etcd's API by their gateway paths. */

import type { Role } from "../service/access/access.ts";
import { manyToMany, type Method, oneToMany, unary } from "./method.ts";
import * as messages from "./messages.ts";
import * as auth from "./services/auth.ts";
import * as cluster from "./services/cluster.ts";
import * as election from "./services/election.ts";
import * as kv from "./services/kv.ts";
import * as lease from "./services/lease.ts";
import * as lock from "./services/lock.ts";
import * as maintenance from "./services/maintenance.ts";
import * as users from "./services/users.ts";
import { watch } from "./services/watch.ts";
import { unimplemented } from "./status.ts";

const { emptyRequest, emptyResponse, headerResponse } = messages;

const revokeLease = unary(messages.leaseRequest, headerResponse, lease.revoke);
const timeToLive = unary(messages.leaseTimeToLiveRequest, messages.leaseTimeToLiveResponse, lease.timeToLive);
const leases = unary(emptyRequest, messages.leaseLeasesResponse, lease.leases);
const hash = unary(messages.hashRequest, messages.hashResponse, maintenance.hash);

/** Open to callers without a token or with an expired one. */
export const authenticatePath = "auth/authenticate";

/** Keys are the part of the path after `/v3/`. */
export const methods: ReadonlyMap<string, Method> = new Map<string, Method>([
  ["kv/range", unary(messages.rangeRequest, messages.rangeResponse, kv.range)],
  ["kv/put", unary(messages.putRequest, messages.putResponse, kv.put)],
  ["kv/deleterange", unary(messages.deleteRangeRequest, messages.deleteRangeResponse, kv.deleteRange)],
  ["kv/txn", unary(messages.txnRequest, messages.txnResponse, kv.txn)],
  ["kv/compaction", unary(messages.compactionRequest, headerResponse, kv.compact)],

  ["watch", manyToMany(messages.watchRequest, messages.watchResponse, watch)],

  ["lease/grant", unary(messages.leaseGrantRequest, messages.leaseGrantResponse, lease.grant)],
  ["lease/revoke", revokeLease],
  ["kv/lease/revoke", revokeLease],
  ["lease/keepalive", manyToMany(messages.leaseRequest, messages.leaseKeepAliveResponse, lease.keepAlive)],
  ["lease/timetolive", timeToLive],
  ["kv/lease/timetolive", timeToLive],
  ["lease/leases", leases],
  ["kv/lease/leases", leases],

  ["lock/lock", unary(messages.lockRequest, messages.lockResponse, lock.lock)],
  ["lock/unlock", unary(messages.unlockRequest, headerResponse, lock.unlock)],
  ["election/campaign", unary(messages.campaignRequest, messages.campaignResponse, election.campaign)],
  ["election/proclaim", unary(messages.proclaimRequest, headerResponse, election.proclaim)],
  ["election/resign", unary(messages.resignRequest, headerResponse, election.resign)],
  ["election/leader", unary(messages.leaderRequest, messages.leaderResponse, election.currentLeader)],
  ["election/observe", oneToMany(messages.leaderRequest, messages.leaderResponse, election.observeLeaders)],

  ["cluster/member/list", unary(messages.memberListRequest, messages.membersResponse, cluster.list)],
  ["cluster/member/add", unary(messages.memberAddRequest, messages.membersResponse, cluster.add)],
  ["cluster/member/remove", unary(messages.memberRequest, messages.membersResponse, cluster.remove)],
  ["cluster/member/promote", unary(messages.memberRequest, messages.membersResponse, cluster.promote)],
  ["cluster/member/update", unary(messages.memberRequest, messages.membersResponse, cluster.update)],

  ["maintenance/status", unary(emptyRequest, messages.statusResponse, maintenance.status)],
  ["maintenance/alarm", unary(messages.alarmRequest, messages.alarmResponse, maintenance.alarm)],
  ["maintenance/defragment", unary(emptyRequest, emptyResponse, () => Promise.resolve({}))],
  ["maintenance/hash", hash],
  ["maintenance/hashkv", hash],
  ["maintenance/snapshot", oneToMany(emptyRequest, messages.snapshotResponse, maintenance.snapshot)],
  ["maintenance/transfer-leadership", unary(messages.moveLeaderRequest, emptyResponse, maintenance.transferLeadership)],
  ["maintenance/downgrade", unary(emptyRequest, emptyResponse, downgrade)],

  [authenticatePath, unary(messages.authenticateRequest, messages.authenticateResponse, auth.authenticate)],
  ["auth/enable", unary(emptyRequest, headerResponse, auth.enable)],
  ["auth/disable", unary(emptyRequest, headerResponse, auth.disable)],
  ["auth/status", unary(emptyRequest, messages.authStatusResponse, auth.authStatus)],
  ["auth/user/add", unary(messages.userAddRequest, headerResponse, users.addUser)],
  ["auth/user/get", unary(messages.nameRequest, messages.userGetResponse, users.getUser)],
  ["auth/user/list", unary(emptyRequest, messages.userListResponse, users.listUsers)],
  ["auth/user/delete", unary(messages.nameRequest, headerResponse, users.deleteUser)],
  ["auth/user/changepw", unary(messages.userPasswordRequest, headerResponse, users.changePassword)],
  ["auth/user/grant", unary(messages.userGrantRequest, headerResponse, users.grantRole)],
  ["auth/user/revoke", unary(messages.userRevokeRequest, headerResponse, users.revokeRole)],
  ["auth/role/add", unary(messages.nameRequest, headerResponse, users.addRole)],
  ["auth/role/get", unary(messages.roleRequest, messages.roleGetResponse, users.getRole)],
  ["auth/role/list", unary(emptyRequest, messages.roleListResponse, users.listRoles)],
  ["auth/role/delete", unary(messages.roleRequest, headerResponse, users.deleteRole)],
  ["auth/role/grant", unary(messages.roleGrantRequest, headerResponse, users.grantPermission)],
  ["auth/role/revoke", unary(messages.roleRevokeRequest, headerResponse, users.revokePermission)],
]);

/**
 * The minimum role for methods that read before they change something. It is checked first, because otherwise a caller
 * without that role could get an error of the read instead of the refusal.
 */
export const rolesOfMethods: ReadonlyMap<string, Role> = new Map<string, Role>([
  ...["lock/unlock", "election/proclaim", "election/resign"].map((path) => [path, "writer"] as const),
  ...["add", "remove", "promote", "update"].map((action) => [`cluster/member/${action}`, "admin"] as const),
  ["maintenance/transfer-leadership", "admin"],
  ...["enable", "disable", "user/list", "role/list"].map((path) => [`auth/${path}`, "admin"] as const),
  ...["add", "delete", "changepw", "grant", "revoke"].map((action) => [`auth/user/${action}`, "admin"] as const),
  ...["add", "delete", "grant", "revoke"].map((action) => [`auth/role/${action}`, "admin"] as const),
]);

/** The methods whose calls `routes.ts` logs with their author. Changes of users and roles are logged separately. */
export const administeringMethods: ReadonlySet<string> = new Set([
  ...[...methods.keys()].filter((path) => path.startsWith("cluster/") && path !== "cluster/member/list"),
  ...["snapshot", "transfer-leadership"].map((action) => `maintenance/${action}`),
  "kv/compaction",
]);

/**
 * The handlers that replace those of `methods` for a caller without a token. Clients call these methods before they
 * authenticate.
 */
export const unauthenticatedMethods: ReadonlyMap<string, Method> = new Map<string, Method>([
  ["cluster/member/list", unary(messages.memberListRequest, messages.membersResponse, cluster.listUnauthenticated)],
]);

function downgrade(): Promise<never> {
  return Promise.reject(unimplemented("there is no earlier version to downgrade to"));
}
