/**
 * Moves the leadership to the voter that an operator has chosen, or else to the one at which callers would wait least.
 *
 * A write takes a round trip from its caller to the leader, and one from there to the nearest majority. Raft elects any
 * voter, however far it is from the callers. So the leader counts its requests by the caller's location, in periods of
 * 10 s, and estimates from distances how long they would wait with each healthy voter as leader. If the same voter is
 * clearly better in several periods, it gets the leadership.
 *
 * First the leader nominates that voter in its responses, so that callers probe whether they reach it (`Nomination`).
 * The same mechanism replaces a leader to which callers lose many calls.
 */

import {
  decodeLocation,
  estimateRoundTripMs,
  type Location,
  locationOf,
  regionOf,
} from "../../support/platform/distances.ts";
import type { NodeId } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";
import type { GroupMembership } from "../membership/group-membership.ts";
import type { Driver } from "../turn/driver.ts";
import type { Handover } from "./handover.ts";
import { isReliable, type Link, type PeerHealth } from "../transport/peer-health.ts";

export interface LeaderPlacementHost {
  readonly driver: Driver;
  readonly membership: Pick<GroupMembership, "hintOf">;
  readonly leaderChoice: { readonly voter: NodeId | null };
  readonly handover: Handover;
  readonly peers: { readonly health: PeerHealth };
  nowMs(): number;
}

const periodMs = 10_000;
/** The number of consecutive periods in which a voter must be the best one before it gets the leadership. */
const periods = 3;
/** A period with fewer requests of callers has no best voter. */
const minRequests = 3;
/** How many calls the leader must have made to a voter in a period to consider it healthy. */
const minCalls = 3;
/** Replaces `minCalls` in a group that is becoming quiescent. A single write makes this many calls to each peer. */
const minCallsAtRest = 2;
/** A move must shorten the wait by this factor. */
const minGain = 1.15;
/** The assumed time of a write to the disk. */
const commitMs = 15;
/** The most locations of callers that a period counts. Cloudflare has some 330 data centers. */
const maxLocations = 512;

interface Period {
  readonly term: number;
  readonly startMs: number;
  /** How many requests this node had accepted before. */
  readonly accepted: number;
  /** The number of requests, by their `internalHeader.from`. */
  readonly locations: Map<string, number>;
}

export class LeaderPlacement {
  private readonly host: LeaderPlacementHost;
  private period: Period | null = null;
  private best: { readonly voter: NodeId; readonly periods: number } | null = null;

  constructor(host: LeaderPlacementHost) {
    this.host = host;
  }

  /**
   * Records the call of a Worker that has lately had a prompt response from this node. `isLossy` says whether that
   * Worker's previous call has failed (`internalHeader.lossy`).
   */
  heard(isLossy: boolean, from: string | null): void {
    const { nomination } = this.host.handover;
    if ((!isLossy && !nomination.hasLosses) || this.host.driver.raft.role !== "leader") return;
    const nowMs = this.host.nowMs();
    nomination.called(isLossy, isLossy ? regionOf(from) : "", nowMs);
    const voter = nomination.successorAt(nowMs);
    if (voter !== undefined) this.host.handover.request(voter, "lossy");
  }

  /**
   * Returns the voter that the caller of this response is to probe, if any. The other nodes may reach that voter while
   * callers can't.
   */
  takeNominee(from: string | null): NodeId | null {
    const { id, role, configuration } = this.host.driver.raft;
    if (role !== "leader") return null;
    const { handover, leaderChoice, peers } = this.host;
    const { nomination } = handover;
    const { isLossy } = nomination;
    const chosen = configuration.voters.find((voter) => voter === leaderChoice.voter);
    const voter = isLossy
      ? nomination.nextOf(peers.health.byDistance(this.wellVoters(1)), this.host.nowMs())
      : (chosen ?? this.best?.voter);
    if (voter === undefined || voter === id || !handover.allows(isLossy ? "lossy" : "placement")) return null;
    return nomination.ask(voter, regionOf(from), this.host.nowMs()) ? voter : null;
  }

  endorsed(voter: NodeId, from: string | null): void {
    this.host.handover.nomination.endorse(voter, regionOf(from), this.host.nowMs());
    this.received();
  }

  tolerated(voter: NodeId, from: string | null): void {
    this.host.handover.nomination.tolerate(voter, regionOf(from), this.host.nowMs());
    this.received();
  }

  /** Records requests that only a leader serves. */
  requested(from: string | null, count: number): void {
    if (from === null || this.period === null) return;
    const { locations } = this.period;
    if (locations.has(from) || locations.size < maxLocations) locations.set(from, (locations.get(from) ?? 0) + count);
  }

