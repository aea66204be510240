/**
 * Rates a node by the calls that an isolate has made to it, in functions without a clock or I/O.
 *
 * A doubted node gets no attempts as leader. A node is stranded if it responds, but has waited in vain for a leader
 * that is healthy. It is slow if its statuses take too long. Reads prefer healthy nodes to all of these.
 */

/**
 * A node is doubted if it has left its calls unanswered for this long, which is longer than a write around the world
 * takes.
 */
export const maxSilenceMs = 400;
/** A response within this time is prompt, and any other is late. */
export const promptMs = 1000;
/** After a prompt response, the node counts as heard by this isolate for this long. */
const heardForMs = 3000;
/** How long a node counts as stranded, so that reads prefer other nodes. */
const strandedForMs = 10_000;

export interface NodeHealth {
  /** When the first call since its last response began. Infinity if there is none. */
  silentSinceMs: number;
  /** Whether a call has failed since its last response. */
  hasFailed: boolean;
  /** When its last prompt response arrived. */
  heardAtMs: number;
  strandedAtMs: number;
  /** The smoothed round trip of the latest calls for its status. */
  roundTripMs: number | undefined;
  /** The time of its quickest response to any call, which shows its distance best. Infinity if there was none. */
  quickestMs: number;
}

export const unknownHealth: Readonly<NodeHealth> = {
  silentSinceMs: Infinity,
  hasFailed: false,
  heardAtMs: -Infinity,
  strandedAtMs: -Infinity,
  roundTripMs: undefined,
  quickestMs: Infinity,
};

export type Signal = "called" | "withdrawn" | "failed" | "responded" | "measured" | "stranded";

/** Updates the record with an event of the call that began at `startMs`. */
export function recordSignal(health: NodeHealth, signal: Signal, startMs: number, nowMs: number): void {
  const tookMs = nowMs - startMs;
  switch (signal) {
    case "called":
      if (health.silentSinceMs === Infinity) health.silentSinceMs = startMs;
      return;
    // The call has never left its caller.
    case "withdrawn":
      if (health.silentSinceMs === startMs) health.silentSinceMs = Infinity;
      return;
    case "failed":
      health.hasFailed = true;
      return;
    case "responded":
      health.hasFailed = false;
      health.silentSinceMs = Infinity;
      if (tookMs < health.quickestMs) health.quickestMs = tookMs;
      if (tookMs <= promptMs) health.heardAtMs = nowMs;
      return;
    // The object may have had to start first, so one slow response has a limited effect.
    case "measured":
      health.roundTripMs = ((health.roundTripMs ?? tookMs) + tookMs) / 2;
      return;
    // The node responds, but is cut off from the leader or far behind it.
    case "stranded":
      health.strandedAtMs = nowMs;
  }
}

export type Verdict = "doubted" | "stranded" | "slow" | "healthy";

/** @param mayBeQueued whether a call that began at that time may not have left its caller yet */
export function verdictOn(
  health: Readonly<NodeHealth>,
  nowMs: number,
  mayBeQueued: (sinceMs: number) => boolean,
): Verdict {
  const isSilent = nowMs - health.silentSinceMs > maxSilenceMs && !mayBeQueued(health.silentSinceMs);
  if (health.hasFailed || isSilent) return "doubted";
  if (nowMs - health.strandedAtMs < strandedForMs) return "stranded";
  // No distance explains such a round trip.
  return (health.roundTripMs ?? 0) > maxSilenceMs ? "slow" : "healthy";
}

/** What a call tells its node about the route from this isolate. See `internalHeader.unheard` and `internalHeader.lossy`. */
export function receptionOf(health: Readonly<NodeHealth>, nowMs: number): "unheard" | "lossy" | "clear" {
  if (nowMs - health.heardAtMs > heardForMs) return "unheard";
  return health.hasFailed ? "lossy" : "clear";
}
