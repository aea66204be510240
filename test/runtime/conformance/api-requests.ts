/**
 * The requests to etcd's JSON gateway whose responses are recorded in `etcd-responses.ndjson`.
 *
 * They depend on each other, so they are sent in order. After a change, run `node scripts/conformance-api.ts --record`.
 */

export interface ApiRequest {
  readonly name: string;
  readonly path: string;
  /** A string is sent unchanged. Without a body the method is GET. `<R+n>` is the revision of `base` plus n. */
  readonly body?: object | string;
  /** By default the response must have exactly the recorded fields and items. With `subset` it may have more. */
  readonly compares?: "nothing" | "status" | "subset";
  /** The statuses of other versions of etcd. */
  readonly otherStatuses?: readonly number[];
  /** The response is a stream with so many lines, which may then stay open. */
  readonly lines?: number;
  /** Fields whose values differ between servers or runs, so that only their types are recorded. */
  readonly varying?: readonly string[];
  /** Maps names to paths in the response. A later request uses such a value as `<$name>`. */
  readonly capture?: Readonly<Record<string, string>>;
}

const key = (name: string): string => btoa(`golden/${name}`);
const end = btoa("golden0");
const allKeys = { key: key(""), range_end: end };
const allBytes = btoa(String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte)));

export const apiRequests: readonly ApiRequest[] = [
  { name: "cleanup", path: "/v3/kv/deleterange", body: { ...allKeys }, compares: "nothing" },
  { name: "cleanup-lease", path: "/v3/lease/revoke", body: { ID: "6001" }, compares: "nothing" },
  { name: "base", path: "/v3/kv/put", body: { key: key("base"), value: btoa("0") }, capture: { R: "header.revision" } },
  { name: "put", path: "/v3/kv/put", body: { key: key("a"), value: btoa("1") } },
  { name: "put-again-prev_kv", path: "/v3/kv/put", body: { key: key("a"), value: btoa("2"), prev_kv: true } },
  { name: "put-empty-value", path: "/v3/kv/put", body: { key: key("b") } },
  { name: "put-c", path: "/v3/kv/put", body: { key: key("c"), value: allBytes } },
  { name: "range-one", path: "/v3/kv/range", body: { key: key("a") } },
  { name: "range-missing", path: "/v3/kv/range", body: { key: key("none") } },
  { name: "range-empty-value", path: "/v3/kv/range", body: { key: key("b") } },
  { name: "range-prefix-limit", path: "/v3/kv/range", body: { ...allKeys, limit: "2" } },
  {
    name: "range-sort-desc-mod",
    path: "/v3/kv/range",
    body: { ...allKeys, sort_order: "DESCEND", sort_target: "MOD", keys_only: true },
  },
  { name: "range-count_only", path: "/v3/kv/range", body: { ...allKeys, count_only: true, limit: 1 } },
  { name: "range-old-revision", path: "/v3/kv/range", body: { key: key("a"), revision: "<R+1>" } },
  {
    name: "range-min-max-mod",
    path: "/v3/kv/range",
    body: { ...allKeys, min_mod_revision: "<R+2>", max_mod_revision: "<R+3>", keys_only: true },
  },
  {
    name: "range-camelCase-and-unknown-field",
    path: "/v3/kv/range",
    body: { key: key(""), rangeEnd: end, countOnly: true, xyz: 1 },
  },
  { name: "err-future-revision", path: "/v3/kv/range", body: { key: key("a"), revision: "<R+100000>" } },
  { name: "err-empty-key", path: "/v3/kv/range", body: {} },
  { name: "err-bad-base64", path: "/v3/kv/range", body: { key: "@@@" }, varying: ["error", "message"] },
  { name: "err-bad-json", path: "/v3/kv/range", body: "{bad", varying: ["error", "message"] },
  {
    name: "err-unknown-enum",
    path: "/v3/kv/range",
    body: { key: key("a"), sort_order: "UP" },
    varying: ["error", "message"],
  },
  { name: "err-put-lease-not-found", path: "/v3/kv/put", body: { key: key("a"), lease: "99999" } },
  { name: "err-ignore_value-missing-key", path: "/v3/kv/put", body: { key: key("none"), ignore_value: true } },
  {
    name: "txn-create-fails-range",
    path: "/v3/kv/txn",
    body: {
      compare: [{ key: key("a"), target: "CREATE", result: "EQUAL", create_revision: "0" }],
      success: [{ request_put: { key: key("a"), value: btoa("x") } }],
      failure: [{ request_range: { key: key("a") } }],
    },
  },
  {
    name: "txn-success-put-range-delete",
    path: "/v3/kv/txn",
    body: {
      compare: [
        { key: key("a"), target: "VALUE", result: "EQUAL", value: btoa("2") },
        { key: key("a"), target: "VERSION", result: "GREATER", version: 1 },
        { key: key("none"), target: "CREATE", create_revision: 0 },
      ],
      success: [
        { request_put: { key: key("a"), value: btoa("3"), prev_kv: true } },
        { request_range: { key: key("a") } },
        { request_delete_range: { key: key("c"), prev_kv: false } },
      ],
    },
  },
  {
    name: "txn-nested-compares-see-state-before-txn",
    path: "/v3/kv/txn",
    body: {
      success: [
        { request_put: { key: key("n"), value: btoa("outer") } },
        {
          request_txn: {
            compare: [{ key: key("n"), target: "VALUE", value: btoa("outer") }],
            success: [{ request_put: { key: key("n2"), value: btoa("yes") } }],
            failure: [{ request_range: { key: key("n") } }],
          },
        },
      ],
    },
  },
  {
    name: "txn-value-compare-on-missing-key-is-false",
    path: "/v3/kv/txn",
    body: { compare: [{ key: key("none"), target: "VALUE", result: "NOT_EQUAL", value: btoa("x") }] },
  },
  { name: "txn-empty", path: "/v3/kv/txn", body: {} },
  {
    name: "err-txn-duplicate-key",
    path: "/v3/kv/txn",
    body: { success: [{ request_put: { key: key("a") } }, { request_put: { key: key("a") } }] },
  },
  { name: "err-txn-empty-op", path: "/v3/kv/txn", body: { success: [{}] } },
  { name: "delete-prev_kv", path: "/v3/kv/deleterange", body: { key: key("a"), prev_kv: true } },
  { name: "delete-missing", path: "/v3/kv/deleterange", body: { key: key("a") } },
  { name: "lease-grant", path: "/v3/lease/grant", body: { TTL: 600, ID: "6001" } },
  { name: "err-lease-exists", path: "/v3/lease/grant", body: { TTL: 600, ID: "6001" }, otherStatuses: [400] },
  { name: "err-lease-ttl-too-large", path: "/v3/lease/grant", body: { TTL: 9000000001 } },
  { name: "put-with-lease", path: "/v3/kv/put", body: { key: key("l"), value: btoa("v"), lease: "6001" } },
  { name: "range-with-lease", path: "/v3/kv/range", body: { key: key("l") } },
  { name: "lease-timetolive-keys", path: "/v3/lease/timetolive", body: { ID: "6001", keys: true }, varying: ["TTL"] },
  { name: "lease-timetolive-missing", path: "/v3/lease/timetolive", body: { ID: "99999" } },
  { name: "lease-keepalive", path: "/v3/lease/keepalive", body: { ID: "6001" }, lines: 1 },
  { name: "lease-keepalive-missing", path: "/v3/lease/keepalive", body: { ID: "99999" }, lines: 1 },
  { name: "lease-revoke-deletes-keys", path: "/v3/kv/lease/revoke", body: { ID: "6001" } },
  { name: "err-lease-revoke-missing", path: "/v3/lease/revoke", body: { ID: "6001" } },
  { name: "range-after-revoke", path: "/v3/kv/range", body: { key: key("l") } },
  {
    name: "watch-from-base",
    path: "/v3/watch",
    body: { create_request: { ...allKeys, start_revision: "<R+0>", prev_kv: true } },
    lines: 2,
  },
  {
    name: "watch-filter-noput",
    path: "/v3/watch",
    body: { create_request: { ...allKeys, start_revision: "<R+0>", filters: ["NOPUT"] } },
    lines: 2,
  },
  {
    name: "watch-id-cancel-progress",
    path: "/v3/watch",
    body: [
      { create_request: { key: key("zz"), watch_id: "7" } },
      { progress_request: {} },
      { cancel_request: { watch_id: 7 } },
    ]
      .map((line) => JSON.stringify(line))
      .join("\n"),
    lines: 3,
  },
  { name: "lock", path: "/v3/lock/lock", body: { name: key("lock") }, capture: { lockkey: "key" }, varying: ["key"] },
  { name: "unlock", path: "/v3/lock/unlock", body: { key: "<$lockkey>" } },
  { name: "err-election-no-leader", path: "/v3/election/leader", body: { name: key("el") }, otherStatuses: [400, 412] },
  { name: "compaction", path: "/v3/kv/compaction", body: { revision: "<R+3>" } },
  { name: "err-compaction-again", path: "/v3/kv/compaction", body: { revision: "<R+3>" } },
  { name: "err-range-compacted", path: "/v3/kv/range", body: { key: key("a"), revision: "<R+2>" } },
  {
    name: "watch-compacted",
    path: "/v3/watch",
    body: { create_request: { key: key("a"), start_revision: "<R+1>" } },
    lines: 2,
  },
  {
    name: "member-list",
    path: "/v3/cluster/member/list",
    body: {},
    compares: "subset",
    varying: ["ID", "name", "peerURLs", "clientURLs"],
  },
  {
    name: "status",
    path: "/v3/maintenance/status",
    body: {},
    compares: "subset",
    varying: ["version", "dbSize", "leader", "raftIndex", "raftTerm", "raftAppliedIndex", "dbSizeInUse"],
  },
  { name: "alarm-list", path: "/v3/maintenance/alarm", body: {} },
  { name: "err-member-not-found", path: "/v3/cluster/member/remove", body: { ID: "1" } },
  {
    name: "err-bad-leader-transferee",
    path: "/v3/maintenance/transfer-leadership",
    body: { targetID: "1" },
    otherStatuses: [400],
    varying: ["error", "message"],
  },
  {
    name: "err-auth-not-enabled",
    path: "/v3/auth/authenticate",
    body: { name: "x", password: "y" },
    otherStatuses: [400],
  },
  { name: "version", path: "/version", compares: "subset", varying: ["etcdserver", "etcdcluster"] },
  { name: "health", path: "/health", compares: "subset", varying: ["health"] },
  { name: "err-unknown-path", path: "/v3/kv/nope", body: {}, compares: "status" },
  { name: "err-wrong-method", path: "/v3/kv/range", compares: "status", otherStatuses: [404, 501] },
];
