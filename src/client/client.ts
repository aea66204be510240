/** The client: the methods of the store, over a URL or the binding `Raft`. */

import { checked, type EitherOrder, invalid, optionsAndWork, warn, warnOfPlainText } from "./base/arguments.ts";
import { checkOpaque, jsonText } from "./base/json.ts";
import { timeoutOf } from "./base/limit.ts";
import { type Opening, opening } from "./base/opening.ts";
import { partitionName } from "./base/partition-name.ts";
import { partitionCount, partitionIndex, type Tenant } from "./base/partitions.ts";
import { isWorkerd } from "./base/runtime.ts";
import type * as types from "./base/types.ts";
import { Collection } from "./collections/collection.ts";
import type { StandardSchema } from "./collections/collection-schema.ts";
import type { CollectionOptions } from "./collections/collection-types.ts";
import * as coordination from "./coordination/coordination.ts";
import { type KeepOptions, type KeptLease, type KeptPlace, withLease } from "./coordination/kept-lease.ts";
import { type Leadership, RaftObserver } from "./coordination/observer.ts";
import { once, type OnceOptions } from "./coordination/once.ts";
import { type PermitOptions, type PlaceOptions, whileHeld, withPermit } from "./coordination/place.ts";
import {
  limit,
  type LimitOptions,
  type LimitResult,
  refundLimit,
  type RefundOptions,
  resetLimit,
} from "./coordination/rate-limit.ts";
import { getTtl, setTtl } from "./coordination/ttl.ts";
import { copy, type CopyOptions, type CopyResult, type CopySource, type MoveOptions } from "./keys/copy.ts";
import { readHistory, revert } from "./keys/history.ts";
import { getMany, list, type Listing } from "./keys/reading.ts";
import { batch, type BatchResult, change, put, transact } from "./keys/writing.ts";
import { transaction, type TransactionOptions } from "./transactions/optimistic.ts";
import type { Transaction } from "./transactions/transaction.ts";
import { TxnBuilder } from "./transactions/txn-builder.ts";
import type { TypedTxnResult } from "./transactions/typed-txn.ts";
import { update, type Updated, updateEntry, type UpdateOptions } from "./transactions/update.ts";
import type { Sharing } from "./transactions/update-queue.ts";
import { Api } from "./transport/api.ts";
import { type ConnectOptions, connectOptions, fetchOf, namesNoStore } from "./transport/connect-options.ts";
import { defaultUrl, isBinding, type RaftBinding, workerStore } from "./transport/default-store.ts";
import { bindingUrl, type CallOptions, withAdvice } from "./transport/http.ts";
import { type InitialMessage, InitialWatch, type InitialWatchOptions, isInitial } from "./watches/initial-watch.ts";
import { RaftWatch } from "./watches/watch.ts";

const defaultTimeoutMs = 10_000;

type Work<Held, Result> = (held: Held) => Result | Promise<Result>;
type ReadOptions = types.GetOptions & CallOptions;
type WriteOptions = types.WriteOptions & CallOptions;

/** All methods throw a `RaftError`. */
export class RaftClient {
  private readonly api: Api;
  /** A function, so that a client that is printed does not show its token. */
  private readonly options: () => ConnectOptions;
  /** The clients of the partitions in use, by index. Each has its own bookmark and stream. */
  private readonly opened = new Map<number, RaftClient>();

  /** @param isPartition set by `partition` */
  constructor(options: ConnectOptions = {}, isPartition = false) {
    const given = checked(options, connectOptions);
    this.options = () => given;
    const { url = defaultUrl, token = "", group, cache, attempts = Infinity } = options;
    const server = {
      // People write an address as their browser shows it, and a variable may end with a line break.
      url: String(url)
        .trim()
        .replace(/^(?!https?:)/i, "http://")
        .replace(/\/+$/, ""),
      token: () => token.trim(),
      group: typeof group === "string" ? group.trim() : group,
      cache,
      fetch: fetchOf(options),
      isPartition,
      hasOwnFetch: options.fetch !== undefined,
      isDefault: options.url === undefined && options.fetch === undefined,
      timeoutMs: timeoutOf(options, defaultTimeoutMs),
      usesBindingTimeout: url === bindingUrl && options.timeoutMs === undefined,
      attempts,
    };
    // Another `fetch` may be a service binding, for which any address will do.
    if (token !== "" && !server.hasOwnFetch) warnOfPlainText(server.url);
    this.api = new Api(server, options);
  }

