/**
 * Types of arguments and results that the client and the binding `Raft` share: plain values, because only those can pass
 * between Workers.
 */

/** A key or a value: text, which is stored as UTF-8, or bytes. */
export type Bytes = string | Uint8Array | ArrayBuffer | ArrayBufferView;

/** Any JSON value. The type `unknown` cannot pass between Workers. */
export type Json = string | number | boolean | object | null;

/** A stored key and its value. */
export interface Entry {
  /** The key as text. If it is not valid UTF-8, it has U+FFFD in place of the invalid bytes. */
  readonly key: string;
  /** The key's exact bytes. */
  readonly keyBytes: Uint8Array;
  /** The value, or null if it was not requested, as with `keysOnly`. */
  readonly value: Uint8Array | null;
  /** The size of the value in bytes. */
  readonly valueBytes: number;
  /** The content type that was stored with the value. */
  readonly contentType: string;
  /** The JSON that was stored beside the value, or null. */
  readonly metadata: Json;
  /** The store's revision when the key was created. */
  readonly createRevision: number;
  /** The store's revision when the key was last put. Pass it as `ifRevision`. */
  readonly modRevision: number;
  /** How often the key was put since its creation. */
  readonly version: number;
  /** The lease that the key expires with: a 64-bit integer in decimal digits. Null if it has none. */
  readonly lease: string | null;
  /** The time of the last change. Set by the client's `list` and `history`, and by its `get` and `getMany` without `stream`. */
  readonly updatedAt?: Date;
}

/** An entry from the client. Its methods are not enumerable, so it can be compared, cloned and sent like a plain `Entry`. */
export interface ClientEntry extends Entry {
  /** The value, or null if it was not requested, as with `keysOnly`. */
  // oxlint-disable-next-line typescript/no-explicit-any -- The DOM's `Response` needs an `ArrayBuffer`, but a test double may have any buffer.
  readonly value: (Uint8Array & { readonly buffer: any }) | null;
  /** The value as UTF-8 text. Throws a `RaftError` if the entry has no value, as with `keysOnly`. */
  text(): string;
  /** The parsed value. Throws a `RaftError` if it is not valid JSON. */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- The caller knows what it has stored.
  json<Value = Json>(): Value;
}

export interface GetOptions extends ReadOptions {
  /**
   * Reads the store as it was at this revision. The call throws `compacted` if the history no longer has it, and
   * `future_revision` if the store has not reached it.
   */
  readonly revision?: number;
}

export interface ReadOptions {
  /** Default `"linearizable"`. A `"stale"` read asks the nearest node, which may lag. */
  readonly consistency?: "linearizable" | "stale";
  /**
   * Allows a stale result, which may miss the writes of this many milliseconds but no older ones.
   *
   * The store's Worker caches such results of `get`, `getMany` and `list` in each isolate, up to 64 KiB each and 4 MiB
   * in all. It still checks the caller's rights for every read. Reads with `node`, and tokens with a limited request
   * rate, bypass the cache.
   */
  readonly maxStalenessMs?: number;
  /** The id of the node to read from. */
  readonly node?: string;
}

export interface WriteOptions {
  /**
   * Names this write with up to 256 ASCII characters, so that it takes effect once however often you repeat the call. A
   * different write with the same key throws `idempotency_key_reused`. Null, as from a missing header, counts as absent.
   */
  readonly idempotencyKey?: string | null | undefined;
}

/**
 * A write can have one of these conditions. If it does not hold, the write throws `precondition_failed`, and
 * `facts.mod_revision` is the key's revision, or null for a missing key.
 */
export interface Conditions {
  /** Writes only if the key has this `modRevision`, or is absent if you pass 0: `entry?.modRevision ?? 0`. */
  readonly ifRevision?: number;
  /** Writes only if the key does not exist. */
  readonly ifAbsent?: boolean;
  /** Writes only if the key exists. */
  readonly ifPresent?: boolean;
}

/** A put can have one of these options for when the key expires. Without any, it removes the key's TTL or lease. */
export interface Lifetime {
  /** The key expires after this many milliseconds, but at least a second, or never with `Infinity`. */
  readonly ttlMs?: number;
  /** The key expires at this time. */
  readonly expiresAt?: Date;
  /** The key expires with the lease that has this id. */
  readonly lease?: string;
  /** The key expires when it would have expired before this put. */
  readonly keepLease?: boolean;
}

