/**
 * Lets a follower compare its leader with the other voters, and ask for the leadership if only the leader is degraded.
 *
 * A region often fails only in part: the leader still sends heartbeats, but many of its calls are slow or lost. It
 * can't tell whether it or its peers are at fault. So it asks a follower for a survey. A follower also starts one when
 * Workers keep reporting that they doubt the leader.
 *
 * In each round of a survey, the follower probes the leader and the other voters at the same time, with empty frames.
 * Bad probes of the leader raise a score, and bad probes of the others lower it (`surveyVerdict`). At a high score the
 * follower asks the leader for a transfer to itself.
 */

import { members } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";
import type { Timers } from "../base/timers.ts";
import type { PeerEnvironment, Peers } from "../transport/peers.ts";
import type { Driver } from "../turn/driver.ts";
import { calmMs, surveyVerdict } from "./handover-policy.ts";
import type { Handover } from "./handover.ts";
import { lacksHealthyMajority, slowCallMs } from "../transport/peer-health.ts";

export interface LeaderSurveyHost {
  readonly driver: Driver;
  readonly peers: Pick<Peers, "probe" | "askForSurvey" | "callsBack" | "health">;
  readonly handover: Handover;
  readonly environment: Pick<PeerEnvironment, "calls"> & { readonly timers: Timers };
  nowMs(): number;
}

const maxRounds = 40;
const probesPerRound = 2;
/**
 * An object may make six calls at once. In a larger group, the two probes of the leader therefore run one after the
 * other.
 */
const maxMembersWithSpareCall = 6;
/**
 * While a slow probe of the leader is open, the other voters are probed again and again, up to this many times. If they
 * get that far, a random stall is only half as likely to be the cause, so a bad probe of the leader counts twice.
 */
const maxPasses = 3;
/**
 * If the leader passes this many rounds in a row, the survey tests the other direction. Each voter is then asked to
 * commit a write and to call this node back.
 */
const roundsOneWay = 4;
/**
 * The rounds in which voters call back write billed rows, so the survey ends once this many of them have found no
 * fault.
 */
const cleanRoundsBack = 3;
/**
 * A voter with this many unanswered probes gets no further probe, because they would use up the calls that an object
 * may make at once.
 */
const maxOpenProbes = 4;
/** The pause between two surveys. It doubles, because trouble that is not the leader's fault goes on after a survey. */
const firstPauseMs = 2000;
const maxPauseMs = 30_000;
/**
 * An overloaded leader looks slow, and so would each successor. So a node that has just claimed the leadership ignores
 * slow calls until it has been well for this long, which shows that it can bear the load.
 */
const probationMs = 10_000;
/**
 * How long callers must have doubted the leader before a follower starts a survey by itself. A survey that the leader
 * asks for should come first, because the leader chooses the nearest follower.
 */
const minDoubtMs = 6000;

export class LeaderSurvey {
  private readonly host: LeaderSurveyHost;
  private isRunning = false;
  /** The surveys that this node has asked for as the leader of a term, since its trouble began. */
  private asked = { term: Number.NaN, count: 0, nextMs: 0, probationEndMs: 0 };
  /** Since when callers have doubted the leader of a term, and when that next causes a survey. */
  private doubts = { term: Number.NaN, sinceMs: 0, lastMs: Number.NEGATIVE_INFINITY, nextMs: 0 };
  private probationEndMs = Number.NEGATIVE_INFINITY;

  constructor(host: LeaderSurveyHost) {
    this.host = host;
  }

  /** Called when a call of this leader has failed or was slow. The leader can't tell which end is at fault. */
  troubled(): void {
    const { driver, peers, handover } = this.host;
    const links = driver.raft.configuration.voters.map((voter) => peers.health.of(voter));
    if (links.length < 3 || !lacksHealthyMajority(links, ["slow", "failed"])) return;
    const { term, sinceMs } = peers.health.leading;
    if (term !== this.asked.term) this.asked = { term, count: 0, nextMs: 0, probationEndMs: sinceMs + probationMs };
    const nowMs = this.host.nowMs();
    if (nowMs < this.asked.probationEndMs && handover.hasJustClaimed) {
      this.asked.probationEndMs = nowMs + probationMs;
      if (!lacksHealthyMajority(links, ["failed"])) return;
    }
    if (nowMs >= this.asked.nextMs && driver.raft.leadership?.transferee === null) void this.askFollowers(nowMs);
  }

  /** The callers are probably near this leader, so the nearest follower is asked first. */
  private async askFollowers(nowMs: number): Promise<void> {
    const { asked, host } = this;
    const { voters } = host.driver.raft.configuration;
    const nearest = host.peers.health.byDistance(voters);
    if (nearest.length === 0) return;
    if (nowMs > asked.nextMs + maxPauseMs) asked.count = 0;
    // If the degraded nodes are a minority that includes this leader, any `count` followers include a healthy one.
    const count = voters.length - majority(voters.length);
    // Each is asked twice, because a survey can outlast the first pause.
    const first = (count * Math.floor(asked.count / 2)) % nearest.length;
    const chosen = [...nearest.slice(first), ...nearest.slice(0, first)].slice(0, count);
    asked.nextMs = nowMs + Math.min(maxPauseMs, firstPauseMs * 2 ** asked.count);
    const responses = await Promise.all(chosen.map((follower) => host.peers.askForSurvey(follower)));
    if (responses.includes(true)) asked.count += 1;
    else asked.nextMs = host.nowMs();
  }

