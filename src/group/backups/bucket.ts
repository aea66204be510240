/** Calls R2, and reports its errors as `unavailable`. */

import { ApiError } from "../base/errors.ts";
import {
  ignoringLock,
  isLocked,
  listKeys,
  maxCallKeys,
  retryBucket,
  tooFrequent,
  writeText,
} from "../../support/platform/bucket-calls.ts";
import { logAccess } from "../base/log.ts";

/** Like `retryBucket`, but throws `unavailable`. */
export function callBucket<Result>(call: () => Promise<Result>, maxAttempts?: number): Promise<Result> {
  return retryBucket(call, maxAttempts).catch(bucketFailed);
}

export function putText(...args: Parameters<typeof writeText>): Promise<void> {
  return writeText(...args).catch(bucketFailed);
}

export function listBucket(...args: Parameters<typeof listKeys>): Promise<R2Object[]> {
  return listKeys(...args).catch(bucketFailed);
}

/**
 * Deletes keys, and returns false if a bucket lock has kept one. R2 does not document whether a refused call deletes its unlocked
 * keys. So they are then deleted one by one, up to the first that is locked. Pass the oldest first, because its lock ends first.
 */
export async function deleteUnlocked(bucket: R2Bucket, keys: readonly string[]): Promise<boolean> {
  const remove = (some: string[]) => callBucket(() => bucket.delete(some)).then(() => true, ignoringLock);
  for (let from = 0; from < keys.length; from += maxCallKeys) {
    const some = keys.slice(from, from + maxCallKeys);
    if (await remove(some)) continue;
    for (const key of some) if (some.length === 1 || !(await remove([key]))) return false;
  }
  return true;
}

/**
 * Logs an error of R2, and throws `unavailable` in its place. The client is not shown the platform's own message, so
 * only the log has it.
 */
export function bucketFailed(error: unknown): never {
  logAccess({ event: "bucket_failed", reason: String(error) });
  if (isLocked(error)) {
    const cause = "A bucket lock keeps a key of the backups from being overwritten or deleted (R2's error 10069).";
    throw new ApiError("unavailable", `${cause} Lock only the prefixes that docs/operate/bucket.md names.`);
  }
  const cause = tooFrequent.test(String(error)) ? ": R2 takes one write a second to each object" : "";
  throw new ApiError("unavailable", `The bucket of the backups failed${cause}. Retry the request.`);
}
