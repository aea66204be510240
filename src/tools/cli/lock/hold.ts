/**
 * Holds a lock or a leadership in either store, and signals its loss in time.
 *
 * The holder has a key with a lease, and another client can take over as soon as that lease expires. Waiting for the
 * store to report the expiry would be too late, because the store may be unreachable. So a `Tenure` renews the lease,
 * and counts the time since the last renewal by this machine's clocks (`term.ts`). Its signal `lost` aborts early
 * enough to end the work before the lease expires, or at once if the key is deleted.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { isAccessLost, RaftError } from "../../../client/base/errors.ts";
import type { Candidacy, Store, Won } from "../store.ts";
import { elapsedMs, now, type Term, tickMs, untilLossMs } from "./term.ts";

export interface HoldOptions extends Omit<Candidacy, "lease"> {
  readonly ttlMs: number;
}

/** A lock that this process holds, or an election that it has won. */
export interface Ownership {
  /** The fencing token. Each later holder has a greater one. */
  readonly token: number;
  /** The key that exists while this process is the holder. */
  readonly key: string | undefined;
  readonly tenure: Tenure;
}

/**
 * A lease is renewed after a quarter of its TTL. If that renewal has not succeeded yet, it is repeated after each
 * further eighth of the TTL.
 */
const renewalShare = 1 / 4;
const retryShare = 1 / 8;
const watchRetryMs = 1000;

/** Runs `body` while this process is the holder. Throws if the ownership was lost early, even if `body` succeeded. */
export async function hold(
  store: Store,
  options: HoldOptions,
  body: (ownership: Ownership) => Promise<void>,
): Promise<void> {
  const renewed = now();
  const { id: lease, ttlMs } = await store.grantLease(options.ttlMs);
  const tenure = new Tenure(store, lease, { renewed, ttlMs });
  try {
    const signal = AbortSignal.any([options.signal, tenure.lost]);
    const won = await store.enter({ ...options, lease, signal });
    tenure.check();
    signal.throwIfAborted();
    tenure.begin(won);
    await body({ token: won.token, key: won.keys[0], tenure });
  } catch (error) {
    if (!tenure.lost.aborted) throw error;
  } finally {
    await tenure.end();
  }
  if (!tenure.lost.aborted) return;
  const noun = options.kind === "lock" ? "lock" : "leadership";
  const cause = tenure.isLate
    ? `the lease of ${options.name} could not be renewed in time`
    : `the lease or the key of ${options.name} no longer exists`;
  throw new RaftError("lock_not_held", `The ${noun} was lost: ${cause}.`);
}

export class Tenure {
  /**
   * The time of the last successful renewal, and the TTL. Together they give the time until which the lease is certain
   * to last. It is not a term of Raft.
   */
  term: Term;
  /** Whether the store has ended the ownership, so that another client may already be the holder. */
  isRevoked = false;
  /** Whether the ownership was lost because no renewal succeeded in time. */
  isLate = false;
  onRenewal = (): void => {};
  private readonly store: Store;
  private readonly lease: string;
  /** Null until this process is the holder. */
  private ownership: Won | null = null;
  private readonly loss = new AbortController();
  private readonly ended = new AbortController();

  constructor(store: Store, lease: string, term: Term) {
    this.store = store;
    this.lease = lease;
    this.term = term;
    void this.keep();
  }

  get lost(): AbortSignal {
    return this.loss.signal;
  }

  /**
   * Aborts `lost` if the last renewal is too old. It reads the clock, because no timer fires while a process is stopped
   * or blocked.
   */
  check(): void {
    if (untilLossMs(this.term) > 0 || this.lost.aborted) return;
    this.isLate = true;
    this.loss.abort();
  }

  /** Revokes the lease, which deletes the holder's key. */
  async end(): Promise<void> {
    this.check();
    this.ended.abort();
    // Reads the key once more, to find a loss that the watch has missed. If the store does not respond, the clock has
    // already shown that the work ended while the lease was valid.
    const unread = (error: unknown) => ({ isHeld: !isAccessLost(error) });
    if (!this.lost.aborted && !(await this.readOwnership().catch(unread)).isHeld) this.loss.abort();
    await this.store.revokeLease(this.lease).catch((error: unknown) => {
      // Without a response the lease ends by itself.
      if (isGone(error)) this.loss.abort();
    });
  }

  /** Call it when this process has become the holder. */
  begin(ownership: Won): void {
    this.ownership = ownership;
    for (const key of ownership.keys) void this.watch(key);
  }

  /**
   * Watches the holder's key, to notice its deletion at once. Otherwise a loss would be noticed only at the next
   * renewal.
   */
  private async watch(key: string): Promise<void> {
    const { signal } = this.ended;
    while (!this.isOver) {
      try {
        const { isHeld, revision } = await this.readOwnership(signal);
        if (!isHeld) return this.revoked();
        for await (const { type } of this.store.follow({ key }, { from: revision + 1, signal })) {
          if (type === "delete") this.revoked();
        }
      } catch (error) {
        this.failed(error);
      }
      await this.pause(watchRetryMs);
    }
  }

  private get isOver(): boolean {
    return this.ended.signal.aborted || this.lost.aborted;
  }

  /** A watch can fall silent, so each renewal and the end read the key. */
  private async readOwnership(signal?: AbortSignal): Promise<{ readonly isHeld: boolean; readonly revision: number }> {
    if (this.ownership === null) return { isHeld: true, revision: 0 };
    const { keys, token } = this.ownership;
    const success = keys.map((key) => ({ get: { key, keysOnly: true } }));
    const { results, revision } = await this.store.txn({ success }, signal);
    return { isHeld: results.every(({ entries }) => entries[0]?.createRevision === token), revision };
  }

  /**
   * Treats a missing lease or lost access as a loss. After any other error, the ownership is safe until the last
   * renewal runs out.
   */
  private failed(error: unknown): void {
    if (isGone(error) || isAccessLost(error)) this.revoked();
  }

  private async keep(): Promise<void> {
    const { ttlMs } = this.term;
    let asked = this.term.renewed;
    while (!this.isOver) {
      this.check();
      if (elapsedMs(this.term.renewed) >= ttlMs * renewalShare && elapsedMs(asked) >= ttlMs * retryShare) {
        asked = now();
        // A response may be slow, and the clock must be checked meanwhile.
        void this.renew({ renewed: asked, ttlMs });
      }
      await this.pause(tickMs(this.term));
    }
  }

  private async renew(term: Term): Promise<void> {
    try {
      await this.store.renewLease(this.lease, this.ended.signal);
      if (!(await this.readOwnership(this.ended.signal)).isHeld) return this.revoked();
    } catch (error) {
      return this.failed(error);
    }
    // The response may have come so late that the guard process (`guard.ts`) has already ended the work. The renewal
    // must not count then.
    this.check();
    if (this.isOver || term.renewed.steadyMs < this.term.renewed.steadyMs) return;
    this.term = term;
    this.onRenewal();
  }

  private revoked(): void {
    if (this.ended.signal.aborted) return;
    this.isRevoked = true;
    this.loss.abort();
  }

  private async pause(durationMs: number): Promise<void> {
    await sleep(durationMs, undefined, { signal: this.ended.signal }).catch(() => {});
  }
}

function isGone(error: unknown): boolean {
  return error instanceof RaftError && ["lease_not_found", "not_found"].includes(error.code);
}
