/** The pauses between attempts. */

/**
 * The pause before the next attempt, which doubles with each retry up to `maxMs`. Jitter keeps callers that failed
 * together from returning together.
 *
 * @param minMs a pause that the server has asked for, which may exceed `maxMs`
 */
export function backoffMs(retries: number, firstMs: number, maxMs: number, minMs = 0): number {
  return Math.max(Math.min(firstMs * 2 ** retries, maxMs), minMs) * (0.5 + Math.random() / 2);
}