  /** The latest state that this client has seen. Pass it to another client to read at least that state. */
  get bookmark(): string | undefined {
    return this.api.bookmark;
  }

  /** Closes the WebSocket of `stream` when all calls have completed. The next call opens another one. */
  close(): void {
    this.api.pipeline?.close();
    for (const client of this.opened.values()) client.close();
  }

  /**
   * Returns the client of the partition that stores a tenant, without a request. Tenants share partitions, so put the tenant
   * into your keys too. If the option `partitions` is not the recorded number, its calls throw `group_not_found`.
   */
  partition(tenant: Tenant): RaftClient {
    const count = partitionCount(this.options().partitions);
    return this.partitionAt(partitionIndex(tenant, count), count);
  }

  /** Returns the clients of all partitions, in the order of their indexes. */
  allPartitions(): RaftClient[] {
    const count = partitionCount(this.options().partitions);
    return Array.from({ length: count }, (_, index) => this.partitionAt(index, count));
  }

  private partitionAt(index: number, count: number): RaftClient {
    const { server } = this.api;
    // A binding completes a name without a base from its props. An empty `group` must stay invalid.
    const { group: base = server.url === bindingUrl ? "" : "default" } = server;
    const group = server.group === "" ? "" : partitionName({ base, count, index });
    const client = this.opened.get(index) ?? new RaftClient({ ...this.options(), group, partitions: undefined }, true);
    this.opened.set(index, client);
    return client;
  }

  /** Returns a collection whose keys are whole numbers, in numeric order. */
  collection<Input, Output>(
    prefix: string,
    schema: StandardSchema<Input, Output>,
    options: { readonly keyType: "number" },
  ): Collection<Output, Input, number>;
  /** Returns the keys below a prefix as typed values, which a Standard Schema checks on each write and read. It makes no request. */
  collection<Input, Output>(
    prefix: string,
    schema: StandardSchema<Input, Output>,
    options?: { readonly keyType?: "string" },
  ): Collection<Output, Input>;
  collection(prefix: string, schema: StandardSchema, options: CollectionOptions = {}): unknown {
    return new Collection(this, (...call) => updateEntry(this.api, this.sharing(), ...call), prefix, schema, options);
  }

  /** Null if the key does not exist. */
  async get(key: types.Bytes, options: ReadOptions = {}): Promise<types.ClientEntry | null> {
    return (await getMany(this.api, [key], options))[0] ?? null;
  }

  /** The value as UTF-8 text. Null if the key does not exist. */
  async getText(key: types.Bytes, options: ReadOptions = {}): Promise<string | null> {
    return (await this.get(key, options))?.text() ?? null;
  }

  /** The parsed JSON value. Null if the key does not exist. */
  async getJson<Value = types.Json>(key: types.Bytes, options: ReadOptions = {}): Promise<Value | null> {
    return (await this.get(key, options))?.json<Value>() ?? null;
  }

  /** Reads any number of keys at one revision, in as many requests as it takes. The entries have the order of the keys. */
  getMany(keys: readonly types.Bytes[], options: ReadOptions = {}): Promise<(types.ClientEntry | null)[]> {
    return getMany(this.api, keys, options);
  }

  /**
   * Keys in the order of their bytes. `await` returns a page. `for await` yields the entries of all pages, at the revision
   * of the first. `maxEntries` is the total, and `pageSize` the size of a page.
   */
  list(options: types.ListOptions & CallOptions = {}): Listing {
    return list(this.api, options);
  }

  /** The revisions of a key, the newest first, back to the compacted revision. */
  history(
    key: types.Bytes,
    options: types.HistoryOptions & CallOptions = {},
  ): Promise<types.HistoryResult<types.ClientEntry>> {
    return readHistory(this.api, key, options);
  }

