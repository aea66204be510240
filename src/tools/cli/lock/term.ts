/**
 * Computes how long work may continue after the last renewal of its lease.
 *
 * `raftctl lock` must end its command before the store gives the lock to another client, even if the store is
 * unreachable. With a TTL of 60 s, the command gets SIGTERM 47 s after the last successful renewal was sent, and
 * SIGKILL after 57 s. A `Term` here is the time that one renewal grants, and not a term of Raft.
 */

/**
 * A moment by two clocks that all processes of a machine share. Neither is enough alone: the steady clock stops while
 * the machine sleeps, and the date can be set back. So the longer of the two durations counts.
 */
export interface Instant {
  readonly steadyMs: number;
  readonly dateMs: number;
}

export interface Term {
  /** When the last successful renewal was sent. The store counts from a later moment. */
  readonly renewed: Instant;
  readonly ttlMs: number;
}

/** The maximum time between SIGTERM and SIGKILL. */
export const killGraceMs = 10_000;
/**
 * The share of the TTL after which all work must have ended. The remainder covers clock drift, and the time that a kill
 * takes.
 */
const usableShare = 0.95;
const killGraceShare = 0.2;

export function now(): Instant {
  return { steadyMs: Number(process.hrtime.bigint() / 1_000_000n), dateMs: Date.now() };
}

export function elapsedMs(since: Instant): number {
  const { steadyMs, dateMs } = now();
  return Math.max(steadyMs - since.steadyMs, dateMs - since.dateMs);
}

/** The time until all work must have ended. */
export function untilKillMs({ renewed, ttlMs }: Term): number {
  return ttlMs * usableShare - elapsedMs(renewed);
}

/** The time until the lock counts as lost, and work is asked to end. */
export function untilLossMs(term: Term): number {
  return untilKillMs(term) - Math.min(killGraceMs, term.ttlMs * killGraceShare);
}

/** The interval between checks of the clocks. A single timer would not count the time that the machine sleeps. */
export function tickMs({ ttlMs }: Term): number {
  return Math.min(250, ttlMs / 50);
}
