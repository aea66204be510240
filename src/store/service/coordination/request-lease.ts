/**
 * Renews the lease that a request has created for its waiter.
 *
 * A client can wait for a lock without a lease, and name only a TTL. The Worker then renews the waiter's lease until
 * the lock is free. The new holder must get the whole TTL, but a renewal at that moment would delay each handover by a
 * write. So near the front of the queue, each renewal adds a margin to the TTL. If the lock becomes free while the
 * margin lasts, the request can respond at once.
 *
 * A Worker whose clock lags can overstate the TTL by that lag, but it decides neither the order nor the fencing tokens.
 */

import { waiterMarginMs } from "../../model/limits.ts";
import { isolate } from "../../../support/memory/memory.ts";
import { Deadline } from "../../../support/time/time.ts";
import { authorized } from "../access/access.ts";
import { hasCode } from "../../../group/base/errors.ts";
import type { WaitQueue } from "./wait-queue.ts";
import type { Waiter } from "./waiter.ts";

/** How often a lease is renewed within its TTL. */
const renewals = 3;
const renewalBytes = 6 * 1024;
/**
 * While a group hangs, the unanswered renewals of a waiter pile up. A waiter starts a second concurrent renewal, or a
 * further one, only while less than this fraction of the isolate's memory for renewals is in use. That leaves memory
 * for the waiters of other groups, and for the streams of etcd's API.
 */
const maxLoads = { second: 0.75, further: 0.25 } as const;

/** Renews the lease of one waiter from its construction until `stop`. */
export class RequestLease {
  private readonly queue: WaitQueue;
  private readonly waiter: Waiter;
  private readonly ttlMs: number;
  private readonly timer: ReturnType<typeof setInterval>;
  /** The last attempt to add the margin, which never rejects. Undefined before the first. */
  private adding: Promise<unknown> | undefined;
  /**
   * The end of the margin. It counts from before the renewal was sent, so a delayed message can't make it end later
   * here than in the store.
   */
  private margin: Deadline | undefined;
  private openRenewals = 0;

  /** @param onEnd called if the lease has ended, or with the error if the caller may no longer renew it */
  constructor(queue: WaitQueue, waiter: Waiter, ttlMs: number, onEnd: (denial?: unknown) => void) {
    this.queue = queue;
    this.waiter = waiter;
    this.ttlMs = ttlMs;
    const renewOnce = async (): Promise<void> => {
      if (this.adding !== undefined && (await this.renewWithMargin())) return;
      if (!(await this.renew())) onEnd();
    };
    // After other errors there is time to try again, because leases do not expire without a leader.
    const endIfDenied = (error: unknown): unknown => hasCode(error, "unauthorized", "forbidden") && onEnd(error);
    this.timer = setInterval(() => void this.ifMemoryAllows(renewOnce).catch(endIfDenied), ttlMs / renewals);
  }

  /** False if the lease has ended. */
  async renew(): Promise<boolean> {
    return (await this.queue.store.keepAlive([this.waiter.lease])).ttlsMs[0] !== null;
  }

  /** Adds the margin now, and with each renewal. */
  addMargin(): void {
    if (this.adding === undefined) void this.renewWithMargin();
  }

  /** Whether the lease is known to last its whole TTL from now, and the caller still has the right to renew it. */
  async isFresh(): Promise<boolean> {
    if (!this.hasMargin) await this.adding;
    return await authorized(
      this.queue.store.target,
      async (access) => this.hasMargin && this.queue.isWritableBy(access),
    );
  }

  stop(): void {
    clearInterval(this.timer);
  }

  /**
   * Removes the margin from the lease, so that a holder that crashes keeps the lock no longer than its TTL. Call it
   * after `stop`.
   */
  async dropMargin(): Promise<void> {
    if (this.adding === undefined) return;
    await this.adding;
    await this.queue.setMargin(this.waiter, "dropMargin").catch(() => undefined);
  }

  private get hasMargin(): boolean {
    return this.margin !== undefined && this.margin.remainingMs > 0;
  }

  /**
   * Starts a renewal even if an earlier renewal is still unanswered, because that one may be lost. But the memory that
   * is reserved for a waiter covers only one renewal, and in an outage each renewal stays open until its timeout. So
   * each further renewal needs its own share of the isolate's memory budget, and is skipped if it gets none.
   */
  private async ifMemoryAllows(renew: () => Promise<void>): Promise<void> {
    const [budget, { access, timeoutMs }] = [isolate.memory(), this.queue.store.target];
    const share = budget.share("renewals");
    if (this.openRenewals > 0) {
      if (budget.load("renewals") >= (this.openRenewals === 1 ? maxLoads.second : maxLoads.further)) return;
      share.hold(renewalBytes + (access?.memory?.callBytes ?? 0), 2 * timeoutMs);
    }
    this.openRenewals += 1;
    try {
      await renew();
    } finally {
      this.openRenewals -= 1;
      share.release();
    }
  }

  private renewWithMargin(): Promise<boolean> {
    const margin = new Deadline(waiterMarginMs(this.ttlMs));
    const added = this.queue.setMargin(this.waiter, "addMargin").then((isAdded) => {
      if (isAdded) this.margin = margin;
      return isAdded;
    });
    this.adding = added.catch(() => undefined);
    return added;
  }
}
