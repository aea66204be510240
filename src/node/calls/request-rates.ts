/** Limits how many requests a second each caller may send to this node. */

import { BoundedMap } from "../../support/bounded-map.ts";

interface Bucket {
  /** How many requests may come at once. */
  readonly room: number;
  readonly atMs: number;
}

/** The most callers whose requests are counted. */
const maxBuckets = 10_000;

export class RequestRates {
  private readonly buckets = new BoundedMap<string, Bucket>(maxBuckets);

  /**
   * Counts a request. Returns false if its caller has sent too many within a second.
   *
   * @param rate the value of `internalHeader.rate`
   */
  take(rate: string, nowMs: number): boolean {
    if (rate === "") return true;
    const perSecond = Number.parseInt(rate, 10);
    const before = this.buckets.get(rate) ?? { room: perSecond, atMs: nowMs };
    const room = Math.min(perSecond, before.room + ((nowMs - before.atMs) / 1000) * perSecond);
    if (room < 1) return false;
    this.buckets.set(rate, { room: room - 1, atMs: nowMs });
    return true;
  }

  /** Counts one request less, because this node did not serve it. */
  giveBack(rate: string): void {
    const bucket = this.buckets.get(rate);
    if (bucket !== undefined) this.buckets.set(rate, { ...bucket, room: bucket.room + 1 });
  }
}