export interface PutOptions extends WriteOptions, Conditions, Lifetime {
  /**
   * Stored with the value. The default is `application/json` for `putJson`, and its own type for a `Blob` or `File`.
   */
  readonly contentType?: string;
  /** Up to 1 KiB of JSON to store beside the value. */
  readonly metadata?: Json;
  /** Returns the entry that was replaced. */
  readonly previous?: boolean;
}

export interface DeleteOptions extends WriteOptions, Conditions {
  /** Returns the deleted entry. */
  readonly previous?: boolean;
}

export interface IncrementLimits {
  /** The TTL of a new key. An existing one keeps its own. */
  readonly ttlMs?: number;
  /** The lowest sum. Below it, the call changes nothing and throws `number_below_min`. */
  readonly min?: number | bigint;
  /** The highest sum. Above it, the call changes nothing and throws `number_above_max`. */
  readonly max?: number | bigint;
}

export interface IncrementOptions extends WriteOptions, Conditions, IncrementLimits {}

export interface PutResult<Found = Entry> {
  /** The store's revision. */
  readonly revision: number;
  /** Whether the key is new. */
  readonly created: boolean;
  /** The store's revision when the key was created. */
  readonly createRevision: number;
  /** The key's new revision. Pass it as `ifRevision` to a later write. */
  readonly modRevision: number;
  /** How often the key has been put since its creation. */
  readonly version: number;
  /** The id of the lease with which the key expires, or null. */
  readonly lease: string | null;
  /** The replaced entry. Null if there was none, or you did not ask for it. */
  readonly previous: Found | null;
}

export interface DeleteResult<Found = Entry> {
  /** The store's revision. */
  readonly revision: number;
  /** The number of deleted keys. */
  readonly deleted: number;
  /** The deleted entries. Empty unless you asked for them. */
  readonly previous: readonly Found[];
}

export interface IncrementResult {
  /** The store's revision. */
  readonly revision: number;
  /** Whether the key is new. */
  readonly created: boolean;
  /** The sum. `JSON.stringify` of the client's result writes it as a string of digits, as the HTTP API does. */
  readonly value: bigint;
  /** The key's new revision. Pass it as `ifRevision` to a later write. */
  readonly modRevision: number;
}

export interface ListOptions extends ReadOptions {
  /** Lists only the keys that begin with it. Default: all keys. */
  readonly prefix?: Bytes;
  /** The lowest key, which is included. */
  readonly start?: Bytes;
  /** The key at which the range ends, which is not included, also with `reverse`. */
  readonly end?: Bytes;
  /** The total: a loop ends after this many entries, and no page has more. Default: all. */
  readonly maxEntries?: number;
  /** The most entries of one page, from 1 to 1,000. Default: `maxEntries` up to 1,000, or else 100. It does not end a loop. */
  readonly pageSize?: number;
  /** The size of a single page that you await. A loop refuses it: use `maxEntries` for a total, or `pageSize`. */
  readonly limit?: number;
  /** The `cursor` of the previous page. That of a reverse list needs `reverse` again. */
  readonly cursor?: string | null;
  /**
   * Reads the store as it was at this revision. To get all pages from one state, pass the first page's `revision` with
   * every later request.
   */
  readonly revision?: number;
  /** Starts with the last key. */
  readonly reverse?: boolean;
  /**
   * Groups keys like folders. With `"/"` and the prefix `a/`, the keys `a/b/1` and `a/b/2` become the common prefix
   * `a/b/`.
   */
  readonly delimiter?: Bytes;
  /** Leaves out the values. */
  readonly keysOnly?: boolean;
}

export interface ListResult<Found = Entry> {
  /** An entry for each key. Large values make a page shorter than `pageSize`. */
  readonly entries: readonly Found[];
  /** The prefixes that `delimiter` has found. */
  readonly commonPrefixes: readonly string[];
  /** The same prefixes as bytes, for those that are not valid UTF-8. */
  readonly commonPrefixBytes: readonly Uint8Array[];
  /** Pass it as `cursor` to get the next page. Null on the last page. */
  readonly cursor: string | null;
  /**
   * The store's latest revision, even if you asked for an earlier one. So only a page that was read without the option
   * `revision` is sure to show this revision.
   */
  readonly revision: number;
}

