/** Arguments and results of `RaftAdmin`, which have the field names of the HTTP API. */

import type { CallOptions } from "../transport/http.ts";

export type TokenRole = "reader" | "writer" | "admin";

/** Null means no limit. */
export interface Quotas {
  readonly keys: number | null;
  readonly bytes: number | null;
  readonly requests_per_second: number | null;
}

/** The rights of the caller. `id` and `name` are null for the deployment's `API_TOKEN`. */
export interface Caller {
  readonly id: string | null;
  readonly name: string | null;
  readonly role: TokenRole;
  /** Names of groups, or prefixes of names followed by `*`. */
  readonly groups: readonly string[];
  /** The key prefixes that the token may use. Empty for all keys. */
  readonly prefixes: readonly string[];
  /** RFC 3339. Null if the token never expires. */
  readonly expires_at: string | null;
  readonly quotas: Quotas;
}

export interface Disconnection {
  /** With `disconnect`: the nodes and groups that may still have connections of the token. */
  readonly unreached?: readonly string[];
}

export interface Token extends Caller, Disconnection {
  readonly id: string;
  readonly name: string;
  readonly created_at: string;
  /** The admin that created it, unless that was `API_TOKEN`. */
  readonly created_by?: string;
  /** Groups that it could use until they were deleted. */
  readonly deleted_groups?: readonly string[];
  /** Set after a change to rights that are probably unintended. */
  readonly warning?: string;
}

export interface TokenWithSecret extends Token {
  /** The secret that clients send. The server does not store it, and never shows it again. */
  readonly token: string;
  /** After a rotation: the time at which the earlier secrets expire. */
  readonly earlier_until?: string;
}

/** A missing field stays unchanged. */
export interface TokenChange {
  readonly name?: string | undefined;
  readonly role?: TokenRole | undefined;
  readonly groups?: readonly string[] | undefined;
  readonly prefixes?: readonly string[] | "all" | undefined;
  /** A duration such as `30d`, or `never`. */
  readonly ttl?: string | undefined;
  /** RFC 3339, instead of `ttl`. */
  readonly expires_at?: string | null | undefined;
  /** 0 removes a limit. */
  readonly quotas?: { readonly [Name in keyof Quotas]?: number | null | undefined } | undefined;
}

/** By default a token covers all groups and keys, has no quotas, and never expires. */
export interface NewToken extends TokenChange {
  readonly name: string;
  readonly role: TokenRole;
}

export interface DisconnectOptions extends CallOptions {
  /** Also closes the token's open connections. */
  readonly disconnect?: boolean | undefined;
}

export interface RotateOptions extends DisconnectOptions {
  /** How long the earlier secrets stay valid. Default `1h`. */
  readonly overlap?: string | undefined;
}

export interface Revocation extends Disconnection {
  readonly id: string;
  readonly deleted: true;
}

export interface PageOptions extends CallOptions {
  /** 1 to 1,000, default 100. */
  readonly limit?: number | undefined;
  /** The cursor of the previous page. */
  readonly cursor?: string | null | undefined;
}

export interface TokenPage {
  readonly tokens: readonly Token[];
  /** Null on the last page. */
  readonly cursor: string | null;
}

/** The number and size of the keys that a token may use, regardless of their author. */
export interface Usage {
  readonly group: string;
  readonly keys: number;
  readonly bytes: number;
  readonly quotas: Quotas;
  readonly revision: number;
}

export type MemberRole = "voter" | "learner";

export interface GroupSummary {
  readonly group: string;
  /** A list has these three only with `status`. */
  readonly state?: "active" | "idle" | "unreachable";
  readonly leader?: string | null;
  readonly bytes?: number | null;
}

export interface GroupPage {
  readonly groups: readonly GroupSummary[];
  /** Null on the last page. */
  readonly cursor: string | null;
}

export interface GroupListOptions extends PageOptions {
  /** Adds the state, the leader and the size of each group. `limit` is then at most 100. */
  readonly status?: boolean | undefined;
  /** Only this group and its partitions, in one page. It needs no admin, and excludes `limit`, `cursor` and `status`. */
  readonly name?: string | undefined;
  /** Lists the deleted groups instead. */
  readonly deleted?: boolean | undefined;
}

