/**
 * `durable-raft/client`: the client for Workers, programs and browsers, over a binding or a URL.
 *
 * Stable: all that this module exports. Methods have the names, arguments and results of the binding `Raft`, and take
 * `signal` and `timeoutMs` besides. `RaftAdmin` adds the administration. New options and methods may be added.
 */

// Watches can be declared with `using`. A project's own `lib` may lack the types for that.
/// <reference lib="esnext.disposable" preserve="true" />

export { RaftAdmin } from "./administration/admin.ts";
export type * from "./administration/admin-types.ts";
export { connect, RaftClient } from "./client.ts";
export type { ConnectOptions } from "./transport/connect-options.ts";
export type { Collection } from "./collections/collection.ts";
export type { StandardSchema } from "./collections/collection-schema.ts";
export type * from "./collections/collection-types.ts";
export type { CopyOptions, CopyResult, CopySource, MoveOptions } from "./keys/copy.ts";
export type { RaftBinding } from "./transport/default-store.ts";
export type { KeepOptions, KeptLease, KeptPlace } from "./coordination/kept-lease.ts";
export type { Leadership, RaftObserver } from "./coordination/observer.ts";
export { key, type Key } from "./transactions/key.ts";
export { kvNamespace } from "./keys/kv-namespace.ts";
export type { Listing } from "./keys/reading.ts";
export type { RaftWatch } from "./watches/watch.ts";
export type { InitialMessage, InitialWatch, InitialWatchOptions } from "./watches/initial-watch.ts";
export { watchResponse, type WatchResponseOptions } from "./watches/watch-response.ts";
export type { BatchResult } from "./keys/writing.ts";
export { type ClientCode, RaftError } from "./base/errors.ts";
export type { CacheMode, CallOptions, Fetch } from "./transport/http.ts";
export type { OnceOptions } from "./coordination/once.ts";
export type { Defined, WithPrefix } from "./base/missing-values.ts";
export type { Opening } from "./base/opening.ts";
export type { TransactionOptions } from "./transactions/optimistic.ts";
export type { Tenant } from "./base/partitions.ts";
export type { PermitOptions, PlaceOptions } from "./coordination/place.ts";
export type { LimitOptions, LimitResult, RefundOptions } from "./coordination/rate-limit.ts";
export type { Transaction, TransactionListOptions } from "./transactions/transaction.ts";
export type { TransactionPutOptions } from "./transactions/drafts.ts";
export { remove, skip, type Updated, type UpdateOptions } from "./transactions/update.ts";
export type { TxnBuilder } from "./transactions/txn-builder.ts";
export type { TypedTxnResult } from "./transactions/typed-txn.ts";
export type * from "./base/types.ts";