  /** Restores the value that the key had at a revision, with its content type, metadata and TTL. */
  revert(
    key: types.Bytes,
    revision: number,
    options: types.WriteOptions & types.Conditions & CallOptions = {},
  ): Promise<types.PutResult<types.ClientEntry>> {
    return revert(this.api, key, revision, options);
  }

  /**
   * Copies a key, or all keys with a prefix, with content types, metadata and TTLs. With a `revision` and the same name,
   * it puts deleted keys back. A prefix takes pages of up to 250 keys, each at one revision.
   */
  copy(from: CopySource, to: types.Bytes, options: CopyOptions = {}): Promise<CopyResult> {
    return copy(this.api, "/copy", from, to, options);
  }

  /** Like `copy`, but deletes each key at the revision at which it gets its new name. */
  move(from: CopySource, to: types.Bytes, options: MoveOptions = {}): Promise<CopyResult> {
    return copy(this.api, "/move", from, to, options);
  }

  /** Puts text, bytes, a stream, or a `Blob` or `File` with its type. `putJson` takes any value. */
  put(
    key: types.Bytes,
    value: types.Bytes | Blob | ReadableStream<Uint8Array>,
    options: types.PutOptions & CallOptions = {},
  ): Promise<types.PutResult<types.ClientEntry>> {
    return put(this.api, key, value, options);
  }

  /** Puts a value as JSON. */
  async putJson(
    key: types.Bytes,
    value: unknown,
    options: types.PutOptions & CallOptions = {},
  ): Promise<types.PutResult<types.ClientEntry>> {
    return await this.put(key, jsonText(value, checkOpaque), {
      ...checked(options),
      contentType: options.contentType ?? "application/json",
    });
  }

  /** The milliseconds that a key has left: `Infinity` without a TTL, and null if the key does not exist. */
  getTtl(key: types.Bytes, options: CallOptions = {}): Promise<number | null> {
    return getTtl(this.api, key, options);
  }

  /**
   * Lets a key expire `ttlMs` from now, or never with `Infinity`. It keeps its value, gets a new revision, and leaves a lease that
   * it had. Returns false if the key does not exist.
   */
  setTtl(key: types.Bytes, ttlMs: number, options: WriteOptions = {}): Promise<boolean> {
    return setTtl(this.api, key, ttlMs, options);
  }

  /** `deleted` is 0 if the key did not exist. */
  delete(
    key: types.Bytes,
    options: types.DeleteOptions & CallOptions = {},
  ): Promise<types.DeleteResult<types.ClientEntry>> {
    return change(this.api, "delete", key, {}, options);
  }

  /**
   * Deletes a key and returns it. If several callers race, only one gets it. Null if it did not exist.
   *
   * Throws `answer_too_large` for a value above 1.25 MiB, from etcd's API or an import. `get` it, and `delete` it with `ifRevision`.
   */
  async take(
    key: types.Bytes,
    options: types.WriteOptions & types.Conditions & CallOptions = {},
  ): Promise<types.ClientEntry | null> {
    return (await this.delete(key, { ...checked(options), previous: true })).previous[0] ?? null;
  }

  /** Deletes all keys of a span at one revision. */
  async deleteMany(span: types.Span, options: WriteOptions = {}): Promise<types.DeleteResult<types.ClientEntry>> {
    const { results, revision } = await this.txn({ success: [{ delete: checked(span) }] }, options);
    return { revision, deleted: results[0]?.deleted ?? 0, previous: results[0]?.previous ?? [] };
  }

  /** Adds `by` to a number. A missing key counts as 0. */
  increment(
    key: types.Bytes,
    by: number | bigint = 1,
    options: types.IncrementOptions & CallOptions = {},
  ): Promise<types.IncrementResult> {
    return change(this.api, "increment", key, { by }, options);
  }

