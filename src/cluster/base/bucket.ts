/** Calls R2, and retries its temporary errors. */

import { logAccess } from "./log.ts";
import { ApiError } from "./errors.ts";
import { Backoff } from "../../support/time.ts";

const maxAttempts = 4;
const maxPageKeys = 1000;
/** `InternalError` and `ServiceUnavailable` (R2 docs, "Error codes"), and a lost connection. The binding has only messages. */
const temporary = /\b(?:10001|10043)\b|connection lost/i;
const tooFrequent = /\b10058\b/;

/** Throws `unavailable`. A failed attempt may have taken effect, so `call` must be idempotent. */
export async function callBucket<Result>(call: () => Promise<Result>, isShared = false): Promise<Result> {
  const backoff = new Backoff(500, 2000);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await call();
    } catch (error) {
      // The attempt before may count as the object's write of this second.
      const isTemporary =
        temporary.test(String(error)) || ((isShared || attempt > 1) && tooFrequent.test(String(error)));
      if (!isTemporary || attempt === maxAttempts) bucketFailed(error);
    }
    await backoff.wait();
  }
}

/** Writes a key that another caller may have written within the last second. */
export async function putShared(
  bucket: R2Bucket,
  key: string,
  text: string,
  customMetadata: Record<string, string> = {},
): Promise<void> {
  await callBucket(() => bucket.put(key, text, { customMetadata }), true);
}

/** R2 may return fewer keys than were asked for, so this follows its cursors up to the limit. */
export async function listBucket(bucket: R2Bucket, options: R2ListOptions, limit: number): Promise<R2Object[]> {
  const found: R2Object[] = [];
  for (let next = options; ;) {
    const asked = { ...next, limit: Math.min(limit - found.length, maxPageKeys) };
    const page = await callBucket(() => bucket.list(asked));
    found.push(...page.objects);
    if (!page.truncated || found.length >= limit) return found;
    next = { ...options, cursor: page.cursor };
  }
}

/** The client gets no details of the platform, so the log has them. */
export function bucketFailed(error: unknown): never {
  logAccess({ event: "bucket_failed", reason: String(error) });
  const cause = tooFrequent.test(String(error)) ? ": R2 takes one write a second to each object" : "";
  throw new ApiError("unavailable", `The bucket of the backups failed${cause}. Retry the request.`);
}
