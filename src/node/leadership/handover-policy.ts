/**
 * Decides whether the leadership may move (docs/internals/handovers.md).
 *
 * Raft replaces only a leader whose heartbeats stop. The detectors in this folder also replace one that callers can't
 * reach, that is slow, or that is far from its callers. Their evidence is uncertain, and a transfer has a cost, so the
 * leadership must not circle. This module has the thresholds for that.
 *
 * In a survey, a follower probes the leader and the other voters, to find out whether only the leader is degraded. If
 * so, it makes a claim: it asks the leader for a transfer to itself. A caller hears a node if it gets prompt responses
 * from it.
 */

/** How long a transfer of the leadership counts as recent. */
export const calmMs = 600_000;

/** For each reason to hand over, how long it is ignored after a transfer to or from this node. */
const cooldownsMs = {
  /** No caller hears the leader, so all requests fail. */
  outage: 0,
  /** Callers lose a third of their calls. */
  lossy: 30_000,
  /** A survey blames the leader. Both ends of a bad route blame each other, and would pass the leadership back and forth. */
  degraded: calmMs,
  /** An operator prefers another voter, or that voter is nearer to the callers. */
  placement: calmMs,
} as const;

export type Reason = keyof typeof cooldownsMs;

/** @param sinceTransferMs negative if an earlier instance has stored the time by a clock that was ahead */
export function hasCooledDown(reason: Reason, sinceTransferMs: number): boolean {
  return Math.abs(sinceTransferMs) >= cooldownsMs[reason];
}

/**
 * A transfer disconnects the clients that depend on this leader (`StateMachine.needsLeader`), which costs them more
 * than some slow seconds. So a leader with such clients hands over only after followers have made claims for `minMs`,
 * with no pause longer than `maxPauseMs`. While the leader stays degraded, surveys repeat well within that pause.
 */
export const lastingClaims = { minMs: 30_000, maxPauseMs: 90_000 } as const;

/**
 * Describes an outage: a period in which followers report that callers can't reach the leader, and no caller shows that
 * it hears the leader.
 */
export interface OutageEvidence {
  readonly lastedMs: number;
  /** Whether calls still arrive, and how many of them have named this leader as silent. */
  readonly hasCalls: boolean;
  readonly complaints: number;
  /** Whether an outage has recently moved the leadership to or from this node. */
  readonly isRepeated: boolean;
  /** See `Handover.isPatient`. */
  readonly isNeeded?: boolean;
}

/** How long an outage must last before the leader hands over. Callers retry within a few seconds. */
const minOutageMs = 2500;
/**
 * Replaces `minOutageMs` if calls still arrive, and either an outage has just moved the leadership or clients need this
 * leader. Overload looks like an outage, and each successor would respond late as well.
 */
const minRepeatedOutageMs = 30_000;
/** How many calls must have named the leader as silent. A single slow call causes fewer complaints. */
const minComplaints = 3;

/**
 * Whether the evidence is enough for the leader to hand over. A new isolate has had no response yet, so its calls can't
 * show that it hears the leader. While calls still arrive, it therefore takes more evidence.
 */
export function endsLeadership({
  lastedMs,
  hasCalls,
  complaints,
  isRepeated,
  isNeeded = false,
}: OutageEvidence): boolean {
  if (!hasCalls) return lastedMs >= minOutageMs;
  return complaints >= minComplaints && lastedMs >= (isRepeated || isNeeded ? minRepeatedOutageMs : minOutageMs);
}

/**
 * The score at which a survey blames the leader. If calls fail everywhere alike, a survey reaches it about once in a
 * thousand times.
 */
const degradedScore = 10;
/** A bad probe of the leader adds 1 to the score, and a bad probe of another voter subtracts this number. */
const otherWeight = 3;

/** Compares the bad probes of the leader with those of the worst voter that its successor would need. */
export function surveyVerdict(badOfLeader: number, badOfOther: number): "degraded" | "cleared" | "open" {
  const score = badOfLeader - otherWeight * badOfOther;
  if (score < 0) return "cleared";
  return score >= degradedScore ? "degraded" : "open";
}