  /**
   * Called when a caller doubts a leader. The leader itself notices nothing if only the calls to it are slow or lost.
   */
  doubted(leader: NodeId): void {
    const { raft } = this.host.driver;
    if (raft.leader !== leader) return;
    const nowMs = this.host.nowMs();
    const isOnProbation = nowMs < this.probationEndMs;
    this.probationEndMs = nowMs + probationMs;
    if (nowMs - this.doubts.lastMs > calmMs || (raft.term !== this.doubts.term && !isOnProbation)) {
      this.doubts = { term: raft.term, sinceMs: nowMs, lastMs: nowMs, nextMs: nowMs + minDoubtMs };
    }
    const { doubts } = this;
    if (raft.term !== doubts.term) return;
    doubts.lastMs = nowMs;
    if (nowMs < doubts.nextMs) return;
    doubts.nextMs = nowMs + Math.min(maxPauseMs, nowMs - doubts.sinceMs);
    void this.run(leader, roundsOneWay);
  }

  /**
   * @param leader the caller. During a pre-vote this node knows no leader, and a slow leader causes such pre-votes
   * @param maxCleanRounds it ends after so many rounds in a row without a bad call of the leader
   */
  async run(leader: NodeId, maxCleanRounds = roundsOneWay + cleanRoundsBack): Promise<void> {
    const { driver, handover } = this.host;
    const { role, isVoter, term } = driver.raft;
    if (this.isRunning || role === "leader" || (driver.raft.leader ?? leader) !== leader || !isVoter) return;
    if (!handover.allows("degraded")) return;
    const isCurrent = (): boolean => driver.isActive && driver.readRefusal === null && driver.raft.term === term;
    this.isRunning = true;
    try {
      if (await this.isDegraded(leader, maxCleanRounds, isCurrent)) await handover.claim(leader, isCurrent);
    } finally {
      this.isRunning = false;
    }
  }

  /** The voters are probed at the same moments, so that a stall of this node counts against all of them. */
  private async isDegraded(leader: NodeId, maxCleanRounds: number, isCurrent: () => boolean): Promise<boolean> {
    const { id, configuration } = this.host.driver.raft;
    const others = configuration.voters.filter((voter) => voter !== id && voter !== leader);
    // As leader, this node would need so many of the others.
    const needed = majority(configuration.voters.length) - 1;
    const bad = new Map<NodeId, number>();
    const badOf = (voter: NodeId): number => bad.get(voter) ?? 0;
    // A probe that waits for one of the object's six calls would seem slow. So only the best of the others are probed, and
    // each of these probes counts for the omitted ones.
    const repeats = others.length === 1 ? probesPerRound : 1;
    const weight = (probesPerRound * others.length) / (repeats * needed);
    const best = (): NodeId[] => others.toSorted((one, other) => badOf(one) - badOf(other)).slice(0, needed);
    let [isReversed, cleanRounds] = [false, 0];
    const isWell = async (voter: NodeId): Promise<boolean> => {
      if (!isReversed) return await this.respondsInTime(voter);
      // A leader whose clock lags can't report, so an ordinary probe decides then.
      return (await this.host.peers.callsBack(voter)) ?? (voter === leader && (await this.respondsInTime(voter)));
    };
    const probeOther = async (voter: NodeId): Promise<void> => {
      if (!(await isWell(voter))) bad.set(voter, badOf(voter) + weight);
    };
    const probeOthers = (): Promise<unknown> =>
      Promise.all(Array.from({ length: repeats }, best).flat().map(probeOther));
    // In a large group a second probe has no slot, and would seem slow from a distance.
    const probeLeader = async (): Promise<boolean[]> =>
      members(configuration).length > maxMembersWithSpareCall
        ? [await isWell(leader), await isWell(leader)]
        : await Promise.all([isWell(leader), isWell(leader)]);
    if (others.length < needed) return false;
    const startMs = Date.now();
    for (let round = 0; round < maxRounds && isCurrent(); round += 1) {
      if (cleanRounds === maxCleanRounds) return false;
      isReversed ||= cleanRounds === roundsOneWay;
      const ofLeader = probeLeader();
      const passes = await repeatDuring(ofLeader, probeOthers, isReversed ? 1 : maxPasses);
      const missed = (await ofLeader).filter((isGood) => !isGood).length;
      // If this node was cut off itself, its probes wait behind its lost calls.
      if (this.host.environment.calls.delays(leader, startMs)) continue;
      bad.set(leader, badOf(leader) + missed * (passes === maxPasses ? 2 : 1));
      cleanRounds = missed === 0 ? cleanRounds + 1 : 0;
      const verdict = surveyVerdict(badOf(leader), Math.max(...best().map(badOf)));
      if (verdict !== "open") return verdict === "degraded";
    }
    return false;
  }

  private async respondsInTime(voter: NodeId): Promise<boolean> {
    return (await this.probe(voter)) === true;
  }

  /** Returns whether the voter has responded, or `late` if this node's timer came first. */
  async probe(voter: NodeId): Promise<boolean | "late"> {
    const { promise, resolve } = Promise.withResolvers<boolean | "late">();
    const cancel = this.host.environment.timers.start(() => resolve("late"), slowCallMs);
    const link = this.host.peers.health.of(voter);
    if (link.openProbes < maxOpenProbes) {
      link.openProbes += 1;
      void this.host.peers.probe(voter).then((answer) => {
        link.openProbes -= 1;
        // An overloaded voter counts as responding, because the load would follow each successor.
        resolve(answer.result === "ok" || answer.isOverloaded === true);
      });
    }
    const outcome = await promise;
    cancel();
    return outcome;
  }
}

/** Runs `work` at least once, and returns how often. */
async function repeatDuring(open: Promise<unknown>, work: () => Promise<unknown>, most: number): Promise<number> {
  const state = { isOpen: true };
  void open.then(() => (state.isOpen = false));
  let count = 0;
  for (; state.isOpen && count < most; count += 1) await work();
  return count;
}