  /** Called when a call of this leader to a peer ends. An idle group makes none, and so never moves. */
  advance(term: number, nowMs: number): void {
    if (this.period?.term === term && nowMs - this.period.startMs < periodMs) return;
    this.period = this.nextPeriod(nowMs);
    this.host.peers.health.beginPeriod();
  }

  /**
   * Called after the replies of a peer. A group with rare requests is never awake for several periods. So the voter
   * that an operator has chosen also takes over when the group becomes quiescent.
   */
  received(): void {
    const { driver, leaderChoice } = this.host;
    const { voter } = leaderChoice;
    const { quiescent, term } = driver.raft;
    if (!quiescent || voter === null || this.period?.term !== term) return;
    if (this.wellVoters(minCallsAtRest).includes(voter)) this.host.handover.request(voter, "placement");
  }

  private wellVoters(neededCalls: number): readonly NodeId[] {
    const { raft, snapshots } = this.host.driver;
    return raft.configuration.voters.filter((voter) => {
      const isCurrent = raft.leadership?.peers.get(voter)?.state === "replicate" && !snapshots.isDivergent(voter);
      return isCurrent && isReliable(this.host.peers.health.of(voter), neededCalls);
    });
  }

  private nextPeriod(nowMs: number): Period {
    const { driver } = this.host;
    const { term } = driver.raft;
    const accepted = driver.gate.reads.accepted + driver.gate.writes.accepted;
    const last = this.period;
    const isWhole = last?.term === term && nowMs - last.startMs < 2 * periodMs;
    const voter = isWhole ? this.bestVoter(last, accepted - last.accepted) : undefined;
    const before = this.best !== null && this.best.voter === voter ? this.best.periods : 0;
    this.best = voter === undefined ? null : { voter, periods: before + 1 };
    if (voter !== undefined && before + 1 >= periods) this.host.handover.request(voter, "placement");
    return { term, startMs: nowMs, accepted, locations: new Map() };
  }

  /** Undefined if this node should stay the leader. */
  private bestVoter({ locations }: Period, requests: number): NodeId | undefined {
    const { driver, membership, leaderChoice, peers } = this.host;
    const { id, configuration } = driver.raft;
    if (requests < minRequests) return undefined;
    const well = this.wellVoters(minCalls);
    const chosen = leaderChoice.voter;
    if (chosen !== null && configuration.voters.includes(chosen)) return well.find((voter) => voter === chosen);
    const own = locationOf(membership.hintOf(id));
    if (own === undefined) return undefined;
    const sites = new Map<NodeId, Location>([[id, own]]);
    for (const voter of well) {
      const site = locationOf(membership.hintOf(voter));
      if (site !== undefined && isAsFar(peers.health.of(voter), estimateRoundTripMs(own, site))) sites.set(voter, site);
    }
    return nearestLeader(id, sites, majority(configuration.voters.length), callersOf(locations, requests, own));
  }
}

/**
 * Whether the measured round trip to a voter fits the distance of its location hint. A node may run elsewhere than its
 * hint says, and in a local cluster all of them do.
 */
function isAsFar(link: Link, estimateMs: number): boolean {
  return link.quickestMs >= estimateMs / 2 && link.quickestMs <= 2 * (estimateMs + commitMs);
}

type Callers = readonly (readonly [Location, requests: number])[];

/** Requests from unknown places, such as those over a WebSocket, count for the present leader. */
function callersOf(locations: Period["locations"], requests: number, own: Location): Callers {
  const known = [...locations].map(([from, count]) => [decodeLocation(from) ?? own, count] as const);
  return [...known, [own, Math.max(0, requests - known.reduce((sum, [, count]) => sum + count, 0))]];
}

/** The voter with the shortest mean wait for a write, if that is clearly shorter than the leader's. */
function nearestLeader(
  leader: NodeId,
  sites: ReadonlyMap<NodeId, Location>,
  quorum: number,
  callers: Callers,
): NodeId | undefined {
  const requests = callers.reduce((sum, [, count]) => sum + count, 0);
  const waits = [...sites].map(([voter, site]) => {
    const toVoters = [...sites.values()].map((other) => estimateRoundTripMs(site, other));
    const quorumMs = toVoters.toSorted((one, other) => one - other)[quorum - 1] ?? Number.POSITIVE_INFINITY;
    const callersMs = callers.reduce((sum, [place, count]) => sum + count * estimateRoundTripMs(place, site), 0);
    const waitMs = callersMs / requests + quorumMs + commitMs;
    return { voter, waitMs: voter === leader ? waitMs : minGain * waitMs };
  });
  const { voter } = waits.reduce((best, other) => (other.waitMs < best.waitMs ? other : best));
  return voter === leader ? undefined : voter;
}
