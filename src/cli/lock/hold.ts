/** Keeps a lock or a leadership in either store, and says in time when it is lost. */

import { setTimeout as sleep } from "node:timers/promises";
import { isShutOut, RaftError } from "../../client/errors.ts";
import type { Candidacy, Store, Won } from "../store.ts";
import { elapsedMs, now, type Term, tickMs, untilLossMs } from "./term.ts";

export interface HoldOptions extends Omit<Candidacy, "lease"> {
  readonly ttlMs: number;
}

/** A lock that this process holds, or an election that it has won. */
export interface Place {
  /** The fencing token. Each later holder has a greater one. */
  readonly token: number;
  readonly tenure: Tenure;
}

/** Shares of the lifetime. */
const renewalShare = 1 / 4;
const retryShare = 1 / 8;
const watchRetryMs = 1000;

/** Runs `body` while this process has the place. Throws if it was lost before the end, even if `body` has succeeded. */
export async function hold(store: Store, options: HoldOptions, body: (place: Place) => Promise<void>): Promise<void> {
  const renewed = now();
  const { id: lease, ttlMs } = await store.grantLease(options.ttlMs);
  const tenure = new Tenure(store, lease, { renewed, ttlMs });
  try {
    const signal = AbortSignal.any([options.signal, tenure.lost]);
    const won = await store.enter({ ...options, lease, signal });
    tenure.check();
    signal.throwIfAborted();
    tenure.begin(won);
    await body({ token: won.token, tenure });
  } catch (error) {
    if (!tenure.lost.aborted) throw error;
  } finally {
    await tenure.end();
  }
  if (!tenure.lost.aborted) return;
  const place = options.kind === "lock" ? "lock" : "leadership";
  throw new RaftError("lock_not_held", `The ${place} is lost: the lease or the key of ${options.name} has ended.`);
}

/** Renews a lease until it is ended or lost. */
export class Tenure {
  term: Term;
  /** Whether the store has ended the place, so that another client may already have it. */
  isRevoked = false;
  onRenewal = (): void => {};
  private readonly store: Store;
  private readonly lease: string;
  /** Null until this process has the place. */
  private place: Won | null = null;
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

  /** A process that was stopped or blocked has had no timer to notice the time. */
  check(): void {
    if (untilLossMs(this.term) <= 0) this.loss.abort();
  }

  /** Revokes the lease, and with it the key of the place. */
  async end(): Promise<void> {
    this.check();
    this.ended.abort();
    // Without a response, the time has shown that the work ended within the term.
    const unread = (error: unknown) => ({ isHeld: !isShutOut(error) });
    if (!this.lost.aborted && !(await this.readPlace().catch(unread)).isHeld) this.loss.abort();
    await this.store.revokeLease(this.lease).catch((error: unknown) => {
      // Without a response the lease ends by itself.
      if (isGone(error)) this.loss.abort();
    });
  }

  /** Call it when this process has the place. */
  begin(place: Won): void {
    this.place = place;
    for (const key of place.keys) void this.watch(key);
  }

  /** A renewal notices the end of the place only after a part of the lifetime. */
  private async watch(key: string): Promise<void> {
    const { signal } = this.ended;
    while (!this.isOver) {
      try {
        const { isHeld, revision } = await this.readPlace(signal);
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
  private async readPlace(signal?: AbortSignal): Promise<{ readonly isHeld: boolean; readonly revision: number }> {
    if (this.place === null) return { isHeld: true, revision: 0 };
    const { keys, token } = this.place;
    const success = keys.map((key) => ({ get: { key, keysOnly: true } }));
    const { results, revision } = await this.store.txn({ success }, signal);
    return { isHeld: results.every(({ entries }) => entries[0]?.createRevision === token), revision };
  }

  /** After any other error the place is safe for the rest of its term. */
  private failed(error: unknown): void {
    if (isGone(error) || isShutOut(error)) this.revoked();
  }

  private async keep(): Promise<void> {
    const { ttlMs } = this.term;
    let asked = this.term.renewed;
    while (!this.isOver) {
      this.check();
      if (elapsedMs(this.term.renewed) >= ttlMs * renewalShare && elapsedMs(asked) >= ttlMs * retryShare) {
        asked = now();
        // A response may take long, and the time must be watched meanwhile.
        void this.renew({ renewed: asked, ttlMs });
      }
      await this.pause(tickMs(this.term));
    }
  }

  private async renew(term: Term): Promise<void> {
    try {
      await this.store.renewLease(this.lease, this.ended.signal);
      if (!(await this.readPlace(this.ended.signal)).isHeld) return this.revoked();
    } catch (error) {
      return this.failed(error);
    }
    // The guard may have ended the work by now.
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