  /**
   * Replaces a JSON value with the result of `modify`, and returns the new value. A missing key is passed as `undefined`.
   * After a conflict, `modify` runs again.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- As for `JSON.parse`: `(list = []) => …` must compile without a type.
  update<Value = any>(
    key: types.Bytes,
    modify: (value: Value | undefined) => NoInfer<Value> | Promise<NoInfer<Value>>,
    options?: UpdateOptions,
  ): Promise<Value>;
  /** `modify` may also return `skip` or `remove`. The result is undefined if the key is missing afterwards. */
  update<Value>(
    key: types.Bytes,
    modify: (value: Value | undefined) => Updated<NoInfer<Value>> | Promise<Updated<NoInfer<Value>>>,
    options?: UpdateOptions,
  ): Promise<Value | undefined>;
  update(key: types.Bytes, modify: (value: never) => unknown, options: UpdateOptions = {}): Promise<unknown> {
    return update(this.api, this.sharing(), key, modify, options);
  }

  /** A `fetch` function may add credentials of its own, and a stream has its own order. Such a client shares with no other. */
  private sharing(): Sharing {
    const [{ fetch: given, session }, { server, pipeline }] = [this.options(), this.api];
    const isCommon = pipeline === null && (given === undefined || isBinding(given));
    const settings = [server.url, server.group, server.isPartition, server.token(), session, server.attempts];
    return {
      route: isCommon ? (given ?? RaftClient) : this.api,
      settings: settings.map((one) => `${typeof one} ${one}`).join("\n"),
    };
  }

