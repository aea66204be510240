/**
 * Renews a lease until its work is done, and signals its loss in time.
 *
 * If renewals fail, the store ends the lease and may give the lock to another caller. The work must have stopped by
 * then. So a `Keeper` renews the lease after each third of its TTL, and aborts the work's signal when 85% of the TTL
 * has passed without a successful renewal.
 *
 * Another client can also delete the key of the caller's place. The keeper watches that key too. After the work, it
 * revokes the lease, and throws if either was lost before.
 */

import type { Api, Released } from "../transport/api.ts";
import { checkArguments, checked } from "../base/arguments.ts";
import {
  grantLease,
  holder,
  keepAlive,
  type QueueKind,
  renewWaiter,
  revokeInBackground,
  revokeOnce,
} from "./coordination.ts";
import { hasCode, isAccessLost, RaftError } from "../base/errors.ts";
import type { CallOptions } from "../transport/http.ts";
import { Limit, pause } from "../base/limit.ts";
import { outlive } from "../base/outlive.ts";
import { RaftWatch } from "../watches/watch.ts";
import { transact } from "../keys/writing.ts";

export interface KeepOptions {
  /** The TTL of the lease, and so how long others wait if this caller crashes. At least 1,000, by default 60,000. */
  readonly ttlMs?: number;
  /** Ends the wait, and aborts the signal of the work. */
  readonly signal?: AbortSignal;
}

/** What the `work` of `withLease` receives. */
export interface KeptLease {
  /** The id of the lease. Keys that you put with it are deleted when it ends. */
  readonly lease: string;
  /** Aborted when the lease is lost, before the store can end it. */
  readonly signal: AbortSignal;
}

/** What `work` receives while it holds a lock, a permit or a leadership. */
export interface KeptPlace extends KeptLease {
  /** The fencing token. Each later holder has a greater one. */
  readonly token: number;
  /**
   * The key that exists while this caller holds the lock or permit. For `once`, it is the key that will hold the
   * result.
   */
  readonly key: string;
}

export const defaultTtlMs = 60_000;
/**
 * The part of the TTL after which the client treats the lease as lost. The client counts from before it sent its
 * request, and the store from after that. The rest of the TTL covers clock drift, and gives the work time to stop.
 */
const safeShare = 0.85;
/** The part of the TTL after which the lease is renewed. */
const renewedShare = 1 / 3;
/** How often the clock is checked within one TTL. */
const ticks = 30;
/** The result of the work waits no longer than this for the check that its place still exists. */
const confirmMs = 2000;
/** The watch of the place opens only after this time, so that short work does not pay for one. */
const unwatchedMs = 100;

export async function withLease<Result>(
  api: Api,
  options: KeepOptions,
  work: (held: KeptLease) => Result | Promise<Result>,
): Promise<Result> {
  checkArguments({ work });
  const kept = keeping(api, checked(options, ["ttlMs", "signal"]), "lease_not_found", async (keeper) => {
    keeper.begin();
    return await work({ lease: keeper.lease, signal: keeper.signal });
  });
  return await outlive(kept);
}

/**
 * Grants a lease, and renews it during the work.
 *
 * @param lost the code of the error that is thrown if the lease is lost
 */
async function keeping<Result>(
  api: Api,
  { ttlMs = defaultTtlMs, signal }: KeepOptions,
  lost: string,
  work: (keeper: Keeper) => Promise<Result>,
): Promise<Result> {
  const clock = new Clock();
  const { id } = await grantLease(api, ttlMs, { signal });
  const keeper = new Keeper(api, { lease: id, ttlMs, lost }, clock, signal);
  return await keeper.during(() => work(keeper));
}

interface Kept {
  readonly lease: string;
  readonly ttlMs: number;
  /** The code of the error if the lease is lost. */
  readonly lost: string;
}

interface Waiter {
  readonly kind: QueueKind | "permits";
  readonly name: string;
  readonly token: number;
  readonly key: string;
}

