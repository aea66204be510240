/**
 * Decides from which time on the bucket must keep all states.
 *
 * Up to release 0.10.0, the backups of a quiet or deleted group never expired, and an operator may rely on them. So each
 * store and each class records when it first met this rule, and nothing expires until `keepDays` after that. The same
 * holds if the bucket loses that record.
 */

import { retryBucket, writeText } from "../../support/platform/bucket-calls.ts";
import { stampOf } from "../../node/catalog/entries.ts";

export const dayMs = 86_400_000;

/**
 * Returns the time before which no state needs to be restorable. It is minus infinity while nothing may expire, and if the
 * bucket fails.
 *
 * @param owner identifies the store or the class in this deployment
 */
export async function readHorizonMs(bucket: R2Bucket, owner: string, keepDays: number): Promise<number> {
  const [key, horizonMs] = [`_expiry/${owner}`, Date.now() - keepDays * dayMs];
  try {
    const since = (await retryBucket(async () => await (await bucket.get(key))?.text())) ?? "";
    if (!/^\d{13}$/.test(since)) await writeText(bucket, key, stampOf(Date.now()));
    else if (Number(since) <= horizonMs) return horizonMs;
  } catch {
    // Backups must go on, and report a bucket that keeps failing.
  }
  return Number.NEGATIVE_INFINITY;
}
