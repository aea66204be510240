/** The methods of etcd's gRPC services, each with its path in the JSON gateway. */

import * as messages from "../../../store/etcd/messages.ts";
import { type AnyMessageType, enumeration, message } from "../../../store/etcd/schema.ts";

export interface GrpcMethod {
  /**
   * `unary`, `waiting` and `healthCheck` have one response. A `waiting` call, Lock or Campaign, can wait for other
   * clients before it gets that response. The other kinds are streams, each with its own rules.
   */
  readonly kind: "unary" | "waiting" | "healthCheck" | "watch" | "keepAlive" | "observe" | "snapshot" | "healthWatch";
  /** The part of the gateway's path after `/v3/`. Empty if the proxy serves the method itself. */
  readonly path: string;
  readonly request: AnyMessageType;
  readonly response: AnyMessageType;
}

function method(
  path: string,
  request: AnyMessageType,
  response: AnyMessageType,
  kind: GrpcMethod["kind"] = "unary",
): GrpcMethod {
  return { kind, path, request, response };
}

const { emptyRequest, emptyResponse, headerResponse } = messages;

const healthRequest = message("HealthCheckRequest", { service: [1, "string"] });
const healthResponse = message("HealthCheckResponse", {
  status: [1, enumeration("ServingStatus", ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"])],
});

const services: Readonly<Record<string, Readonly<Record<string, GrpcMethod>>>> = {
  "etcdserverpb.KV": {
    Range: method("kv/range", messages.rangeRequest, messages.rangeResponse),
    Put: method("kv/put", messages.putRequest, messages.putResponse),
    DeleteRange: method("kv/deleterange", messages.deleteRangeRequest, messages.deleteRangeResponse),
    Txn: method("kv/txn", messages.txnRequest, messages.txnResponse),
    Compact: method("kv/compaction", messages.compactionRequest, headerResponse),
  },
  "etcdserverpb.Watch": {
    Watch: method("watch", messages.watchRequest, messages.watchResponse, "watch"),
  },
  "etcdserverpb.Lease": {
    LeaseGrant: method("lease/grant", messages.leaseGrantRequest, messages.leaseGrantResponse),
    LeaseRevoke: method("lease/revoke", messages.leaseRequest, headerResponse),
    LeaseKeepAlive: method("lease/keepalive", messages.leaseRequest, messages.leaseKeepAliveResponse, "keepAlive"),
    LeaseTimeToLive: method("lease/timetolive", messages.leaseTimeToLiveRequest, messages.leaseTimeToLiveResponse),
    LeaseLeases: method("lease/leases", emptyRequest, messages.leaseLeasesResponse),
  },
  "v3lockpb.Lock": {
    Lock: method("lock/lock", messages.lockRequest, messages.lockResponse, "waiting"),
    Unlock: method("lock/unlock", messages.unlockRequest, headerResponse),
  },
  "v3electionpb.Election": {
    Campaign: method("election/campaign", messages.campaignRequest, messages.campaignResponse, "waiting"),
    Proclaim: method("election/proclaim", messages.proclaimRequest, headerResponse),
    Leader: method("election/leader", messages.leaderRequest, messages.leaderResponse),
    Observe: method("election/observe", messages.leaderRequest, messages.leaderResponse, "observe"),
    Resign: method("election/resign", messages.resignRequest, headerResponse),
  },
  "etcdserverpb.Cluster": {
    MemberAdd: method("cluster/member/add", messages.memberAddRequest, messages.membersResponse),
    MemberRemove: method("cluster/member/remove", messages.memberRequest, messages.memberListResponse),
    MemberUpdate: method("cluster/member/update", messages.memberRequest, messages.memberListResponse),
    MemberList: method("cluster/member/list", messages.memberListRequest, messages.memberListResponse),
    MemberPromote: method("cluster/member/promote", messages.memberRequest, messages.memberListResponse),
  },
  "etcdserverpb.Maintenance": {
    Alarm: method("maintenance/alarm", messages.alarmRequest, messages.alarmResponse),
    Status: method("maintenance/status", emptyRequest, messages.statusResponse),
    Defragment: method("maintenance/defragment", emptyRequest, emptyResponse),
    Hash: method("maintenance/hash", emptyRequest, messages.hashResponse),
    HashKV: method("maintenance/hashkv", messages.hashRequest, messages.hashResponse),
    Snapshot: method("maintenance/snapshot", emptyRequest, messages.snapshotResponse, "snapshot"),
    MoveLeader: method("maintenance/transfer-leadership", messages.moveLeaderRequest, emptyResponse),
    Downgrade: method("maintenance/downgrade", emptyRequest, emptyResponse),
  },
  "etcdserverpb.Auth": {
    AuthEnable: method("auth/enable", emptyRequest, headerResponse),
    AuthDisable: method("auth/disable", emptyRequest, headerResponse),
    AuthStatus: method("auth/status", emptyRequest, messages.authStatusResponse),
    Authenticate: method("auth/authenticate", messages.authenticateRequest, messages.authenticateResponse),
    UserAdd: method("auth/user/add", messages.userAddRequest, headerResponse),
    UserGet: method("auth/user/get", messages.nameRequest, messages.userGetResponse),
    UserList: method("auth/user/list", emptyRequest, messages.userListResponse),
    UserDelete: method("auth/user/delete", messages.nameRequest, headerResponse),
    UserChangePassword: method("auth/user/changepw", messages.userPasswordRequest, headerResponse),
    UserGrantRole: method("auth/user/grant", messages.userGrantRequest, headerResponse),
    UserRevokeRole: method("auth/user/revoke", messages.userRevokeRequest, headerResponse),
    RoleAdd: method("auth/role/add", messages.nameRequest, headerResponse),
    RoleGet: method("auth/role/get", messages.roleRequest, messages.roleGetResponse),
    RoleList: method("auth/role/list", emptyRequest, messages.roleListResponse),
    RoleDelete: method("auth/role/delete", messages.roleRequest, headerResponse),
    RoleGrantPermission: method("auth/role/grant", messages.roleGrantRequest, headerResponse),
    RoleRevokePermission: method("auth/role/revoke", messages.roleRevokeRequest, headerResponse),
  },
  "grpc.health.v1.Health": {
    Check: method("", healthRequest, healthResponse, "healthCheck"),
    Watch: method("", healthRequest, healthResponse, "healthWatch"),
  },
};

/** Keys are the paths of gRPC, such as `/etcdserverpb.KV/Range`. */
export const grpcMethods: ReadonlyMap<string, GrpcMethod> = new Map(
  Object.entries(services).flatMap(([service, methods]) =>
    Object.entries(methods).map(([name, one]) => [`/${service}/${name}`, one] as const),
  ),
);

export function isUnary({ kind }: GrpcMethod): boolean {
  return kind === "unary" || kind === "waiting" || kind === "healthCheck";
}
