/**
 * Records how a node's calls to each peer have ended.
 *
 * Each node counts the failed calls. A leader also records the outcome and the duration of each call with Raft's
 * messages. A period is the 10 s over which `LeaderPlacement` compares the voters.
 */

import type { NodeId } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";

/** A call that takes longer is slow. This is more than a round trip around the world with a commit. */
export const slowCallMs = 500;
/** A peer is troubled if at least this many of the latest calls to it were bad. */
const minBadCalls = 2;
const rememberedCalls = 8;
const maxBadShare = 0.1;
const lostAfter = { ms: 3000, failures: 3 };

/** A `large` call was slow, but its size explains that. */
export type Outcome = "good" | "large" | "slow" | "failed";

export interface Link {
  /** When the first call since the last response began. */
  awaitedSinceMs: number | null;
  /** How many calls have failed since the last response. */
  failures: number;
  openProbes: number;
  /** Only a leader records this and the following fields, for its term. */
  latest: Outcome[];
  quickestMs: number;
  /** The calls in this period of `LeaderPlacement`, and those of them that were not good. */
  calls: number;
  bad: number;
}

/**
 * Whether the voters that are not troubled fall short of a majority. `bad` lists the outcomes that count as bad calls.
 */
export function lacksHealthyMajority(voters: readonly Pick<Link, "latest">[], bad: readonly Outcome[]): boolean {
  const healthy = voters.filter(({ latest }) => latest.filter((one) => bad.includes(one)).length < minBadCalls);
  return healthy.length < majority(voters.length);
}

/** Whether a peer has responded well enough to become the leader. */
export function isReliable({ calls, bad }: Pick<Link, "calls" | "bad">, neededCalls: number): boolean {
  return calls >= neededCalls && bad <= maxBadShare * calls;
}

/**
 * Whether the leader considers a peer lost. If the peer has responded in this term, its calls must fail for some
 * seconds, because faults are often brief. Otherwise a few failed calls are enough: that peer is mostly the former
 * leader, whose silence has already caused an election.
 */
export function isLost({ latest, failures, awaitedSinceMs }: Link, wasHeard: boolean, nowMs: number): boolean {
  if (latest.at(-1) !== "failed" || awaitedSinceMs === null) return false;
  return nowMs - awaitedSinceMs >= lostAfter.ms || (!wasHeard && failures >= lostAfter.failures);
}

export class PeerHealth {
  private readonly links = new Map<NodeId, Link>();
  /** The last term in which this node has recorded a call as leader, and the time of the first one. */
  leading = { term: 0, sinceMs: 0 };

  of(peer: NodeId): Link {
    const known = this.links.get(peer);
    if (known !== undefined) return known;
    const link: Link = {
      awaitedSinceMs: null,
      failures: 0,
      openProbes: 0,
      latest: [],
      quickestMs: Infinity,
      calls: 0,
      bad: 0,
    };
    this.links.set(peer, link);
    return link;
  }

  beginTerm(term: number, sinceMs: number): void {
    this.leading = { term, sinceMs };
    for (const link of this.links.values()) [link.latest, link.quickestMs] = [[], Infinity];
  }

  beginPeriod(): void {
    for (const link of this.links.values()) [link.calls, link.bad] = [0, 0];
  }

  record(peer: NodeId, outcome: Outcome, tookMs: number): void {
    const link = this.of(peer);
    link.calls += 1;
    if (outcome !== "good") link.bad += 1;
    if (outcome === "large") return;
    if (outcome !== "failed") link.quickestMs = Math.min(link.quickestMs, tookMs);
    if (link.latest.push(outcome) > rememberedCalls) link.latest.shift();
  }

  /** The peers that have responded in this term, the nearest first. */
  byDistance(peers: readonly NodeId[]): NodeId[] {
    const known = peers.filter((peer) => Number.isFinite(this.of(peer).quickestMs));
    return known.toSorted((one, other) => this.of(one).quickestMs - this.of(other).quickestMs);
  }
}
