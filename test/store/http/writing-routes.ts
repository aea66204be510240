/** Sample requests for each route that can write, in the HTTP API and in etcd's. */

import { describeOperations } from "../../../src/deployment/openapi/document.ts";
import { memberIdOf } from "../../../src/store/etcd/call.ts";
import { methods } from "../../../src/store/etcd/methods.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";

export interface Operation {
  readonly method: string;
  /** Without `http://localhost/`. `{token}` is the id of the token that `before` has created. */
  readonly path: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** What must exist besides the common state. */
  readonly before?: readonly Operation[];
  readonly isLeaderless?: true;
  /** Whether the nodes report that they have failed at entry 9. */
  readonly isStuck?: true;
  /** Whether a success may leave some bookkeeping to a cron trigger. */
  readonly endsLater?: true;
  /** Whether a repetition puts its key again, so that the clean-up after the lost attempt spares it. */
  readonly putsAgain?: true;
}

const once = { "idempotency-key": "once" };

function rest(method: string, path: string, body?: unknown, more: Partial<Operation> = {}): Operation {
  const text = typeof body === "string" || body === undefined ? body : JSON.stringify(body);
  return { method, path: `v1/${path}`, ...(text !== undefined && { body: text }), ...more };
}

function keyed(method: string, path: string, body?: unknown, before: readonly Operation[] = []): Operation {
  return rest(method, path, body, { headers: once, before });
}

function etcd(path: string, body: object, before: readonly Operation[] = []): Operation {
  return { method: "POST", path: `v3/${path}`, body: JSON.stringify(body), before };
}

/** The state from which each sample starts. */
export const commonState: readonly Operation[] = [
  rest("POST", "leases?ttl=600s&id=7"),
  rest("POST", "leases?ttl=600s&id=8"),
  rest("PUT", "kv/a", "old"),
  rest("POST", "elections/e/campaign?lease=7", "value"),
  rest("POST", "locks/held?lease=7", "value"),
  etcd("election/campaign", { name: btoa("e"), lease: "7", value: btoa("a") }),
];

const token = { before: [rest("POST", "tokens", { name: "ann", role: "reader" })] };
const backup = [rest("PUT", "groups/copy", {}), rest("POST", "backups")];
const refill = '{"delete":{"prefix":"cart/"}}\n{"get":{"key":"cart/tea"}}\n{"put":{"key":"cart/tea","value":"1"}}';
// A long value ends a call, so this takes two of them.
const dump = ["b", "c", "b"]
  .map((key) => JSON.stringify({ key, value: "v".repeat(key === "b" ? 140_000 : 1) }))
  .join("\n");

/** By the ids of the operations. Empty for one that writes nothing to a group. */
const restSamples: Readonly<Record<string, readonly Operation[]>> = {
  putKey: [rest("PUT", "kv/a", "new"), keyed("PUT", "kv/a", "new")],
  deleteKey: [keyed("DELETE", "kv/a")],
  deleteKeys: [keyed("DELETE", "kv?prefix=a")],
  incrementKey: [keyed("POST", "kv/n/increment")],
  revertKey: [keyed("POST", "kv/a?revert=2")],
  copyKeys: [keyed("POST", "copy", { key: "a", to: "b" }), rest("POST", "copy", { prefix: "a", to: "b", revision: 2 })],
  moveKeys: [keyed("POST", "move", { key: "a", to: "b" }), rest("POST", "move", { prefix: "a", to: "b" })],
  getKeys: [],
  transact: [keyed("POST", "txn", '{"then":[{"put":{"key":"a","value":"b"}}]}')],
  writeAll: [keyed("POST", "batch", refill), rest("POST", "batch", '{"increment":{"key":"n"}}\n{"get":{"key":"n"}}')],
  compact: [keyed("POST", "compact", { revision: 2 })],
  openSession: [rest("POST", "sessions")],
  closeSession: [rest("DELETE", "sessions/{session}", undefined, { before: [rest("POST", "sessions")] })],
  importKeys: [keyed("POST", "import", dump), keyed("POST", "import?if_absent=true", '{"key":"a","value":"1"}')],
  makeBackup: [],
  acceptEmptyObjects: [],
  backUpObject: [],
  call: [],
  retryWork: [],
  cancelWork: [],
  restoreObject: [],
  restore: [keyed("POST", "restore?into=copy", undefined, backup)],
  acceptEmpty: [rest("POST", "accept-empty")],
  abandonRestores: [rest("DELETE", "restore")],
  putGroup: [rest("PUT", "groups/copy", { keep_revisions: 500 })],
  deleteGroup: [rest("DELETE", "groups/copy?confirm=copy", undefined, { endsLater: true })],
  grantLease: [rest("POST", "leases?ttl=60s"), rest("POST", "leases?ttl=60s&id=99")],
  keepLeaseAlive: [rest("POST", "leases/7/keepalive")],
  enterQueue: [
    rest("POST", "leases/99/place?kind=locks&name=free&ttl=60s", "", { putsAgain: true }),
    rest("POST", "leases/8/place?kind=permits&name=p&slots=2", "", { putsAgain: true }),
  ],
  awaitTurn: [],
  revokeLease: [rest("DELETE", "leases/7"), keyed("DELETE", "leases/7")],
  takeLock: [
    ...["free?ttl=60s", "free?lease=8", "held?lease=8", "held?lease=8&wait=20ms", "held?ttl=60s&wait=20ms"].map(
      (path) => rest("POST", `locks/${path}`),
    ),
    rest("POST", "locks/held?lease=7", "another value"),
  ],
  renewLock: [rest("POST", "locks/held/renew?lease=7")],
  releaseLock: [rest("DELETE", "locks/held?lease=7")],
  campaign: [
    rest("POST", "elections/e/campaign?lease=7", "another value"),
    rest("POST", "elections/e/campaign?lease=8&wait=20ms", "second"),
  ],
  proclaim: [rest("POST", "elections/e/proclaim?lease=7", "another value")],
  renewCandidacy: [rest("POST", "elections/e/renew?lease=7")],
  resign: [rest("POST", "elections/e/resign?lease=7")],
  limit: [keyed("POST", "limits/l?max=1&window=1m"), rest("POST", "limits/l?max=1&window=1m&sliding")],
  resetLimit: [keyed("DELETE", "limits/l", undefined, [rest("POST", "limits/l?max=1&window=1m")])],
  refundLimit: [keyed("POST", "limits/l/refund?window=1m", undefined, [rest("POST", "limits/l?max=1&window=1m")])],
  transferLeadership: [rest("POST", "cluster/transfer", {})],
  recoverCluster: [
    rest("POST", "cluster/recover", { node: "n1", confirm: recoveryConfirmation }, { isLeaderless: true }),
  ],
  skipEntry: [rest("POST", "cluster/skip", { entry: 9 }, { isStuck: true })],
  settleDispute: [],
  changeMembers: [rest("POST", "cluster/members", { id: "n4" })],
  removeMember: [rest("DELETE", "cluster/members/n1")],
  promoteMember: [rest("POST", "cluster/members/n1/promote")],
  demoteMember: [rest("POST", "cluster/members/n1/demote")],
  probeMember: [],
  restartMember: [],
  deleteScratchBackups: [],
  createToken: token.before,
  changeToken: [rest("PATCH", "tokens/{token}", { role: "writer" }, token)],
  deleteToken: [rest("DELETE", "tokens/{token}", undefined, token)],
  rotateToken: [rest("POST", "tokens/{token}/rotate", undefined, token)],
};