/** Null means that the deployment's setting applies. */
export interface GroupSettings {
  readonly keep_revisions: number | null;
  readonly keep_seconds: number | null;
  readonly max_bytes: number | null;
}

export interface Group extends Required<GroupSummary>, GroupSettings {
  readonly nodes: readonly Pick<Member, "id" | "role" | "location_hint">[];
}

/** A missing field stays unchanged. */
export type GroupChange = { readonly [Name in keyof GroupSettings]?: number | null | undefined } & {
  readonly nodes?: readonly Omit<NewMember, "promote">[] | undefined;
};

export interface GroupDeletionOptions extends CallOptions {
  /** Deletes only the group with this epoch. The error `not_confirmed` has it in `facts`. */
  readonly epoch?: number | undefined;
  /** A repetition with this key does not delete a successor of the group. */
  readonly idempotencyKey?: string | undefined;
}

export interface GroupDeletion {
  readonly group: string;
  readonly state: "deleted" | "deleting";
  /** The nodes that did not respond. Repeat the call to delete their data. */
  readonly remaining: readonly string[];
  readonly warning?: string;
}

export interface Member {
  readonly id: string;
  readonly role: MemberRole;
  /** Whether this learner becomes a voter as soon as it has caught up. */
  readonly promoting: boolean;
  readonly location_hint: string | null;
  readonly lag?: number;
  readonly last_contact_ms?: number | null;
}

export interface Members {
  readonly group: string;
  readonly leader: string | null;
  readonly term: number;
  readonly index: number;
  /** Whether a change of several members is in progress. */
  readonly joint: boolean;
  /** The target of the last transfer, to which the leadership returns. Missing: it follows the callers. */
  readonly chosen_leader?: string;
  readonly members: readonly Member[];
}

/** By default the node joins as a learner, and becomes a voter when it has caught up. */
export interface NewMember {
  readonly id: string;
  readonly role?: MemberRole;
  /** A region, such as `weur`. */
  readonly location_hint?: string;
  readonly promote?: boolean;
}

export interface ForceOptions extends CallOptions {
  /** Skips the server's safety checks. */
  readonly force?: boolean | undefined;
}

/** Only a reachable node has the fields from `role` on. */
export interface NodeState {
  readonly id: string;
  readonly member: MemberRole;
  readonly location_hint: string | null;
  readonly reachable: boolean;
  /** Missing from nodes before 0.3.0. */
  readonly version?: string;
  /** Only for a node that a repair has put into another region: the one to which it will move back. */
  readonly home_region?: string;
  /** Where the node runs, such as `AMS`. Only with `RAFT_TRACE_URL`. */
  readonly data_center?: string;
  /** Why the node is unreachable. */
  readonly reason?: string;
  readonly role?: "follower" | "preCandidate" | "candidate" | "leader";
  readonly term?: number;
  /** The leader that this node follows. */
  readonly leader?: string | null;
  readonly log?: Readonly<Record<"first_index" | "last_index" | "commit_index" | "applied_index", number>>;
  /** The number of committed entries that the node has not applied. */
  readonly lag?: number;
  readonly round_trip_ms?: number | null;
  readonly median_round_trip_ms?: number | null;
  readonly last_contact_ms?: number | null;
  readonly quiescent?: boolean;
  readonly store?: {
    readonly bytes: number;
    readonly limit: number;
    readonly full: boolean;
    readonly full_in_ms: number | null;
  };
  readonly standing?: string;
  readonly problem?: string;
  readonly paused?: { readonly reason: string; readonly entry: number; readonly remaining_ms: number };
  readonly divergence?: { readonly state: "rebuilding" | "rebuilt" | "disputed"; readonly nodes?: readonly string[] };
}

export interface GroupState {
  readonly group: string;
  /** Whether the group is idle. It may then have no leader until the next request. */
  readonly quiescent: boolean;
  readonly leader: string | null;
  /** Null if no node responds. */
  readonly term: number | null;
  readonly commit_index: number | null;
  readonly joint: boolean;
  readonly group_id: string | null;
  readonly nodes: readonly NodeState[];
  /** Servers before 0.3.0 return none of the following. */
  readonly health?: Health;
  /** Null in a deployment without a bucket. */
  readonly backup?: BackupAge | null;
  /** Null for a token with prefixes, and if no node has reported its counts. */
  readonly cost?: Cost | null;
}

