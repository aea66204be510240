/** The items of the key-value store, and the commands that change them. */

/**
 * The id of a lease: a signed 64-bit integer other than 0, in canonical decimal digits, because a number would lose
 * some of them. "0" means no lease. In a grant it lets the store choose the id.
 */
export type LeaseId = string;
export const noLease: LeaseId = "0";

/**
 * A point in cluster time, the clock of the log's entries. It stops while the group has no leader, and so falls behind
 * the wall clock. A plain number passes for `ClusterMs` or `WallMs`, but the compiler refuses one of these in place of
 * the other.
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
  /** The content type that the client gave with the value, or empty. */
  readonly contentType: string;
  /** JSON text from the client. Empty if it gave none. */
  readonly metadata: string;
  readonly valueBytes: number;
  /** Null if the request did not ask for it. */
  readonly value: Uint8Array | null;
  /** The last change of the key. Missing unless the query asks for it. */
  readonly update?: Update;
}

export interface Update {
  /**
   * The date of the change. If the query has set `inClusterTime`, this field holds cluster time instead, and must be
   * read with `stampOf`.
   */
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

/** The key of a lock's holder, and its fencing token. */
export interface LeaseHolder {
  readonly key: Uint8Array;
  readonly createRevision: number;
}

/**
 * Acts on a waiter. The span is the queue, and `createRevision` identifies the key. Unless exactly one key of the span
 * was created at that revision, the command is refused as `key_not_found`.
 *
 * `leave` and `giveUp` delete the key, and the other actions renew its lease. `renewOwn`, `addMargin` and `dropMargin`
 * are refused in the same way unless the lease is the key's own, so that they renew no other key. `addMargin` renews
 * the lease for its TTL plus `waiterMarginMs`. Only `dropMargin` can shorten a lease.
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
  /**
   * In the order in which they end. If the command has changed the count, there is only one use, with the sum of the
   * costs and the first end, because the store keeps that result.
   */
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
   * between the check of its rights and the commit, the id can pass to another lease. With a `holder`, the result says
   * whether that key still existed with that revision of its creation.
   */
  | {
      readonly kind: "leaseRevoke";
      readonly id: LeaseId;
      readonly spared?: readonly KeyBounds[];
      readonly holder?: LeaseHolder;
    }
  | { readonly kind: "leaseKeepAlive"; readonly ids: readonly LeaseId[] }
  /** Expires due leases and sessions, and continues the compaction. Only leaders propose it. A lease is due `graceMs` after its end. */
  | { readonly kind: "timer"; readonly graceMs?: number }
  /** Opens a client session. The result contains its id. */
  | { readonly kind: "sessionOpen"; readonly ttlMs: number }
  /** Deletes the oldest idempotency keys with their results. Only leaders propose it, for a full store. */
  | { readonly kind: "trimIdempotency" }
  /** Deletes some of the idempotency keys that have expired, and are not later than this time. Only leaders propose it. */
  | { readonly kind: "expireIdempotency"; readonly beforeMs: number }
  /** Deletes the results of sessions up to a sequence, for a full store. With 0 it ends them, also for a client. */
  | { readonly kind: "trimSessions"; readonly ids: readonly string[]; readonly upTo: number }
  /** Gives up all history, including the events of the newest revision. Only leaders propose it, for a full store. */
  | { readonly kind: "reclaim" }
  /** Leaves the remaining deleted keys of earlier rules to the compaction. Only leaders propose it, for a store that is short of space. */
  | { readonly kind: "stopConversion" }
  /** Continues the revisions above this number, unless they have passed it. Before rules 9 the lease ids do too. For a restore. */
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

export type QuotaUnit = "keys" | "bytes" | "leases" | "sessions";

/** A refused command has no effect. */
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
  /** The command took effect when it was first sent, but its result is deleted, or a restore has undone its write. */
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
  | { readonly status: "revoked"; readonly revision: number; readonly wasHeld?: boolean }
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