export class Keeper {
  /** How the lease is revoked after the work. Without a revocation it expires. */
  revocation: "awaited" | "background" | "none" = "awaited";
  /** Set once the lock, leadership or permit is held. Another client can release it without revoking the lease. */
  #waiter: Waiter | undefined;
  #isWorking = false;
  /**
   * The calls with which this client has itself revoked the lease or released the place, before any loss. If one of
   * them succeeds, the missing lease is not reported as lost.
   */
  readonly #releases: Promise<unknown>[] = [];
  readonly #api: Api;
  readonly #kept: Kept;
  readonly #end: Limit;
  readonly #stopped = new AbortController();
  #lost: RaftError | undefined;
  /** Since the last request that renewed the lease was sent. */
  #renewed: Clock;

  constructor(api: Api, kept: Kept, granted: Clock, outer: AbortSignal | undefined) {
    this.#api = api;
    this.#kept = kept;
    this.#end = new Limit(outer);
    this.#renewed = granted;
    // No timer runs while the work blocks the event loop, so the signal reads the clock whenever it is asked.
    const { signal } = this;
    const isAborted = (): boolean => {
      this.#readClock();
      return signal.reason !== undefined;
    };
    const throwIfAborted = (): void => {
      if (isAborted()) throw signal.reason;
    };
    Object.defineProperties(signal, { aborted: { get: isAborted }, throwIfAborted: { value: throwIfAborted } });
    api.onRelease.add(this.#noteRelease);
    void this.#keep();
  }

  readonly #noteRelease = ({ kind, name, lease, token }: Released, done: Promise<unknown>): void => {
    const waiter = this.#waiter;
    if (kind !== undefined && (kind !== waiter?.kind || name !== waiter.name)) return;
    if (this.#isKept && [this.lease, waiter?.token].includes(token ?? lease)) this.#releases.push(done);
  };

  get lease(): string {
    return this.#kept.lease;
  }

  get signal(): AbortSignal {
    return this.#end.signal;
  }

  /** False once the lease is lost, or its work has ended or released it. */
  get isHeld(): boolean {
    return this.#isKept && this.#releases.length === 0;
  }

  get #isKept(): boolean {
    return !this.#stopped.signal.aborted && this.#lost === undefined;
  }

