/**
 * Checks the time of a state to restore.
 *
 * A future one would select the newest state, with the mistake that is to be undone.
 */

/** The clock of the caller may be ahead by this much. */
const maxSkewMs = 60_000;

/** Completes "time …" for a time in the future. */
export function futureProblem(timeMs: number, nowMs: number): string | undefined {
  if (timeMs <= nowMs + maxSkewMs) return undefined;
  return `is in the future: it is now ${new Date(nowMs).toISOString()}. Check the time zone, or omit it for the latest state`;
}