  /**
   * Runs `work` as a serializable transaction, and returns its result. After a conflict it runs again, so it should have no
   * other effects. If it throws, nothing is written. It can write 128 keys. If it writes, it can read 3,000.
   */
  transaction<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    options: TransactionOptions = {},
  ): Promise<Result> {
    return transaction(this.api, work, options);
  }

  /** Counts a call against a rate limit that all regions share. A refusal is no error, and counts nothing. */
  limit(name: string, options: LimitOptions): Promise<LimitResult> {
    return limit(this.api, name, options);
  }

  /** Gives back the cost of an admitted `limit` call with these options. Other isolates see it within two seconds. */
  refundLimit(name: string, options: RefundOptions): Promise<void> {
    return refundLimit(this.api, name, options);
  }

  /** Clears the counts of all windows with this name. Other isolates see it within two seconds. */
  resetLimit(name: string, options: WriteOptions & CallOptions = {}): Promise<void> {
    return resetLimit(this.api, name, options);
  }

  /**
   * Like `withLock`, for up to `slots` callers at a time, in the order of their arrival. Throws `lock_held` after `waitMs`,
   * and `lock_not_held` if the permit was lost during the work.
   */
  withPermit<Result>(name: string, options: PermitOptions, work: Work<KeptPlace, Result>): Promise<Result>;
  withPermit<Result>(name: string, work: Work<KeptPlace, Result>, options: PermitOptions): Promise<Result>;
  withPermit<Result>(name: string, ...rest: EitherOrder<PermitOptions, Work<KeptPlace, Result>>): Promise<Result> {
    return withPermit(this.api, name, ...optionsAndWork(rest));
  }

  /**
   * Lets one caller of a name run `work`, and returns its result to all, as parsed JSON. If the work throws or its caller
   * dies, another caller runs it. Throws `lock_held` after `waitMs`, and `lock_not_held` if this caller's lease was lost
   * during the work.
   */
  once<Result>(name: string, options: OnceOptions, work: Work<KeptPlace, Result>): Promise<Result>;
  once<Result>(name: string, work: Work<KeptPlace, Result>, options?: OnceOptions): Promise<Result>;
  once<Result>(name: string, ...rest: EitherOrder<OnceOptions, Work<KeptPlace, Result>>): Promise<Result> {
    return once(this.api, name, ...optionsAndWork(rest));
  }

  /** Begins a transaction: `await raft.txn().if(key("a").isAbsent()).then(key("a").put("1")).commit()`. */
  txn(): TxnBuilder;
  /** Runs `success` if all compares hold, otherwise `failure`, atomically at one revision. */
  txn<const Given extends types.Txn>(txn: Given, options?: WriteOptions): Promise<TypedTxnResult<Given>>;
  txn(txn?: types.Txn, options: WriteOptions = {}): unknown {
    if (txn !== undefined) return transact(this.api, txn, options);
    if (Object.keys(checked(options)).length > 0) throw invalid("Pass the options of this transaction to commit().");
    return new TxnBuilder((built, given) => transact(this.api, built, given));
  }

  /**
   * Sends up to 1,000 independent writes in one request, in order. Each has its own result or error. The call throws if no
   * result is known, or if an operation is malformed or too large, in which case nothing is written.
   */
  batch(operations: readonly types.Operation[], options: WriteOptions = {}): Promise<BatchResult[]> {
    return batch(this.api, operations, options);
  }

  /**
   * Reports `reset`, the current entries as puts, `current`, and then each change. If the next changes are no longer in the
   * history, it starts over with `reset`.
   */
  watch(options: InitialWatchOptions): Opening<InitialWatch, InitialMessage>;
  /**
   * Reports changes once and in order, through outages. `await` it to know that the watch has started, or loop over it. The
   * last message is `compacted`, if the next changes are no longer in the history.
   */
  watch(options: types.WatchOptions & CallOptions): Opening<RaftWatch, types.WatchMessage<types.ClientEntry>>;
  watch(options: InitialWatchOptions | types.WatchOptions): unknown {
    const start = async (): Promise<AsyncIterable<unknown>> =>
      await (
        isInitial(options) ? new InitialWatch(this.api, options) : new RaftWatch(this.api.server, options)
      ).start();
    return opening(withAdvice(this.api.server, start));
  }

  /** Opens a session, and returns its id for `connect`. It expires after `ttlMs` without a write, by default an hour. */
  async openSession(ttlMs?: number, options: CallOptions = {}): Promise<string> {
    return await this.api.openSession(ttlMs, options);
  }

  /** Grants a lease. Keys that are put with its id are deleted when it ends. Throws `lease_exists` if the chosen `id` is taken. */
  grantLease(
    ttlMs: number,
    options: { readonly id?: string } & CallOptions = {},
  ): Promise<{ id: string; ttlMs: number }> {
    return coordination.grantLease(this.api, ttlMs, options);
  }

  /** Renews a lease. Returns its new time to live in milliseconds. */
  keepAlive(lease: string, options: CallOptions = {}): Promise<number> {
    return coordination.keepAlive(this.api, lease, options);
  }

  /** The time that a lease has left, in milliseconds. Throws `lease_not_found` if it has ended. */
  timeToLive(lease: string, options: CallOptions = {}): Promise<number> {
    return coordination.timeToLive(this.api, lease, options);
  }

  /** Revokes a lease, and deletes its keys. */
  revokeLease(lease: string, options: CallOptions = {}): Promise<void> {
    return coordination.revokeLease(this.api, lease, options);
  }

  /** Grants a lease, renews it until the work is done, and revokes it. `signal` is aborted when the lease is lost. */
  withLease<Result>(options: KeepOptions, work: Work<KeptLease, Result>): Promise<Result>;
  withLease<Result>(work: Work<KeptLease, Result>, options?: KeepOptions): Promise<Result>;
  withLease<Result>(...rest: EitherOrder<KeepOptions, Work<KeptLease, Result>>): Promise<Result> {
    return withLease(this.api, ...optionsAndWork(rest));
  }

  /** Tries to acquire a lock, and waits for it up to `waitMs`. If another caller still has it then, `held` is false. */
  lock(name: string, options: types.HoldOptions & CallOptions = {}): Promise<types.Held> {
    return coordination.hold(this.api, "locks", name, options);
  }

  /** Returns the new time to live in milliseconds. Throws `lock_not_held` if the lock is not held. */
  renewLock(name: string, waiter: types.PlaceName, options: CallOptions = {}): Promise<number> {
    return coordination.renewWaiter(this.api, "locks", name, waiter, options);
  }

  /** Returns false if the lock was no longer held. After a lost answer, a lock that is gone counts as released. */
  unlock(name: string, waiter: types.PlaceName, options: CallOptions = {}): Promise<boolean> {
    return coordination.leaveQueue(this.api, "locks", name, waiter, options);
  }

  /** Null if the lock is free. */
  lockHolder(name: string, options: CallOptions = {}): Promise<types.Holder | null> {
    return coordination.holder(this.api, "locks", name, options);
  }

  /**
   * Waits for a lock, holds it during the work, and releases it. `signal` is aborted when the lock is lost, before another
   * client can have it. Throws `lock_not_held` then, and `lock_held` after `waitMs`.
   */
  withLock<Result>(name: string, options: PlaceOptions, work: Work<KeptPlace, Result>): Promise<Result>;
  withLock<Result>(name: string, work: Work<KeptPlace, Result>, options?: PlaceOptions): Promise<Result>;
  withLock<Result>(name: string, ...rest: EitherOrder<PlaceOptions, Work<KeptPlace, Result>>): Promise<Result> {
    return whileHeld(this.api, "locks", name, ...optionsAndWork(rest));
  }

  /** Enters an election, and waits up to `waitMs` to become its leader. */
  campaign(name: string, options: types.HoldOptions & CallOptions = {}): Promise<types.Held> {
    return coordination.hold(this.api, "elections", name, options);
  }

  /** Changes the leader's value. Throws `not_elected` if this candidate does not lead. */
  proclaim(name: string, waiter: types.PlaceName, value: types.Bytes, options: CallOptions = {}): Promise<void> {
    return coordination.proclaim(this.api, name, waiter, value, options);
  }

  /** Returns the new time to live in milliseconds. Throws `not_elected` if the candidacy has ended. */
  renewCandidacy(name: string, waiter: types.PlaceName, options: CallOptions = {}): Promise<number> {
    return coordination.renewWaiter(this.api, "elections", name, waiter, options);
  }

  /** Returns false if the candidacy had already ended. */
  resign(name: string, waiter: types.PlaceName, options: CallOptions = {}): Promise<boolean> {
    return coordination.leaveQueue(this.api, "elections", name, waiter, options);
  }

  /** Null if there is no leader. */
  leader(name: string, options: CallOptions = {}): Promise<types.Holder | null> {
    return coordination.holder(this.api, "elections", name, options);
  }

  /** Reports the leader of an election, and each change. */
  observe(name: string, options: CallOptions = {}): Opening<RaftObserver, Leadership> {
    return opening(new Promise<RaftObserver>((resolve) => resolve(new RaftObserver(this.api.server, name, options))));
  }

  /** Waits to become the leader, leads during the work, and resigns. `signal` is aborted when the leadership is lost. */
  withLeadership<Result>(name: string, options: PlaceOptions, work: Work<KeptPlace, Result>): Promise<Result>;
  withLeadership<Result>(name: string, work: Work<KeptPlace, Result>, options?: PlaceOptions): Promise<Result>;
  withLeadership<Result>(name: string, ...rest: EitherOrder<PlaceOptions, Work<KeptPlace, Result>>): Promise<Result> {
    return whileHeld(this.api, "elections", name, ...optionsAndWork(rest));
  }
}