  /**
   * Revokes the lease after the work. If the lease was lost earlier, throws an error with the code `lost`, even if the work
   * continued: the caller has no other way to learn that the work was unprotected.
   */
  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    try {
      return await work();
    } finally {
      // Its error replaces the outcome of the work.
      await this.#release();
    }
  }

  /** Call it before the work. Throws if the lease is lost. */
  begin(waiter?: Waiter): void {
    this.#waiter = waiter;
    this.#check();
    this.#isWorking = true;
    if (waiter !== undefined) void this.#watch(waiter);
  }

  /** Throws if the lease is lost. */
  #check(): void {
    this.#readClock();
    if (this.#lost !== undefined) throw this.#lost;
  }

  /** Revokes the lease. Throws if it, or its place, was lost before. A release by the work itself is no loss. */
  async #release(): Promise<void> {
    this.#readClock();
    this.#stopped.abort();
    this.#end.release();
    const [api, waiter, lease] = [this.#api, this.#waiter, this.lease];
    api.onRelease.delete(this.#noteRelease);
    if (this.revocation === "none") return this.#check();
    if (this.revocation === "background") return void outlive(revokeInBackground(api, lease));
    const key = api.nextKey();
    const isRevoked = waiter !== undefined && this.#lost === undefined && (await this.#checkAndRevoke(waiter, key));
    if (!isRevoked) {
      const options = this.#lost === undefined ? {} : { timeoutMs: confirmMs };
      // Without a response the lease ends by itself.
      await revokeOnce(api, lease, key, options).catch((error: unknown) => {
        if (this.#isEnd(error)) this.#loseIfEarly(error);
      });
    }
    await Promise.any(this.#releases).catch(() => this.#check());
  }

  /** Checks that the waiter still exists. Returns false if the lease still has to be revoked, with the same idempotency key. */
  async #checkAndRevoke(waiter: Waiter, key: string): Promise<boolean> {
    const [api, options] = [this.#api, { timeoutMs: confirmMs }];
    try {
      if (!(await revokeOnce(api, this.lease, key, options, waiter))) this.#loseIfEarly();
      return true;
    } catch (error) {
      // Without a response, the clock has decided.
      if (error instanceof RaftError && error.ambiguous) return false;
    }
    // A store that is full or overloaded takes only the plain revocation.
    const exists = await this.#exists(waiter, options).catch((error: unknown) => {
      if (isAccessLost(error)) this.#loseIfEarly(error);
    });
    if (exists === false) this.#loseIfEarly();
    return false;
  }

  async #exists({ kind, name, key, token }: Waiter, options: CallOptions): Promise<boolean> {
    if (kind !== "permits") return (await holder(this.#api, kind, name, options))?.token === token;
    return (await transact(this.#api, { if: [{ key, target: "createRevision", to: token }] }, options)).succeeded;
  }

  /**
   * Handles a lease or a place that the final check did not find. It counts as lost only within its TTL. After that, it
   * may simply have expired once the work had ended.
   */
  #loseIfEarly(cause?: RaftError): void {
    if (this.#renewed.elapsedMs < this.#kept.ttlMs) this.#lose(cause);
  }

  #readClock(): void {
    if (this.#isKept && this.#renewed.elapsedMs >= this.#kept.ttlMs * safeShare) this.#lose();
  }

  #isEnd(error: unknown): error is RaftError {
    return hasCode(error, "lease_not_found", this.#kept.lost);
  }

  async #keep(): Promise<void> {
    const { ttlMs } = this.#kept;
    let asked = this.#renewed;
    while (this.#isKept) {
      await pause(ttlMs / ticks, this.#stopped.signal);
      this.#readClock();
      if (asked.elapsedMs < ttlMs * renewedShare) continue;
      asked = new Clock();
      // A response may be slow, and the clock must be checked meanwhile.
      void this.#renew(asked);
    }
  }

  /**
   * Watches the waiter's key, to notice at once if another client releases it. The next renewal would notice that too,
   * but only after up to a third of the TTL. It remains as a fallback if this watch fails.
   */
  async #watch(waiter: Waiter): Promise<void> {
    const { signal } = this.#stopped;
    await pause(unwatchedMs, signal);
    while (this.#isKept) {
      try {
        const watch = await new RaftWatch(this.#api.server, { key: waiter.key, signal }).start();
        // The place may have ended before the watch began.
        void (waiter.kind === "permits" ? this.#checkPermit(waiter) : this.#renew(new Clock()));
        for await (const message of watch) {
          if (message.type === "changes" && message.changes.some(({ type }) => type === "delete")) this.#failed();
        }
      } catch (error) {
        if (isAccessLost(error)) this.#failed(error);
      }
      await pause(this.#kept.ttlMs / ticks, signal);
    }
  }

  /** Marks the lease as lost, unless the work has ended. From then on `#release` decides. */
  #failed(cause?: RaftError): void {
    if (this.#isKept) this.#lose(cause);
  }

  /** The renewal of a lease does not show whether its key still exists. If this read fails, the next renewal repeats it. */
  async #checkPermit(waiter: Waiter): Promise<void> {
    if (!(await this.#exists(waiter, { signal: this.#stopped.signal }).catch(() => true))) this.#failed();
  }

  async #renew(sent: Clock): Promise<void> {
    const [api, waiter, lease] = [this.#api, this.#waiter, this.lease];
    const options = { timeoutMs: this.#kept.ttlMs * renewedShare, signal: this.#stopped.signal };
    if (waiter?.kind === "permits") void this.#checkPermit(waiter);
    try {
      await (waiter && waiter.kind !== "permits"
        ? renewWaiter(api, waiter.kind, waiter.name, waiter, options)
        : keepAlive(api, lease, options));
      // A late response proves only that the lease was alive when the request was sent.
      if (sent.elapsedMs < this.#renewed.elapsedMs) this.#renewed = sent;
    } catch (error) {
      // While the caller waits in the queue, it gets such an error unchanged.
      if (this.#isEnd(error) || (this.#isWorking && isAccessLost(error))) this.#failed(error);
    }
  }

  #lose(cause?: RaftError): void {
    if (this.#lost !== undefined) return;
    const message = "The lease was lost before the work was done.";
    this.#lost = new RaftError(this.#kept.lost, message, { ambiguous: true, cause });
    this.#end.abort(this.#lost);
  }
}

/** Measures time with two clocks, because one stops while the machine sleeps and the other can be set back. */
export class Clock {
  readonly #startMs = performance.now();
  readonly #startDateMs = Date.now();

  get elapsedMs(): number {
    return Math.max(performance.now() - this.#startMs, Date.now() - this.#startDateMs);
  }
}
