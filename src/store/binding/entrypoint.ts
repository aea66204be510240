/**
 * Typed entrypoint for other Workers, with the features of the REST API.
 *
 * Another Worker reaches the class `Raft` through a service binding, without a token. Usually it passes the binding to
 * `connect()`, and the client sends its HTTP requests to `fetch`. It can also call the methods directly over RPC.
 */

import { WorkerEntrypoint } from "cloudflare:workers";
import { missingAmountIn } from "../../client/base/missing-values.ts";
import type { StoreClient } from "../service/store.ts";
import type { Env } from "../../support/settings/env.ts";
import { holdingAnswers, withMemoryFor } from "./call-memory.ts";
import { serveClient } from "./client-requests.ts";
import * as coordination from "./coordination.ts";
import { withPublicErrors } from "./failure.ts";
import { RaftObserver } from "./observer.ts";
import * as reading from "./reading.ts";
import { argumentFields, refuse, withOptions } from "./rest-names.ts";
import { type BindingProps, openStore } from "./session.ts";
import type * as types from "./types.ts";
import { openRaftWatch, type RaftWatch } from "./watch.ts";
import * as writing from "./writing.ts";

/**
 * Bind it as a service with `entrypoint = "Raft"`, and pass the binding to `connect` of `durable-raft/client`.
 *
 * The RPC methods throw an error whose `code` is one of the HTTP API. `ambiguous` is true if the request may still take effect.
 */
export class Raft extends WorkerEntrypoint<Env, BindingProps> {
  /** The transport of `connect(env.RAFT)`. It refuses all other requests. */
  override fetch(request: Request): Promise<Response> {
    return serveClient(request, this.env, this.ctx);
  }

  /** Null if the key does not exist. */
  get(key: types.Bytes, options: types.ReadOptions = {}): Promise<types.Entry | null> {
    return this.#call([key, options], async (store) => (await reading.getMany(store, [key], options))[0] ?? null);
  }

  /** The value as UTF-8 text. Null if the key does not exist. */
  async getText(key: types.Bytes, options: types.ReadOptions = {}): Promise<string | null> {
    return await this.#call([key, options], (store) => reading.getText(store, key, options));
  }

  /** The parsed JSON value. Null if the key does not exist. */
  getJson(key: types.Bytes, options: types.ReadOptions = {}): Promise<types.Json> {
    return this.#call([key, options], (store) => reading.getJson(store, key, options));
  }

  /** Reads up to 100 keys at one revision. The entries have the order of the keys. */
  getMany(keys: readonly types.Bytes[], options: types.ReadOptions = {}): Promise<(types.Entry | null)[]> {
    return this.#call([keys, options], (store) => reading.getMany(store, keys, options));
  }

  /** A page of keys in the order of their bytes. */
  list(options: types.ListOptions = {}): Promise<types.ListResult> {
    return this.#call([options], (store) => reading.list(store, options));
  }

  /** The revisions of a key, the newest first, back to the compacted revision. */
  history(key: types.Bytes, options: types.HistoryOptions = {}): Promise<types.HistoryResult> {
    return this.#call([key, options], (store) => reading.history(store, key, options));
  }

  put(
    key: types.Bytes,
    value: types.Bytes | Blob | ReadableStream<Uint8Array>,
    options: types.PutOptions = {},
  ): Promise<types.PutResult> {
    return this.#call([key, value, options], (store) => writing.put(store, key, value, options));
  }

  /** `deleted` is 0 if the key did not exist. */
  delete(key: types.Bytes, options: types.DeleteOptions = {}): Promise<types.DeleteResult> {
    return this.#call([key, options], (store) => writing.remove(store, key, options));
  }