/**
 * Returns a client for a binding or a URL. Without either, a Worker gets its binding `RAFT`, or else the store that it exports,
 * and other programs get `http://localhost:8787`.
 *
 * It opens no connection, so a Worker may call it for each request or at module level. Throws a `RaftError` for an invalid option.
 */
export function connect(store: RaftBinding | string | URL, options?: Omit<ConnectOptions, "url">): RaftClient;
export function connect(options?: ConnectOptions): RaftClient;
export function connect(store?: RaftBinding | string | URL | ConnectOptions, options: ConnectOptions = {}): RaftClient {
  if (store === undefined) {
    if (arguments.length === 0) return connect({});
    if (!isWorkerd()) warn(`The binding or URL is undefined, so the client uses ${defaultUrl}.`);
    return new RaftClient(options);
  }
  const isUrl = typeof store === "string" || store instanceof URL;
  if (!isUrl && !isBinding(store)) {
    return isWorkerd() && namesNoStore(store) ? connect(workerStore, store) : new RaftClient(store);
  }
  const given = checked(options, connectOptions);
  if (isUrl) return new RaftClient({ ...given, url: store });
  if (given.token !== undefined) warn("A binding ignores `token`. Its props set its rights.");
  return new RaftClient({ ...given, url: bindingUrl, fetch: store });
}
