/** The commands, queries and answers of the key-value store. */

/**
 * The id of a lease: a signed 64-bit integer other than 0, in canonical decimal digits, because a number would lose
 * some of them. "0" means no lease. In a grant it lets the store choose the id.
 */
export type LeaseId = string;
export const noLease: LeaseId = "0";

/**
 * A point in cluster time, which falls behind the wall clock with each fault. A plain number passes for either kind of
 * time, but the compiler refuses one kind in the place of the other.
 */
export type ClusterMs = number & { readonly clock?: "cluster" };
/** A date, in milliseconds since 1970. */
export type WallMs = number & { readonly clock?: "wall" };

/** The revisions of a key, as in etcd. */
export interface Revisions {
  /** The revision of the store when the key was created. */
  readonly createRevision: number;
  /** The revision of the store when the key was last put. */
  readonly modRevision: number;
  /** How many times the key was put since its creation. */
  readonly version: number;
}

/** A stored key. */
export interface Item extends Revisions {
  readonly key: Uint8Array;
  readonly lease: LeaseId;
  /** From the client. Empty if it gave none. */
  readonly contentType: string;
  /** JSON text from the client. Empty if it gave none. */
  readonly metadata: string;
  readonly valueBytes: number;
  /** Null if the request did not ask for it. */
  readonly value: Uint8Array | null;
  /** The last change of the key. Missing unless the query asks for it. */
  readonly update?: Update;
}

/** The time and the author of a change. */
export interface Update {
  /** If the query has asked for cluster time, read it with `stampOf`. */
  readonly timeMs: WallMs;
  /** Empty if no named author made the change. */
  readonly author: string;
}

/**
 * A range of keys, as in etcd: only `key` if `rangeEnd` is null, otherwise `[key, rangeEnd)` in byte order. A single
 * zero byte as `rangeEnd` means no end. The span is empty when `rangeEnd <= key`.
 */
export interface KeySpan {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array | null;
}

/** The parts of the previous items that a write returns: nothing, everything but their values, or everything. */
export type Previous = "none" | "keys" | "values";

export type SortTarget = "key" | "version" | "create" | "mod" | "value";
export type SortOrder = "none" | "ascend" | "descend";

