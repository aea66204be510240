/**
 * Calls R2, and retries its temporary errors.
 *
 * A bucket lock is a rule of R2 that refuses to overwrite or delete keys for some time. An operator can put one on the
 * bucket of the backups, so these functions tell that refusal from a failure.
 */

import { Backoff, pause } from "../time/time.ts";

/**
 * How often a call is tried. Large writes get more attempts, because during an incident of R2 four in ten of them can
 * fail while small calls pass, and a backup needs all of its parts.
 */
export const bucketAttempts = { small: 4, large: 10 } as const;

/** The most keys that R2 lists or deletes in one call. */
export const maxCallKeys = 1000;
/**
 * Matches the errors that are worth a retry, by their messages, because the binding's errors have no codes. The numbers
 * are `InternalError`, `BadDigest`, `ServiceUnavailable`, `ClientDisconnect` and a second write of a key within a
 * second (R2 docs, "Error codes"). The texts are a failed response without R2's error header, and a lost connection.
 */
const temporary = /\b(?:10001|10037|10043|10054|10058)\b|unspecified error \(0\)|connection lost/i;
export const tooFrequent = /\b10058\b/;
const locked = /\b10069\b/;

/** Throws the last error of R2. A failed attempt may have taken effect, so `call` must be idempotent. */
export async function retryBucket<Result>(
  call: () => Promise<Result>,
  maxAttempts: number = bucketAttempts.small,
): Promise<Result> {
  const backoff = new Backoff(500, 2000);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await call();
    } catch (error) {
      if (!temporary.test(String(error)) || attempt === maxAttempts) throw error;
      // The first pauses are shorter than the second that R2 wants between two writes of a key.
      if (tooFrequent.test(String(error))) await pause(1000);
    }
    await backoff.wait();
  }
}

/** Whether a bucket lock has refused to overwrite or delete a key. Takes an error of R2 or of `callBucket`, or its message. */
export function isLocked(error: unknown): boolean {
  return locked.test(String(error));
}

/** For `catch`: returns undefined for the refusal of a bucket lock, and throws any other error. */
export function ignoringLock(error: unknown): undefined {
  if (!isLocked(error)) throw error;
}

/**
 * Stores a text. Suppose that the write succeeds and its response is lost. A bucket lock, or the limit of one write a
 * second, then refuses the retry although the key has the text. So such a refusal counts only if the key has another
 * text.
 */
export async function writeText(
  bucket: R2Bucket,
  key: string,
  text: string,
  customMetadata: Record<string, string> = {},
): Promise<void> {
  const read = async () => await (await bucket.get(key))?.text();
  await retryBucket(() =>
    bucket.put(key, text, { customMetadata }).catch(async (error: unknown) => {
      const isRefusal = isLocked(error) || tooFrequent.test(String(error));
      if (!isRefusal || (await retryBucket(read)) !== text) throw error;
    }),
  );
}

/** R2 may return fewer keys than were asked for, so this follows its cursors up to the limit. */
export async function listKeys(bucket: R2Bucket, options: R2ListOptions, limit: number): Promise<R2Object[]> {
  const found: R2Object[] = [];
  for (let next = options; ;) {
    const asked = { ...next, limit: Math.min(limit - found.length, maxCallKeys) };
    const page = await retryBucket(() => bucket.list(asked));
    found.push(...page.objects);
    if (!page.truncated || found.length >= limit) return found;
    next = { ...options, cursor: page.cursor };
  }
}