/** Selects keys in one of four ways: with `key`, with `prefix`, with `start` and `end`, or with `all`. */
export interface Span {
  /** Selects one key. */
  readonly key?: Bytes;
  /** Selects all keys that begin with it. */
  readonly prefix?: Bytes;
  /** Selects the keys from this one on. Without it, the range has no lower bound. */
  readonly start?: Bytes;
  /** Selects the keys before this one. Without it, the range has no upper bound. */
  readonly end?: Bytes;
  /** Selects all keys, if it is true. */
  readonly all?: boolean;
}

/**
 * A condition of a `txn`. It checks that keys exist, as in `{ key: "a", exists: true }`, or compares one of their
 * properties, as in `{ key: "a", target: "version", op: ">", to: 3 }`. If the span has several keys, all must meet it.
 */
export type Compare = Span &
  (
    | {
        /** Whether the key must exist, or must be absent. */
        readonly exists: boolean;
      }
    | {
        /** The property to compare. For a missing key, each number is 0, and no condition on the value holds. */
        readonly target: "value" | "version" | "createRevision" | "modRevision" | "lease";
        /** Default `"="`. Values are compared as bytes. */
        readonly op?: "=" | "!=" | "<" | ">";
        /** The value or number to compare with. */
        readonly to: Bytes | number;
      }
  );

/** One step of a `txn` or `batch`, such as `{ put: { key: "a", value: "1" } }`. */
export type Operation = PutOperation | GetOperation | DeleteOperation | IncrementOperation | TxnOperation;

export interface PutOperation {
  /** Stores a value, which is text or bytes, not a `Blob` or stream. */
  readonly put: { readonly key: Bytes; readonly value: Bytes } & Lifetime & Omit<PutOptions, keyof Conditions>;
}

export interface GetOperation {
  /** Reads the keys of a span. */
  readonly get: Span & RangeOptions;
}

export interface DeleteOperation {
  /** Deletes the keys of a span. With `previous`, the result has the deleted entries. */
  readonly delete: Span & { readonly previous?: boolean };
}

export interface IncrementOperation {
  /** Adds `by`, by default 1, to a number. */
  readonly increment: { readonly key: Bytes; readonly by?: number | bigint } & IncrementLimits;
}

export interface TxnOperation {
  /** Runs a nested transaction. */
  readonly txn: Txn;
}

export interface RangeOptions {
  /** The most entries to return. */
  readonly limit?: number;
  /** Reads the state at this revision. */
  readonly revision?: number;
  /** The property by which the entries are sorted. */
  readonly sort?: "key" | "version" | "createRevision" | "modRevision" | "value";
  readonly order?: "ascending" | "descending";
  /** Leaves out the values. */
  readonly keysOnly?: boolean;
  /** Leaves out the entries, and returns only their `count`. */
  readonly countOnly?: boolean;
}

/** A transaction that runs atomically at one revision. */
export interface Txn {
  /** The conditions. */
  readonly if?: readonly Compare[];
  /** The operations that run if all conditions hold. */
  readonly success?: readonly Operation[];
  /** The operations that run otherwise. */
  readonly failure?: readonly Operation[];
}

/** The result of an {@link Operation}. Its `kind` determines the other fields. */
export type OperationResult<Found = Entry> =
  | PutOperationResult<Found>
  | DeleteOperationResult<Found>
  | IncrementOperationResult
  | GetOperationResult<Found>
  | TxnOperationResult<Found>;

export interface PutOperationResult<Found = Entry> extends Omit<PutResult<Found>, "revision"> {
  readonly kind: "put";
}

export interface DeleteOperationResult<Found = Entry> extends Omit<DeleteResult<Found>, "revision"> {
  readonly kind: "delete";
}

export interface IncrementOperationResult extends Omit<IncrementResult, "revision"> {
  readonly kind: "increment";
}

export interface GetOperationResult<Found = Entry> {
  readonly kind: "get";
  readonly entries: readonly Found[];
  /** The number of all keys in the span, including those beyond `limit`. */
  readonly count: number;
  /** Whether `limit` has left entries out. */
  readonly more: boolean;
}

export interface TxnOperationResult<Found = Entry> {
  readonly kind: "txn";
  /** Whether all conditions held. */
  readonly succeeded: boolean;
  readonly results: readonly OperationResult<Found>[];
}

export interface TxnResult<Found = Entry> {
  /** Whether all conditions held. */
  readonly succeeded: boolean;
  /** The results of the operations that ran, in their order. */
  readonly results: readonly OperationResult<Found>[];
  /** The store's revision. */
  readonly revision: number;
}