const leader = { name: btoa("e"), key: btoa("e/7"), rev: "5", lease: "7" };
const member = { ID: memberIdOf("default", "n1") };
const user = etcd("auth/user/add", { name: "root", options: { no_password: true } });
const role = etcd("auth/role/add", { name: "root" });
const grant = etcd("auth/user/grant", { user: "root", role: "root" }, [user, role]);
const permit = etcd("auth/role/grant", { name: "root", perm: { key: btoa("a") } }, [role]);
const enable = etcd("auth/enable", {}, [user, role, grant]);

const etcdSamples: readonly Operation[] = [
  etcd("kv/put", { key: btoa("a"), value: btoa("b") }),
  etcd("kv/deleterange", { key: btoa("a") }),
  etcd("kv/txn", { success: [{ request_put: { key: btoa("a") } }] }),
  etcd("kv/compaction", { revision: 2 }),
  etcd("lease/grant", { TTL: "60" }),
  etcd("lease/revoke", { ID: "7" }),
  etcd("kv/lease/revoke", { ID: "7" }),
  etcd("lease/keepalive", { ID: "7" }),
  etcd("lock/lock", { name: btoa("free"), lease: "7" }),
  etcd("lock/unlock", { key: btoa("locks/held/7") }),
  etcd("election/campaign", { name: btoa("free"), lease: "7" }),
  etcd("election/proclaim", { leader, value: btoa("b") }),
  etcd("election/resign", { leader }),
  etcd("cluster/member/add", { peerURLs: ["http://n4:2380"] }),
  etcd("cluster/member/remove", member),
  etcd("cluster/member/promote", member),
  etcd("maintenance/transfer-leadership", { targetID: member.ID }),
  user,
  role,
  grant,
  permit,
  enable,
  etcd("auth/user/delete", { name: "root" }, [user]),
  etcd("auth/user/revoke", { name: "root", role: "root" }, [user, role, grant]),
  etcd("auth/role/delete", { role: "root" }, [role]),
  etcd("auth/role/revoke", { role: "root", key: btoa("a") }, [role, permit]),
];

/** Methods that write nothing, or that write by the same function as a sample and need a slow hash or a login. */
const otherMethods: readonly string[] = [
  "kv/range",
  "watch",
  "election/leader",
  "election/observe",
  "cluster/member/list",
  "cluster/member/update",
  ...["timetolive", "leases"].flatMap((name) => [`lease/${name}`, `kv/lease/${name}`]),
  ...["status", "alarm", "defragment", "hash", "hashkv", "snapshot", "downgrade"].map((name) => `maintenance/${name}`),
  ...["authenticate", "status", "user/get", "user/list", "role/get", "role/list"].map((name) => `auth/${name}`),
  "auth/user/changepw",
  "auth/disable",
];

const writingIds = describeOperations().flatMap(({ method, id }) => (method === "GET" ? [] : id));

/** The routes that this file does not know yet. */
export const unsampled: readonly string[] = [
  ...writingIds.filter((id) => restSamples[id] === undefined),
  ...[...methods.keys()].filter(
    (name) => !otherMethods.includes(name) && !etcdSamples.some(({ path }) => path === `v3/${name}`),
  ),
];

export const operations: readonly Operation[] = [...writingIds.flatMap((id) => restSamples[id] ?? []), ...etcdSamples];
