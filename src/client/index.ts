/**
 * `durable-raft/client`: the client for Workers, programs and browsers, over a binding or a URL.
 *
 * Stable: all that this module exports. Methods have the names, arguments and results of the binding `Raft`, and take
 * `signal` and `timeoutMs` besides. `RaftAdmin` adds the administration. New options and methods may be added.
 */

// Watches can be declared with `using`. A project's own `lib` may lack the types for that.
/// <reference lib="esnext.disposable" preserve="true" />

export { RaftAdmin } from "./admin.ts";
export type * from "./admin-types.ts";
export { connect, type ConnectOptions, RaftClient } from "./client.ts";
export type { Collection } from "./collection.ts";
export type { StandardSchema } from "./collection-schema.ts";
export type * from "./collection-types.ts";
export type { CopyOptions, CopyResult, CopySource, MoveOptions } from "./copy.ts";
export type { RaftBinding } from "./default-store.ts";
export type { KeepOptions, KeptLease, KeptPlace } from "./kept-lease.ts";
export type { Leadership, RaftObserver } from "./observer.ts";
export { key, type Key } from "./key.ts";
export { kvNamespace } from "./kv-namespace.ts";
export type { Listing } from "./reading.ts";
export type { RaftWatch } from "./watch.ts";
export type { InitialMessage, InitialWatch, InitialWatchOptions } from "./initial-watch.ts";
export { watchResponse, type WatchResponseOptions } from "./watch-response.ts";
export type { BatchResult } from "./writing.ts";
export { type ClientCode, RaftError } from "./errors.ts";
export type { CacheMode, CallOptions, Fetch } from "./http.ts";
export type { OnceOptions } from "./once.ts";
export type { Opening } from "./opening.ts";
export type { TransactionOptions } from "./optimistic.ts";
export type { Tenant } from "./partitions.ts";
export type { PermitOptions, PlaceOptions } from "./place.ts";
export type { LimitOptions, LimitResult, RefundOptions } from "./rate-limit.ts";
export type { Transaction, TransactionListOptions } from "./transaction.ts";
export type { TransactionPutOptions } from "./drafts.ts";
export { remove, skip, type Updated, type UpdateOptions } from "./update.ts";
export type { TxnBuilder } from "./txn-builder.ts";
export type { TypedTxnResult } from "./typed-txn.ts";
export type * from "./types.ts";