  /** Deletes a key and returns it. Of several callers only one gets it. Null if it did not exist. */
  take(key: types.Bytes, options: types.WriteOptions & types.Conditions = {}): Promise<types.Entry | null> {
    return this.#call([key, options], async (store) => {
      return (await writing.remove(store, key, withOptions(options, { previous: true }))).previous[0] ?? null;
    });
  }

  /** Deletes all keys of a span at one revision. */
  deleteMany(span: types.Span, options: types.WriteOptions = {}): Promise<types.DeleteResult> {
    return this.#call([span, options], (store) => writing.removeMany(store, span, options));
  }

  /** Puts back the value that the key had at a revision, with its content type and metadata. */
  revert(
    key: types.Bytes,
    revision: number,
    options: types.WriteOptions & types.Conditions = {},
  ): Promise<types.PutResult> {
    return this.#call([key, revision, options], (store) => writing.revert(store, key, revision, options));
  }

  /**
   * Copies a key, or all keys with a prefix, with type, metadata and lifetime. Each page of up to 250 keys is atomic. After an
   * error the same call continues with the rest.
   */
  copy(from: types.CopySource, to: types.Bytes, options: types.CopyOptions = {}): Promise<types.CopyResult> {
    return this.#call([from, to, options], (store) => writing.copy(store, false, from, to, options));
  }

  /** Like `copy`, but deletes each key in the same transaction that writes its copy. */
  move(from: types.CopySource, to: types.Bytes, options: types.MoveOptions = {}): Promise<types.CopyResult> {
    return this.#call([from, to, options], (store) => writing.copy(store, true, from, to, options));
  }

  /** Adds `by` to a number. A missing key counts as 0. */
  increment(
    key: types.Bytes,
    by: number | bigint = 1,
    options: types.IncrementOptions = {},
  ): Promise<types.IncrementResult> {
    return this.#call([key, by, options], (store) => {
      refuse(missingAmountIn(arguments));
      return writing.increment(store, key, by, options);
    });
  }

  /** Runs `success` if all compares hold, otherwise `failure`, atomically at one revision. */
  txn(txn: types.Txn, options: types.WriteOptions = {}): Promise<types.TxnResult> {
    return this.#call([txn, options], (store) => writing.transact(store, txn, options));
  }

  /** Reports changes from the moment this call returns, or from an earlier revision. */
  watch(options: types.WatchOptions): Promise<RaftWatch> {
    return this.#call([options], (store) => openRaftWatch(store, options));
  }

  grantLease(ttlMs: number, options: { readonly id?: string } = {}): Promise<{ id: string; ttlMs: number }> {
    return this.#call([ttlMs, options], (store) => coordination.grantLease(store, ttlMs, options));
  }

  /** Renews a lease. Returns its new time to live in milliseconds. */
  keepAlive(lease: string): Promise<number> {
    return this.#callPlain(arguments, 1, (store) => coordination.keepAlive(store, lease));
  }

  /** Revokes a lease, and deletes its keys. */
  revokeLease(lease: string): Promise<void> {
    return this.#callPlain(arguments, 1, (store) => coordination.revokeLease(store, lease));
  }

  /** Acquires a lock, and waits for it up to `waitMs`. */
  lock(name: string, options: types.HoldOptions = {}): Promise<types.Held> {
    return this.#hold("locks", name, options);
  }

  /** Returns the new time to live in milliseconds. Throws `lock_not_held` if the lock is not held. */
  renewLock(name: string, waiter: types.PlaceName): Promise<number> {
    return this.#callPlain(arguments, 2, (store) => coordination.renewWaiter(store, "locks", name, waiter));
  }

  /** Returns false if the lock was no longer held. */
  unlock(name: string, waiter: types.PlaceName): Promise<boolean> {
    return this.#callPlain(arguments, 2, (store) => coordination.leaveQueue(store, "locks", name, waiter));
  }

  /** Null if the lock is free. */
  lockHolder(name: string): Promise<types.Holder | null> {
    return this.#callPlain(arguments, 1, (store) => coordination.holder(store, "locks", name));
  }

  /** Enters an election, and waits up to `waitMs` to become its leader. */
  campaign(name: string, options: types.HoldOptions = {}): Promise<types.Held> {
    return this.#hold("elections", name, options);
  }

  /** Changes the leader's value. Throws `not_elected` if this candidate does not lead. */
  proclaim(name: string, waiter: types.PlaceName, value: types.Bytes): Promise<void> {
    return this.#callPlain(arguments, 3, (store) =>
      withMemoryFor(value, store, () => coordination.proclaim(store, name, waiter, value)),
    );
  }

  /** Returns the new time to live in milliseconds. Throws `not_elected` if the candidacy has ended. */
  renewCandidacy(name: string, waiter: types.PlaceName): Promise<number> {
    return this.#callPlain(arguments, 2, (store) => coordination.renewWaiter(store, "elections", name, waiter));
  }

  /** Returns false if the candidacy had already ended. */
  resign(name: string, waiter: types.PlaceName): Promise<boolean> {
    return this.#callPlain(arguments, 2, (store) => coordination.leaveQueue(store, "elections", name, waiter));
  }

  /** Null if there is no leader. */
  leader(name: string): Promise<types.Holder | null> {
    return this.#callPlain(arguments, 1, (store) => coordination.holder(store, "elections", name));
  }

  /** Reports the leader of an election, and each change. */
  observe(name: string): Promise<RaftObserver> {
    return this.#callPlain(arguments, 1, (store) =>
      Promise.resolve(new RaftObserver(coordination.queueOf(store, "elections", name))),
    );
  }

  // These use `#`, because RPC can call a method that is only declared `private`.
  #hold(kind: "locks" | "elections", name: string, options: types.HoldOptions): Promise<types.Held> {
    const background = (work: Promise<unknown>): void => this.ctx.waitUntil(work);
    return this.#call([name, options], (store) =>
      withMemoryFor(options, store, () => coordination.hold(store, kind, name, options, background), "waiters"),
    );
  }

  /** For a method without options. The client's method of the same name has some, and a caller may pass those. */
  #callPlain<Value>(call: IArguments, count: number, work: (store: StoreClient) => Promise<Value>): Promise<Value> {
    return this.#call([...call], (store) => {
      if (typeof call[count] === "object") argumentFields(call[count] ?? {}, []);
      return work(store);
    });
  }

  #call<Value>(given: readonly unknown[], work: (store: StoreClient) => Promise<Value>): Promise<Value> {
    return withPublicErrors((writes) => holdingAnswers(openStore(this.env, this.ctx, writes), given, work));
  }
}