export type HealthLevel = "ok" | "warning" | "critical";

/** A problem, and what to do about it. */
export interface Finding {
  /** Such as `node_down`. Programs can rely on it, but not on the texts. */
  readonly code: string;
  readonly level: HealthLevel;
  readonly text: string;
  readonly advice: string;
  readonly nodes: readonly string[];
  /** Whether the replacement of these nodes would repair it, and is possible now. */
  readonly replaceable?: boolean;
}

export interface Health {
  readonly level: HealthLevel;
  /** Whether the group can write, if need be after it has woken. */
  readonly available: boolean;
  readonly summary: string;
  /** The most urgent one first. */
  readonly findings: readonly Finding[];
}

export interface BackupAge {
  /** Whether the cron trigger backs the group up. */
  readonly planned: boolean;
  /** When a backup last had the group's present state. Null if none is known. */
  readonly time: string | null;
  readonly age_ms: number | null;
}

/** In US dollars. `max_duration` is not part of the total. */
export type Dollars = Readonly<
  Record<"worker_requests" | "object_requests" | "rows_written" | "storage" | "total" | "max_duration", number>
>;

/** What a group costs at list prices, from the counts of this calendar month (UTC). */
export interface Cost {
  readonly prices_as_of: string;
  readonly since: string;
  readonly counted_ms: number;
  /** The number of nodes whose counts are included. */
  readonly nodes: number;
  readonly counts: Readonly<
    Record<"reads" | "writes" | "object_requests" | "rows_written" | "awake_ms" | "stored_bytes", number>
  >;
  readonly spent: Dollars;
  /** 30 days at the same rate. */
  readonly month: Dollars;
  /** The same reads, writes and data in one Durable Object. */
  readonly plain_object_month: Dollars;
}

export interface DeploymentHealth extends Pick<Health, "level" | "summary"> {
  /** That of the Worker. */
  readonly version: string;
  /** The storage formats. Missing before 0.4.0. */
  readonly format?: {
    /** The later of `stored` and `allowed`. No earlier release is safe for a rollback. */
    readonly written: string;
    /** The latest format in any group. Null if no node has reported it, and missing before 0.5.0. */
    readonly stored?: string | null;
    /** That of `RAFT_FORMAT`. Missing before 0.5.0. */
    readonly allowed?: string;
    readonly newest: string;
    readonly can_raise: boolean;
    /** The bindings of Durable Objects beside the store, which were not asked for their release. Missing before 0.6.0. */
    readonly unasked?: readonly string[];
  };
  /** `group` is null for the deployment itself. */
  readonly findings: readonly (Finding & { readonly group: string | null })[];
  readonly groups: readonly GroupHealth[];
}

export interface GroupHealth extends Pick<Health, "level" | "available"> {
  readonly group: string;
  readonly quiescent: boolean;
  readonly leader: string | null;
  /** The time since its nodes were asked. */
  readonly age_ms: number;
  readonly nodes: readonly Pick<NodeState, "id" | "reachable" | "version">[];
  readonly backup: BackupAge | null;
  readonly cost: Cost | null;
}

export interface Recovery {
  readonly group: string;
  readonly node: string;
  readonly group_id: string;
  readonly last_index: number;
  readonly newly_committed: number;
  readonly warning: string;
}

export interface Lease {
  readonly id: string;
  readonly granted_ttl_ms: number;
  readonly remaining_ms: number;
  readonly keys: readonly { readonly key: string; readonly key_encoding?: "base64" }[];
}

/** A full copy at `time`, and all changes up to `until`. */
export interface Backup {
  readonly id: string;
  readonly time: string;
  readonly revision: number;
  readonly keys: number;
  readonly until: string;
  readonly until_revision: number;
  /** Null if 0.2.0 made the backup. */
  readonly until_keys: number | null;
  /** The digest of the keys. */
  readonly content: string;
  readonly bytes: number;
  readonly complete: boolean;
  /** Present in a new backup of a group whose restore has not finished. */
  readonly warning?: string;
}

