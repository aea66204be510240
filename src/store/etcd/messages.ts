/**
 * The messages of etcd's API, with etcd's names and field numbers, limited to the fields that are read or sent here.
 *
 * Each declaration gives the fields of one message as `name: [number, type]` (`schema.ts`). The Worker reads and writes
 * them as JSON (`message-json.ts`). The numbers are for `raftctl`, which translates gRPC with the same declarations.
 */

import { type AnyMessageType, enumeration, lazy, message, type Received, repeated, type Sent } from "./schema.ts";

/** The node that answered, and the store's revision at that time. */
export const responseHeader = message("ResponseHeader", {
  cluster_id: [1, "uint64"],
  member_id: [2, "uint64"],
  revision: [3, "int64"],
  raft_term: [4, "uint64"],
});
export type ResponseHeader = Sent<typeof responseHeader>;

export const keyValue = message("KeyValue", {
  key: [1, "bytes"],
  create_revision: [2, "int64"],
  mod_revision: [3, "int64"],
  version: [4, "int64"],
  value: [5, "bytes"],
  lease: [6, "int64"],
});
export type KeyValue = Sent<typeof keyValue>;

/** The request of methods without parameters. */
export const emptyRequest = message("EmptyRequest", {});

/** The response of methods without a result. */
export const headerResponse = message("HeaderResponse", { header: [1, responseHeader] });

export const emptyResponse = message("EmptyResponse", {});

export const rangeRequest = message("RangeRequest", {
  key: [1, "bytes"],
  range_end: [2, "bytes"],
  limit: [3, "int64"],
  revision: [4, "int64"],
  sort_order: [5, enumeration("SortOrder", ["NONE", "ASCEND", "DESCEND"])],
  sort_target: [6, enumeration("SortTarget", ["KEY", "VERSION", "CREATE", "MOD", "VALUE"])],
  serializable: [7, "bool"],
  keys_only: [8, "bool"],
  count_only: [9, "bool"],
  min_mod_revision: [10, "int64"],
  max_mod_revision: [11, "int64"],
  min_create_revision: [12, "int64"],
  max_create_revision: [13, "int64"],
});
export type RangeRequest = Received<typeof rangeRequest>;

export const rangeResponse = message("RangeResponse", {
  header: [1, responseHeader],
  kvs: [2, repeated(keyValue)],
  more: [3, "bool"],
  count: [4, "int64"],
});
export type RangeResponse = Sent<typeof rangeResponse>;

export const putRequest = message("PutRequest", {
  key: [1, "bytes"],
  value: [2, "bytes"],
  lease: [3, "int64"],
  prev_kv: [4, "bool"],
  ignore_value: [5, "bool"],
  ignore_lease: [6, "bool"],
});
export type PutRequest = Received<typeof putRequest>;

export const putResponse = message("PutResponse", { header: [1, responseHeader], prev_kv: [2, keyValue] });
export type PutResponse = Sent<typeof putResponse>;

export const deleteRangeRequest = message("DeleteRangeRequest", {
  key: [1, "bytes"],
  range_end: [2, "bytes"],
  prev_kv: [3, "bool"],
});
export type DeleteRangeRequest = Received<typeof deleteRangeRequest>;

export const deleteRangeResponse = message("DeleteRangeResponse", {
  header: [1, responseHeader],
  deleted: [2, "int64"],
  prev_kvs: [3, repeated(keyValue)],
});
export type DeleteRangeResponse = Sent<typeof deleteRangeResponse>;

/**
 * `target` selects the operand that counts. The operands are not declared as exclusive, because some clients send all
 * of them, with defaults for the unused ones.
 */