export interface RangeOperation extends KeySpan {
  readonly kind: "range";
  /** The most items to return. 0 for all. */
  readonly limit: number;
  /** Read the state at this revision. 0 or less for the present state. */
  readonly revision: number;
  readonly sortTarget: SortTarget;
  readonly sortOrder: SortOrder;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** Bounds of the items' revisions, both inclusive. 0 for none. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface PutOperation {
  readonly kind: "put";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly metadata: string;
  /** The lease to attach the key to. */
  readonly lease: LeaseId;
  /** Creates a lease for this key alone, with this time to live. 0 for none. Excludes `lease`. */
  readonly ttlMs: number;
  readonly previous: Previous;
  /** Keep the value (with content type and metadata) or the lease of the key, which must exist. */
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface DeleteOperation extends KeySpan {
  readonly kind: "delete";
  readonly previous: Previous;
}

/**
 * Adds to a value that is a signed 64-bit integer in decimal digits. A missing key counts as 0. Keeps the lease and the
 * metadata.
 */
export interface IncrementOperation {
  readonly kind: "increment";
  readonly key: Uint8Array;
  /** A signed 64-bit integer in decimal digits. */
  readonly delta: string;
  /** Nodes of 0.1.0 refuse an increment with limits. */
  readonly limits?: IncrementLimits;
}

export interface IncrementLimits {
  /** Creates a lease for the key, with this time to live, if the key is new. 0 for none. */
  readonly ttlMs: number;
  /** The least and the greatest sum: signed 64-bit integers in decimal digits. */
  readonly min: string;
  readonly max: string;
}

export type Operation = RangeOperation | PutOperation | DeleteOperation | IncrementOperation | TxnOperation;

/** A condition that every key of the span must meet. Missing keys follow etcd's rules. */
export type Compare = KeySpan & { readonly result: "equal" | "notEqual" | "less" | "greater" } & (
    | { readonly target: "version" | "create" | "mod"; readonly operand: number }
    | { readonly target: "value"; readonly operand: Uint8Array }
    | { readonly target: "lease"; readonly operand: LeaseId }
  );

/** Executes `success` if all compares hold, otherwise `failure`. All of it happens at one revision, or nothing does. */
export interface TxnOperation {
  readonly kind: "txn";
  readonly compares: readonly Compare[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
}

/** Makes a command safe to repeat: commands with the same key and fingerprint take effect once. */
export interface Idempotency {
  readonly key: string;
  /** `fingerprintBytes` bytes that differ between different requests. */
  readonly fingerprint: Uint8Array;
  /** The session that the key belongs to. Empty for none. */
  readonly session: string;
}

/** The length of a SHA-256 digest. */
export const fingerprintBytes = 32;

/** A range of keys. Its end is exclusive. */
export type KeyBounds = readonly [from: Uint8Array, to: Uint8Array];

/**
 * Deletes the key of a span that was created at a revision, or renews its lease. It is refused as `key_not_found` unless exactly
 * one key was. The last three actions are refused in the same way unless the lease is the key's own, so no other key gains from them.
 * `addMargin` renews it for its TTL and `waiterMarginMs`. No renewal shortens a lease, except `dropMargin`.
 */
export interface WaiterCommand extends KeySpan {
  readonly kind: "waiter";
  readonly createRevision: number;
  readonly action: "leave" | "giveUp" | "renew" | "renewOwn" | "addMargin" | "dropMargin";
  /** Only for `giveUp`, which deletes the key if at least so many were created earlier, and otherwise has no effect. */
  readonly slots?: number;
}

/** Identifies one count of a rate limit. `rate-window.ts` describes its keys. */
export interface LimitWindow {
  /** `_raft/` and the encoded name. */
  readonly name: Uint8Array;
  readonly windowMs: number;
  readonly sliding: boolean;
}

/** `take` counts a cost unless the window would then exceed `max`. `refund` removes up to that cost, and ignores `max`. */
export interface LimitCommand extends LimitWindow {
  readonly kind: "limit";
  readonly action: "take" | "refund";
  readonly max: number;
  /** At least 1 in the log. */
  readonly cost: number;
}

/** Admitted cost, and how much longer it counts. */
export interface LimitUse {
  readonly cost: number;
  readonly leftMs: number;
}

/** A window after a command. */
export interface LimitCount {
  /** Whether the command has changed the count. */
  readonly isCounted: boolean;
  /** In the order of their ends. The store keeps the result of a change, so that has only their sum with the first end. */
  readonly uses: readonly LimitUse[];
}

export type CommandBody =
  | TxnOperation
  | WaiterCommand
  | LimitCommand
  /** Lets the store delete the history before `revision`. */
  | { readonly kind: "compact"; readonly revision: number }
  | { readonly kind: "leaseGrant"; readonly id: LeaseId; readonly ttlMs: number }
  /**
   * Revokes a lease and deletes its keys at one revision. A caller that may write only some keys names all others as `spared`:
   * between the check of its rights and the commit, the id can pass to another lease.
   */
  | { readonly kind: "leaseRevoke"; readonly id: LeaseId; readonly spared?: readonly KeyBounds[] }
  | { readonly kind: "leaseKeepAlive"; readonly ids: readonly LeaseId[] }
  /** Expires due leases and sessions, and continues the compaction. Only leaders propose it. A lease is due `graceMs` after its end. */
  | { readonly kind: "timer"; readonly graceMs?: number }
  /** Opens a client session. The result contains its id. */
  | { readonly kind: "sessionOpen"; readonly ttlMs: number }
  /** Deletes the oldest idempotency keys with their results. Only leaders propose it, for a full store. */
  | { readonly kind: "trimIdempotency" }
  /** Deletes the results of sessions up to a sequence, for a full store. With 0 it ends them, also for a client. */
  | { readonly kind: "trimSessions"; readonly ids: readonly string[]; readonly upTo: number }
  /** Gives up all history, including the events of the newest revision. Only leaders propose it, for a full store. */
  | { readonly kind: "reclaim" }
  /** Continues the revisions and the chosen lease ids above this number, unless they have passed it. For a restore. */
  | { readonly kind: "raise"; readonly revision: number };

/** The most that some keys may take up together. */
export interface Quota {
  /** The keys that count begin with one of these. Without a prefix, all keys do. */
  readonly prefixes: readonly Uint8Array[];
  /** 0 for no limit. */
  readonly maxKeys: number;
  /** The most bytes of keys and their values. 0 for no limit. */
  readonly maxBytes: number;
}

/** The author of a command, and its quota. */
export interface Origin {
  readonly author: string;
  readonly quota: Quota | null;
}

export interface Command {
  readonly body: CommandBody;
  readonly idempotency: Idempotency | null;
  /** Missing if the caller has no name. */
  readonly origin?: Origin;
  /** The most bytes of keys and values in the result, if less than the limit of the store. */
  readonly maxAnswerBytes?: number;
  /**
   * Marks a line of a sequence that may be repeated as a whole. The store remembers its result under its idempotency key
   * even if it had no effect or was refused, because a second run would come after the later lines. Invalid before
   * `exactRules`.
   */
  readonly isLine?: true;
  /**
   * For the first line of a sequence, the idempotency keys of the others. The store deletes the oldest keys first. If it
   * still knows a later line, the earlier ones were decided, and get `result_forgotten`.
   */
  readonly laterKeys?: readonly string[];
  /** Whether the leader has added an id (`StateMachine.idRules`), which has no effect. Invalid before `exactRules`. */
  readonly hasId?: true;
}

export type OperationResult =
  | ({
      readonly kind: "put";
      readonly created: boolean;
      readonly lease: LeaseId;
      readonly previous: Item | null;
    } & Revisions)
  | { readonly kind: "delete"; readonly deleted: number; readonly previous: readonly Item[] }
  | RangeResult
  | ({ readonly kind: "increment"; readonly created: boolean; readonly value: string } & Revisions)
  | TxnResult;

export interface RangeResult {
  readonly kind: "range";
  readonly items: readonly Item[];
  /** The number of keys in the span, regardless of the limit and the revision bounds. */
  readonly count: number;
  /** True if the limit cut off further items. */
  readonly more: boolean;
}

export interface TxnResult {
  readonly kind: "txn";
  readonly succeeded: boolean;
  readonly results: readonly OperationResult[];
}

export interface LeaseStatus {
  readonly id: LeaseId;
  readonly grantedTtlMs: number;
  /** By the cluster time that the answering node knows. 0 for a lease that is about to be revoked. */
  readonly remainingMs: number;
}

/** A lease as of its last renewal. */
export interface LeaseTerms {
  readonly ttlMs: number;
  readonly expiresAtMs: ClusterMs;
  /** Whether a put has created it for one key alone. */
  readonly isOwn: boolean;
}

export interface RenewedLease extends Omit<LeaseTerms, "isOwn"> {
  readonly id: LeaseId;
  /** The key for which a put has created it. Null for a granted lease. */
  readonly ownKey: Uint8Array | null;
}

export interface KeyAtRevision {
  readonly key: Uint8Array;
  readonly revision: number;
}

/** The cluster time at which a revision was committed. */
export interface RevisionTime {
  readonly revision: number;
  readonly timeMs: ClusterMs;
}

export interface SessionStatus {
  readonly id: string;
  readonly ttlMs: number;
  /** Until it expires without a further command. */
  readonly remainingMs: number;
}

/** The units that a quota limits. */
export type QuotaUnit = "keys" | "bytes" | "leases" | "sessions";

/** The reason why a command or query was refused. A refused command has no effect. */
export type StoreRefusal =
  /** The bytes are invalid or exceed a limit. */
  | { readonly reason: "malformed" }
  | { readonly reason: "duplicate_key" }
  | { readonly reason: "too_many_operations" }
  /** The answer would exceed `maxAnswerBytes`. */
  | { readonly reason: "answer_too_large" }
  | { readonly reason: "compacted"; readonly compactRevision: number }
  | { readonly reason: "future_revision" }
  | { readonly reason: "lease_not_found" }
  | { readonly reason: "lease_exists" }
  /** The lease has spared keys, or has none and belongs to another author. */
  | { readonly reason: "lease_of_others" }
  | { readonly reason: "too_many_leases" }
  /** `ignoreValue` or `ignoreLease` for a missing key. */
  | { readonly reason: "key_not_found" }
  /** The value is not a signed 64-bit integer in decimal digits. */
  | { readonly reason: "not_a_number" }
  | { readonly reason: "number_overflow" }
  /** The sum is outside of the limits of the increment. */
  | { readonly reason: "number_below_min" }
  | { readonly reason: "number_above_max" }
  | { readonly reason: "idempotency_key_reused" }
  /** The session has expired or never existed. An earlier attempt may have taken effect. */
  | { readonly reason: "session_expired" }
  | { readonly reason: "too_many_sessions" }
  /** The command took effect when it was first sent, but its result is deleted. */
  | { readonly reason: "result_forgotten" }
  /** Too many recent commands have idempotency keys. For a revocation also: too many deleted keys have no rows yet. */
  | { readonly reason: "too_many_keys" }
  /** The command would enlarge what its quota limits, which uses `used` of `limit`. */
  | { readonly reason: "quota_exceeded"; readonly unit: QuotaUnit; readonly used: number; readonly limit: number };

/** The result of a command. `revision` is the store's revision after it. */
export type CommandResult =
  | { readonly status: "txn"; readonly revision: number; readonly txn: TxnResult }
  | { readonly status: "compacted"; readonly revision: number }
  | { readonly status: "lease"; readonly revision: number; readonly id: LeaseId; readonly ttlMs: number }
  | { readonly status: "revoked"; readonly revision: number }
  /** In the order of the ids. Null for an unknown lease. */
  | { readonly status: "keptAlive"; readonly revision: number; readonly ttlsMs: readonly (number | null)[] }
  /** `ahead` keys of the span were created earlier. `ttlMs` is 0 after a deletion. */
  | {
      readonly status: "waiter";
      readonly revision: number;
      readonly key: Uint8Array;
      readonly lease: LeaseId;
      readonly ahead: number;
      readonly ttlMs: number;
    }
  | ({ readonly status: "limit"; readonly revision: number } & LimitCount)
  | { readonly status: "timer"; readonly revision: number }
  | { readonly status: "session"; readonly revision: number; readonly id: string }
  | { readonly status: "refused"; readonly revision: number; readonly refusal: StoreRefusal };

/** A result or answer before the store adds its revision. */
export type WithoutRevision<Result> = Result extends unknown ? Omit<Result, "revision"> : never;

/** A page of keys in byte order, or in reverse. */
export interface ListQuery {
  readonly kind: "list";
  readonly prefix: Uint8Array;
  /** `start` is inclusive, `end` exclusive. */
  readonly start: Uint8Array | null;
  readonly end: Uint8Array | null;
  /** List only what follows this key or common prefix, in the direction of the list. */
  readonly after: Uint8Array | null;
  readonly reverse: boolean;
  /** Keys that contain the delimiter after the prefix are grouped under a common prefix. Empty for none. */
  readonly delimiter: Uint8Array;
  /** The most items and common prefixes together, from 1 to `maxPageItems`. */
  readonly limit: number;
  readonly keysOnly: boolean;
  /** List the keys at this revision. 0 for the present one. */
  readonly revision: number;
}

/** Transactions that only read. Each returns what the command with it would return, without an entry in the log. */
export interface ReadsQuery {
  readonly kind: "reads";
  readonly reads: readonly {
    readonly txn: TxnOperation;
    /** The revision that it reads. 0 for the present one. */
    readonly revision: number;
  }[];
  /**
   * The most bytes of keys and values in all results together, if less than the limit of the store. A read that does not
   * fit is refused, and the later ones are still evaluated.
   */
  readonly maxAnswerBytes: number;
}

/** The revisions of a key, the newest first, back to the compacted revision. */
export interface HistoryQuery {
  readonly kind: "history";
  readonly key: Uint8Array;
  /** Only revisions before this one. 0 for all. */
  readonly before: number;
  /** The most revisions, from 1 to `maxPageItems`. */
  readonly limit: number;
  readonly withValues: boolean;
}

/**
 * The three newest keys of a span that were created until a revision, the newest first, as a range without values. Its `count`
 * is the number of keys that were created before the revision. 0.1.0 refuses it, and 0.2.0 returns two keys.
 */
export interface RankQuery extends KeySpan {
  readonly kind: "rank";
  readonly createRevision: number;
}

export type Query = (
  | RangeOperation
  | RankQuery
  | ListQuery
  | ReadsQuery
  | HistoryQuery
  /** Reads up to `maxGetKeys` keys at one revision. */
  | { readonly kind: "getMany"; readonly keys: readonly Uint8Array[]; readonly withValues: boolean }
  | { readonly kind: "leases" }
  | { readonly kind: "lease"; readonly id: LeaseId; readonly withKeys: boolean }
  /** Finds out whether a lease has keys in one of several ranges. */
  | { readonly kind: "leaseKeys"; readonly id: LeaseId; readonly ranges: readonly KeyBounds[] }
  /** Reads the leases that up to `maxPageItems` keys had. Nodes before 0.3.0 refuse it. */
  | { readonly kind: "pastLeases"; readonly keys: readonly KeyAtRevision[] }
  /** Reads the times of up to `maxPageItems` revisions from `first` on. Nodes before 0.3.0 refuse it. */
  | { readonly kind: "times"; readonly first: number; readonly limit: number }
  /** Finds the author that has granted a lease. Nodes before 0.3.0 refuse it. */
  | { readonly kind: "leaseOwner"; readonly id: LeaseId }
  /** Finds the revision of the store at which a lease was granted. Nodes before 0.3.0 refuse it. */
  | { readonly kind: "leaseGrant"; readonly id: LeaseId }
  /** Finds the leases that were granted or renewed after a cluster time, in pages. Nodes before 0.3.0 refuse it. */
  | { readonly kind: "renewals"; readonly sinceMs: ClusterMs; readonly after: LeaseId | null }
  /** The sessions that an author has opened. Empty for all. Nodes before 0.3.0 refuse it. */
  | { readonly kind: "sessions"; readonly owner: string }
  /** Reads the revision, the counters and the size of the store. */
  | { readonly kind: "status" }
  /** Computes a checksum of all keys and values at a revision. 0 for the present one. */
  | { readonly kind: "hash"; readonly revision: number }
  /** Counts the keys that begin with one of the prefixes, as a quota does. Without a prefix, all keys. */
  | { readonly kind: "usage"; readonly prefixes: readonly Uint8Array[] }
) & {
  /** Whether the items of a range, a list or several keys have their `update`. Nodes before 0.2.0 refuse it. */
  readonly withUpdates?: boolean;
  /** Whether those updates have cluster times in place of dates. Nodes before 0.5.0 refuse it. */
  readonly inClusterTime?: boolean;
};

export type QueryAnswer =
  | { readonly status: "range"; readonly revision: number; readonly range: RangeResult }
  | {
      readonly status: "list";
      readonly revision: number;
      readonly items: readonly Item[];
      /** In the order of the items. The page consists of both. */
      readonly commonPrefixes: readonly Uint8Array[];
      /** The `after` of the next page. Null on the last page. */
      readonly next: Uint8Array | null;
    }
  /** In the order of the keys. Null for a missing key. */
  | { readonly status: "many"; readonly revision: number; readonly items: readonly (Item | null)[] }
  | { readonly status: "leases"; readonly revision: number; readonly ids: readonly LeaseId[] }
  | {
      readonly status: "lease";
      readonly revision: number;
      /** Null for an unknown lease. */
      readonly lease: LeaseStatus | null;
      readonly keys: readonly Uint8Array[];
    }
  /** In the order of the keys. Null for a key without a lease, and for a lease that the store has not kept. */
  | { readonly status: "pastLeases"; readonly revision: number; readonly leases: readonly (LeaseTerms | null)[] }
  /** Revisions without changes are left out. `nowMs` is the cluster time that the node knows. */
  | {
      readonly status: "times";
      readonly revision: number;
      readonly nowMs: ClusterMs;
      readonly times: readonly RevisionTime[];
    }
  /** Empty for a lease without an owner, and for an unknown one. */
  | { readonly status: "leaseOwner"; readonly revision: number; readonly owner: string }
  /** Null for an unknown lease, and for that of a single key. 0 if earlier rules have granted it. */
  | { readonly status: "leaseGrant"; readonly revision: number; readonly grantRevision: number | null }
  /** A page before the last one may be empty. `appliedMs` is the time of the last command, and no later renewal is earlier. */
  | {
      readonly status: "renewals";
      readonly revision: number;
      readonly appliedMs: ClusterMs;
      readonly leases: readonly RenewedLease[];
      readonly next: LeaseId | null;
    }
  | { readonly status: "sessions"; readonly revision: number; readonly sessions: readonly SessionStatus[] }
  /** False also for an unknown lease. */
  | { readonly status: "leaseKeys"; readonly revision: number; readonly found: boolean }
  | {
      readonly status: "status";
      readonly revision: number;
      readonly compactRevision: number;
      readonly keys: number;
      readonly leases: number;
      readonly sizeBytes: number;
    }
  | { readonly status: "hash"; readonly revision: number; readonly hash: number; readonly compactRevision: number }
  /**
   * All with their `update`. The version of a delete is 0, and only its key and `modRevision` are valid. `more` says that
   * earlier revisions are left out.
   */
  | { readonly status: "history"; readonly revision: number; readonly items: readonly Item[]; readonly more: boolean }
  | { readonly status: "usage"; readonly revision: number; readonly keys: number; readonly bytes: number }
  /** In the order of the transactions. Each result has the revision that it was read at. */
  | { readonly status: "reads"; readonly revision: number; readonly results: readonly CommandResult[] }
  | { readonly status: "refused"; readonly revision: number; readonly refusal: StoreRefusal };

/** Opens a stream of events. */
export interface WatchRequest extends KeySpan {
  /** `binary` messages are those of `encodeWatchMessage`. `json` messages are the texts of the REST API. */
  readonly format: "binary" | "json";
  /** The first revision whose events are sent. 0 for the next one. */
  readonly startRevision: number;
  /** Send the previous items with the events, unless compaction has deleted them. */
  readonly withPrevious: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** How often a stream without events reports its progress, in milliseconds. 0 for never. */
  readonly progressMs: number;
  /** Allow large revisions to be split into several messages. */
  readonly fragment: boolean;
  /** Report the progress with its `index` as soon as events are complete. Nodes before 0.3.0 refuse it. */
  readonly withIndex?: true;
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  /** For a delete, only `key` and `modRevision` are valid. */
  readonly item: Item;
  readonly previous: Item | null;
}

export type WatchMessage =
  /** The first message. `revision` is the store's revision at the start of the stream. */
  | { readonly type: "created"; readonly revision: number }
  /**
   * All events of one or more revisions, in order and exactly once. After a `fragment`, the next message continues the
   * last revision.
   */
  | {
      readonly type: "events";
      readonly revision: number;
      readonly fragment: boolean;
      readonly events: readonly WatchEvent[];
    }
  /** All events up to `revision` were sent. The log up to `index` contains them. It is 0 if the store knows no such index. */
  | { readonly type: "progress"; readonly revision: number; readonly index?: number }
  /** The last message. */
  | {
      readonly type: "canceled";
      readonly revision: number;
      /**
       * `compacted`: the start is compacted, and events begin at `compactRevision`. `slow`: the client did not read
       * fast enough.
       */
      readonly reason: "compacted" | "slow" | "ended";
      readonly compactRevision: number;
      /** The start revision of a new watch that misses nothing. */
      readonly resumeRevision: number;
    };