export interface ExportOptions extends CallOptions {
  /** Exports only the keys with this prefix. */
  readonly prefix?: string | undefined;
  /** Default: the latest. */
  readonly revision?: number | undefined;
}

interface LoadOptions extends CallOptions {
  /** A repeated call with the same key resumes where the earlier one stopped. */
  readonly idempotencyKey?: string | undefined;
  /** The prefix of the new keys. */
  readonly prefix?: string | undefined;
  /** Keeps existing keys. */
  readonly if_absent?: boolean | undefined;
  /** Checks everything and writes nothing. */
  readonly dry_run?: boolean | undefined;
  /** The time to live of leases for which the source has none, such as `1h`. */
  readonly lease_ttl?: string | undefined;
}

export interface ImportOptions extends LoadOptions {
  /** Imports a dump even if it shows signs of data loss. */
  readonly accept_loss?: boolean | undefined;
  /** Default: detected from the content. */
  readonly format?: "lines" | "workers-kv" | "consul" | "etcd" | undefined;
  /** Numbers the requests of one import from 1 on. They share an idempotency key, and with it their leases. */
  readonly part?: number | undefined;
  /** The revision to continue above, in place of the dump's. Only this applies to a `part`. */
  readonly source_revision?: number | undefined;
  /** A dry run that also counts the keys that differ from the dump. */
  readonly compare?: boolean | undefined;
}

export interface RestoreOptions extends LoadOptions {
  /** The group to write to, preferably a new one. */
  readonly into: string;
  /** The state to restore: at a time in RFC 3339, or at a revision. Default: the latest. */
  readonly time?: string | undefined;
  readonly revision?: number | undefined;
  /** Restores only the keys with this prefix. */
  readonly only?: string | undefined;
  /** Also deletes the keys that the backup does not have. */
  readonly exact?: boolean | undefined;
  /** Lets `exact` delete keys even if the backup has none. */
  readonly allow_empty?: boolean | undefined;
  /** Uses a backup of a deleted group that had this name. */
  readonly former?: boolean | undefined;
}

/** The outcome of an import or a restore. */
export interface ImportResult {
  readonly created: number;
  /** In a restore in place, this includes unchanged keys, which are not written. */
  readonly replaced: number;
  readonly skipped: number;
  readonly expired: number;
  readonly deleted?: number;
  /** The format of an imported file. */
  readonly format?: string | null;
  /** The group, revision and time of the state that a restore used. */
  readonly from?: string;
  readonly revision?: number;
  readonly time?: string;
  /** Whether the target was read back and equals the source. A longer TTL counts as equal. */
  readonly verified?: boolean;
  /** The keys of the source that are missing or different in the target, as after writes of other clients. */
  readonly differing?: number;
  /** The other keys that the target has below the prefix. */
  readonly extra?: number;
  /** The number of tokens that were skipped because they are revoked. */
  readonly revoked?: number;
  /** The groups that were deleted after the backup, whose users and rights of tokens were left out. */
  readonly deleted_groups?: readonly string[];
  /** Whether an earlier attempt had already written keys. */
  readonly remembered?: boolean;
  /** False if the target's fencing tokens may be lower than the source's. Retry as an admin, after the upgrade, or when the bucket is back. */
  readonly revision_raised?: boolean;
  /** Whether another deployment has made the backup. */
  readonly other_deployment?: boolean;
  /** The replaced keys that had another content. Not counted with `exact`, or in a rollback to a time or revision. */
  readonly overwritten?: number;
  /** The revision at which the target's own backup has the overwritten values. */
  readonly undo_revision?: number;
  /** Whether the selected keys have changed in the source since its newest backup. */
  readonly source_changed?: boolean;
  /** Present if a restore has selected no key, or has used the backup of another group. */
  readonly warning?: string;
  /** Signs that the dump is incomplete or damaged. Only those that replace keys need `accept_loss`. */
  readonly losses?: readonly string[];
}

export interface RequestOptions extends CallOptions {
  /** Default `GET`. */
  readonly method?: string | undefined;
  /** Parameters that are undefined, null or false are not sent. */
  readonly query?: Readonly<Record<string, string | number | boolean | null | undefined>> | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: string | Uint8Array | ReadableStream<Uint8Array> | undefined;
}