/** The options of a watch. It needs one of the fields of {@link Span}, to select its keys. */
export interface WatchOptions extends Span, ReadOptions {
  /** The first revision to report. Default: the next one. */
  readonly from?: number;
  /**
   * The `id` of the last change that you have handled, in place of `from`.
   *
   * A resumed watch reveals the names of deleted keys, so don't let visitors choose this value.
   */
  readonly after?: string;
  /** Adds the previous entry to each change. */
  readonly previous?: boolean;
  /** Reports only puts or only deletions. Default: both. */
  readonly events?: "put" | "delete";
  /** The interval of `progress` messages while nothing changes, from a second to an hour. */
  readonly progressMs?: number;
}

export interface Change<Found = Entry> {
  readonly type: "put" | "delete";
  /** The key after the change. For a deletion, only its `key` and `modRevision` are set. */
  readonly entry: Found;
  /** The entry before the change. Null if there was none, or you did not ask for it. */
  readonly previous: Found | null;
  /** Pass it as `after` to a new watch, which then continues with the next change. */
  readonly id: string;
}

/**
 * A message of a watch.
 *
 * - `changes`: keys have changed. The changes of a transaction arrive in one message, unless they are very large.
 * - `progress`: nothing has changed up to `revision`. Its `id` can be passed as `after`.
 * - `compacted`: the last message, because the next changes are no longer in the history. The history now starts at
 *   `compactRevision`.
 * - `slow` and `ended`: only a binding's own watch ends with these. The client reconnects instead.
 */
export type WatchMessage<Found = Entry> =
  | { readonly type: "changes"; readonly changes: readonly Change<Found>[] }
  | { readonly type: "progress"; readonly revision: number; readonly id: string }
  | { readonly type: "compacted"; readonly compactRevision: number }
  | { readonly type: "slow" }
  | { readonly type: "ended" };

/** Options of a lock or a candidacy. It has a lease of its own with `ttlMs`, or uses your `lease`. */
export interface HoldOptions {
  /** How long you hold it without a renewal. At least 1,000, by default 60,000. */
  readonly ttlMs?: number;
  /** A lease of your own, in place of `ttlMs`. With it, you keep your place in the queue after the wait ends. */
  readonly lease?: string;
  /** How long to wait. Default 0. */
  readonly waitMs?: number;
  /** Text or bytes that others can read with `lockHolder` or `leader`. */
  readonly value?: Bytes;
}

/** The result of `lock` or `campaign`. `held` says whether you hold the lock, or lead the election. */
export type Held =
  | {
      readonly held: true;
      /** The fencing token. Each later holder has a greater one. */
      readonly token: number;
      /** The id of the holder's lease. */
      readonly lease: string;
      /** The key that exists for as long as the holder does. */
      readonly key: string;
    }
  | {
      readonly held: false;
      /** The number of callers before you. */
      readonly ahead: number;
    };

/**
 * Identifies a holder or a waiting caller by its fencing `token` or its `lease`. If `lock` or `campaign` has returned
 * `held: true`, you can pass its result.
 */
export type PlaceName = { readonly token: number } | { readonly lease: string };

/** The holder of a lock, or the leader of an election. */
export interface Holder {
  /** The fencing token. Each later holder has a greater one. */
  readonly token: number;
  /** The id of the holder's lease. */
  readonly lease: string;
  /** The key that exists for as long as the holder does. */
  readonly key: string;
  /** The `value` that the holder has set. */
  readonly value: Uint8Array;
}

export interface HistoryOptions extends ReadOptions {
  /** The size of the page, from 1 to 1,000. Default 100. */
  readonly limit?: number;
  /** The cursor of the previous page. */
  readonly cursor?: string | null;
  /** Includes the values. Default false. */
  readonly values?: boolean;
}

export interface HistoryResult<Found = Entry> {
  /** The changes of the key, the newest first. */
  readonly revisions: readonly KeyRevision<Found>[];
  /** Pass it as `cursor` to get the next page. Null on the last page. */
  readonly cursor: string | null;
  /** The store's revision. */
  readonly revision: number;
}

export interface KeyRevision<Found = Entry> {
  readonly type: "put" | "delete";
  /** The key after the change. For a deletion, only its `key` and `modRevision` are set. */
  readonly entry: Found;
  /** The time of the change. */
  readonly updatedAt: Date;
  /** The name of the change's author, or null if it has none. */
  readonly updatedBy: string | null;
}
