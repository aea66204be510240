/** The queries of the key-value store, with their answers. */

import type {
  ClusterMs,
  CommandResult,
  Item,
  KeyBounds,
  KeySpan,
  LeaseId,
  RangeOperation,
  RangeResult,
  StoreRefusal,
  TxnOperation,
} from "./model.ts";

export interface LeaseStatus {
  readonly id: LeaseId;
  readonly grantedTtlMs: number;
  /**
   * The time until the lease expires, by the cluster time that the answering node knows. 0 for a lease that is about to
   * be revoked.
   */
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
  /** The time until the session expires, unless it gets another command. */
  readonly remainingMs: number;
}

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

/**
 * A batch of read-only transactions. Each returns the same result as if it were sent as a command, but needs no entry
 * in the log.
 */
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
 * Finds the position of a waiter in its queue, which is the span. The answer is a range without values, with the three
 * newest keys that were created up to `createRevision`, the newest first. Its `count` is the number of keys that were
 * created before that revision.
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
  /** Reads the leases that up to `maxPageItems` keys had. `leasesThen` leaves out the renewals after each revision. */
  | { readonly kind: "pastLeases" | "leasesThen"; readonly keys: readonly KeyAtRevision[] }
  /** Reads the times of up to `maxPageItems` revisions from `first` on. */
  | { readonly kind: "times"; readonly first: number; readonly limit: number }
  /** Finds the author that has granted a lease. */
  | { readonly kind: "leaseOwner"; readonly id: LeaseId }
  /** Finds the revision of the store at which a lease was granted. */
  | { readonly kind: "leaseGrant"; readonly id: LeaseId }
  /** Finds the leases that were granted or renewed after a cluster time, in pages. */
  | { readonly kind: "renewals"; readonly sinceMs: ClusterMs; readonly after: LeaseId | null }
  /** The sessions that an author has opened. Empty for all. */
  | { readonly kind: "sessions"; readonly owner: string }
  /** Reads the revision, the counters and the size of the store. */
  | { readonly kind: "status" }
  /** Computes a checksum of all keys and values at a revision. 0 for the present one. */
  | { readonly kind: "hash"; readonly revision: number }
  /** Counts the keys that begin with one of the prefixes, as a quota does. Without a prefix, all keys. */
  | { readonly kind: "usage"; readonly prefixes: readonly Uint8Array[] }
) & {
  /** Whether the items of a range, a list or several keys have their `update`. */
  readonly withUpdates?: boolean;
  /** Whether those updates have cluster times in place of dates. */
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