export interface ObjectClasses {
  /** False in a Worker that has only replicated classes. */
  readonly has_store: boolean;
  /** Without the bucket `RAFT_BACKUPS`, objects are neither listed nor backed up. */
  readonly has_bucket: boolean;
  /** What `RAFT_MAINTENANCE` has closed. Missing before 0.6.0. */
  readonly maintenance?: "store" | "all" | null;
  readonly classes: readonly ObjectClass[];
  /** The Durable Object bindings without a plan or registered objects, such as those of plain classes. Missing before 0.6.0. */
  readonly other_bindings?: readonly string[];
}

export interface ObjectClass {
  /** The name of its binding, such as `ROOM`. */
  readonly class: string;
  /** Whether the cron trigger backs up its objects. */
  readonly planned: boolean;
  /** How many objects the last cron trigger saved, how many have a failed backup, and how many now wait for one. */
  readonly last_run: {
    readonly time: string;
    readonly saved: number;
    readonly failed: number;
    readonly waiting: number;
    readonly failures: readonly (ObjectIdentity & { readonly reason: string })[];
  } | null;
  /** The objects whose newest data is in an earlier deployment, with the first 100 of them. Missing before 0.6.0. */
  readonly left_behind?: {
    readonly count: number;
    readonly objects: readonly (ObjectIdentity & {
      /** `missing`: it was never restored here. `changed`: it has changed there after the restored backup. */
      readonly reason: "missing" | "changed";
      /** Whether it has changes there that are in no backup. */
      readonly unsaved: boolean;
      readonly last_backup: ObjectBackup | null;
    })[];
  };
}

export interface ObjectIdentity {
  /** Null if the object has no name, or its name is unknown. */
  readonly name: string | null;
  /** The name of its Raft group. */
  readonly group: string;
}

/** The name of an object, or anything that has its group, such as an entry of `listObjects`. */
export type ObjectChoice = string | { readonly group: string };

export interface ObjectListOptions extends CallOptions {
  readonly prefix?: string | undefined;
  /** `next` of the previous page. */
  readonly after?: string | undefined;
  /** 1 to 1,000, default 100. */
  readonly limit?: number | undefined;
}

export interface ObjectPage {
  readonly class: string;
  readonly objects: readonly ObjectSummary[];
  /** Null on the last page. */
  readonly next: string | null;
}

export interface ObjectSummary extends ObjectIdentity {
  /** `moved`: it has moved back to a plain class. `absent`: only its backups exist. */
  readonly state: "present" | "deleted" | "moved" | "absent";
  readonly last_backup: Pick<ObjectBackup, "id" | "time" | "size_bytes"> | null;
}

export interface ObjectState extends ObjectSummary, Pick<GroupState, "leader" | "quiescent" | "nodes"> {
  readonly class: string;
  readonly planned: boolean;
  /** Whether it has changed since its last backup. */
  readonly changed: boolean;
  readonly size_bytes: number | null;
  readonly health: Health | null;
  /** The newest one first. */
  readonly backups: readonly ObjectBackup[];
  /** The last backup of an earlier deployment, if the object has begun again without it. */
  readonly unrestored: ObjectBackup | null;
}

export interface ObjectBackup {
  readonly id: string;
  /** RFC 3339. */
  readonly time: string;
  readonly size_bytes: number;
  readonly reason: "plan" | "manual" | "before_restore";
  /** Whether another deployment has written it to the same bucket. */
  readonly other_deployment: boolean;
}

export interface ObjectBackupResult extends ObjectIdentity {
  readonly class: string;
  readonly backup: ObjectBackup;
}

export interface ObjectRestoreOptions extends CallOptions {
  /** The id of a backup. */
  readonly backup?: string | undefined;
  /** Selects the last backup up to this time, in RFC 3339. */
  readonly time?: string | undefined;
}

export interface ObjectRestoreResult extends ObjectIdentity, Pick<ObjectState, "unrestored"> {
  readonly class: string;
  readonly restored: ObjectBackup;
  /** The backup of the data that was replaced, if there is one. A repeat names that of its first attempt. */
  readonly saved: ObjectBackup | null;
}