export const compare = message("Compare", {
  result: [1, enumeration("CompareResult", ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])],
  target: [2, enumeration("CompareTarget", ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"])],
  key: [3, "bytes"],
  version: [4, "int64"],
  create_revision: [5, "int64"],
  mod_revision: [6, "int64"],
  value: [7, "bytes"],
  lease: [8, "int64"],
  range_end: [64, "bytes"],
});
export type CompareRequest = Received<typeof compare>;

export interface TxnRequest {
  readonly compare: readonly CompareRequest[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

export interface TxnResponse {
  readonly header?: ResponseHeader;
  readonly succeeded?: boolean;
  readonly responses?: readonly ResponseOp[];
}

const requestOp = message(
  "RequestOp",
  {
    request_range: [1, rangeRequest],
    request_put: [2, putRequest],
    request_delete_range: [3, deleteRangeRequest],
    request_txn: [4, lazy<TxnRequest, never>((): AnyMessageType => txnRequest)],
  },
  ["request_range", "request_put", "request_delete_range", "request_txn"],
);
export type RequestOp = Received<typeof requestOp>;

const responseOp = message("ResponseOp", {
  response_range: [1, rangeResponse],
  response_put: [2, putResponse],
  response_delete_range: [3, deleteRangeResponse],
  response_txn: [4, lazy<never, TxnResponse>((): AnyMessageType => txnResponse)],
});
export type ResponseOp = Sent<typeof responseOp>;

export const txnRequest = message("TxnRequest", {
  compare: [1, repeated(compare)],
  success: [2, repeated(requestOp)],
  failure: [3, repeated(requestOp)],
});

export const txnResponse = message("TxnResponse", {
  header: [1, responseHeader],
  succeeded: [2, "bool"],
  responses: [3, repeated(responseOp)],
});

export const compactionRequest = message("CompactionRequest", { revision: [1, "int64"], physical: [2, "bool"] });

export const watchCreateRequest = message("WatchCreateRequest", {
  key: [1, "bytes"],
  range_end: [2, "bytes"],
  start_revision: [3, "int64"],
  progress_notify: [4, "bool"],
  filters: [5, repeated(enumeration("FilterType", ["NOPUT", "NODELETE"]))],
  prev_kv: [6, "bool"],
  watch_id: [7, "int64"],
  fragment: [8, "bool"],
});
export type WatchCreateRequest = Received<typeof watchCreateRequest>;

export const watchRequest = message(
  "WatchRequest",
  {
    create_request: [1, watchCreateRequest],
    cancel_request: [2, message("WatchCancelRequest", { watch_id: [1, "int64"] })],
    progress_request: [3, message("WatchProgressRequest", {})],
  },
  ["create_request", "cancel_request", "progress_request"],
);
export type WatchRequestMessage = Received<typeof watchRequest>;

export const event = message("Event", {
  type: [1, enumeration("EventType", ["PUT", "DELETE"])],
  kv: [2, keyValue],
  prev_kv: [3, keyValue],
});

export const watchResponse = message("WatchResponse", {
  header: [1, responseHeader],
  watch_id: [2, "int64"],
  created: [3, "bool"],
  canceled: [4, "bool"],
  compact_revision: [5, "int64"],
  cancel_reason: [6, "string"],
  fragment: [7, "bool"],
  events: [11, repeated(event)],
});
export type WatchResponse = Sent<typeof watchResponse>;

export const leaseGrantRequest = message("LeaseGrantRequest", { TTL: [1, "int64"], ID: [2, "int64"] });

export const leaseGrantResponse = message("LeaseGrantResponse", {
  header: [1, responseHeader],
  ID: [2, "int64"],
  TTL: [3, "int64"],
});

export const leaseRequest = message("LeaseRequest", { ID: [1, "int64"] });

export const leaseKeepAliveResponse = message("LeaseKeepAliveResponse", {
  header: [1, responseHeader],
  ID: [2, "int64"],
  TTL: [3, "int64"],
});

export const leaseTimeToLiveRequest = message("LeaseTimeToLiveRequest", { ID: [1, "int64"], keys: [2, "bool"] });

export const leaseTimeToLiveResponse = message("LeaseTimeToLiveResponse", {
  header: [1, responseHeader],
  ID: [2, "int64"],
  TTL: [3, "int64"],
  grantedTTL: [4, "int64"],
  keys: [5, repeated("bytes")],
});

export const leaseLeasesResponse = message("LeaseLeasesResponse", {
  header: [1, responseHeader],
  leases: [2, repeated(message("LeaseStatus", { ID: [1, "int64"] }))],
});

export const lockRequest = message("LockRequest", { name: [1, "bytes"], lease: [2, "int64"] });

export const lockResponse = message("LockResponse", { header: [1, responseHeader], key: [2, "bytes"] });

export const unlockRequest = message("UnlockRequest", { key: [1, "bytes"] });

/** Proves leadership in `proclaim` and `resign`. */
const leaderKey = message("LeaderKey", {
  name: [1, "bytes"],
  key: [2, "bytes"],
  rev: [3, "int64"],
  lease: [4, "int64"],
});

export const campaignRequest = message("CampaignRequest", {
  name: [1, "bytes"],
  lease: [2, "int64"],
  value: [3, "bytes"],
});

export const campaignResponse = message("CampaignResponse", { header: [1, responseHeader], leader: [2, leaderKey] });

export const leaderRequest = message("LeaderRequest", { name: [1, "bytes"] });

export const leaderResponse = message("LeaderResponse", { header: [1, responseHeader], kv: [2, keyValue] });

export const proclaimRequest = message("ProclaimRequest", { leader: [1, leaderKey], value: [2, "bytes"] });

export const resignRequest = message("ResignRequest", { leader: [1, leaderKey] });

const member = message("Member", {
  ID: [1, "uint64"],
  name: [2, "string"],
  peerURLs: [3, repeated("string")],
  clientURLs: [4, repeated("string")],
  isLearner: [5, "bool"],
});
export type MemberMessage = Sent<typeof member>;

export const memberAddRequest = message("MemberAddRequest", {
  peerURLs: [1, repeated("string")],
  isLearner: [2, "bool"],
});

export const memberRequest = message("MemberRequest", { ID: [1, "uint64"] });

export const memberListRequest = message("MemberListRequest", { linearizable: [1, "bool"] });

/** The response of all calls that return members; `member` is the added one. */
export const membersResponse = message("MembersResponse", {
  header: [1, responseHeader],
  member: [2, member],
  members: [3, repeated(member)],
});

/** In Protocol Buffers, the list has another number in the responses without an added member. */
export const memberListResponse = message("MemberListResponse", {
  header: [1, responseHeader],
  members: [2, repeated(member)],
});

const alarmType = enumeration("AlarmType", ["NONE", "NOSPACE", "CORRUPT"]);

export const alarmRequest = message("AlarmRequest", {
  action: [1, enumeration("AlarmAction", ["GET", "ACTIVATE", "DEACTIVATE"])],
  memberID: [2, "uint64"],
  alarm: [3, alarmType],
});

export const alarmResponse = message("AlarmResponse", {
  header: [1, responseHeader],
  alarms: [2, repeated(message("AlarmMember", { memberID: [1, "uint64"], alarm: [2, alarmType] }))],
});

export const statusResponse = message("StatusResponse", {
  header: [1, responseHeader],
  version: [2, "string"],
  dbSize: [3, "int64"],
  leader: [4, "uint64"],
  raftIndex: [5, "uint64"],
  raftTerm: [6, "uint64"],
  raftAppliedIndex: [7, "uint64"],
  errors: [8, repeated("string")],
  dbSizeInUse: [9, "int64"],
  isLearner: [10, "bool"],
  dbSizeQuota: [12, "int64"],
});

export const hashRequest = message("HashKVRequest", { revision: [1, "int64"] });

export const hashResponse = message("HashKVResponse", {
  header: [1, responseHeader],
  hash: [2, "uint32"],
  compact_revision: [3, "int64"],
  hash_revision: [4, "int64"],
});

export const snapshotResponse = message("SnapshotResponse", {
  header: [1, responseHeader],
  remaining_bytes: [2, "uint64"],
  blob: [3, "bytes"],
});

export const moveLeaderRequest = message("MoveLeaderRequest", { targetID: [1, "uint64"] });

export const authenticateRequest = message("AuthenticateRequest", { name: [1, "string"], password: [2, "string"] });

export const authenticateResponse = message("AuthenticateResponse", {
  header: [1, responseHeader],
  token: [2, "string"],
});

export const authStatusResponse = message("AuthStatusResponse", {
  header: [1, responseHeader],
  enabled: [2, "bool"],
  authRevision: [3, "uint64"],
});

export const userAddRequest = message("AuthUserAddRequest", {
  name: [1, "string"],
  password: [2, "string"],
  options: [3, message("UserAddOptions", { no_password: [1, "bool"] })],
});

export const userPasswordRequest = message("AuthUserChangePasswordRequest", {
  name: [1, "string"],
  password: [2, "string"],
});

export const userGrantRequest = message("AuthUserGrantRoleRequest", { user: [1, "string"], role: [2, "string"] });

export const userRevokeRequest = message("AuthUserRevokeRoleRequest", { name: [1, "string"], role: [2, "string"] });

/** The request of methods that need only the name of a user or of a new role. */
export const nameRequest = message("NameRequest", { name: [1, "string"] });

export const roleRequest = message("RoleRequest", { role: [1, "string"] });

export const userGetResponse = message("AuthUserGetResponse", {
  header: [1, responseHeader],
  roles: [2, repeated("string")],
});

export const userListResponse = message("AuthUserListResponse", {
  header: [1, responseHeader],
  users: [2, repeated("string")],
});

export const roleListResponse = message("AuthRoleListResponse", {
  header: [1, responseHeader],
  roles: [2, repeated("string")],
});

const permission = message("Permission", {
  permType: [1, enumeration("PermissionType", ["READ", "WRITE", "READWRITE"])],
  key: [2, "bytes"],
  range_end: [3, "bytes"],
});

export const roleGetResponse = message("AuthRoleGetResponse", {
  header: [1, responseHeader],
  perm: [2, repeated(permission)],
});

export const roleGrantRequest = message("AuthRoleGrantPermissionRequest", {
  name: [1, "string"],
  perm: [2, permission],
});

export const roleRevokeRequest = message("AuthRoleRevokePermissionRequest", {
  role: [1, "string"],
  key: [2, "bytes"],
  range_end: [3, "bytes"],
});
