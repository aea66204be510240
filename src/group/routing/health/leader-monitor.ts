/**
 * Gathers the evidence of one request against a leader, and passes it to the nodes that can replace that leader.
 *
 * The followers of an idle group get no heartbeats, so they don't notice that their leader is lost. A leader can also
 * reach its followers but not its clients. In both cases only the Worker sees the fault. So each `RetryLoop` has a
 * monitor, which times its attempts at the leader.
 *
 * If a leader is in doubt, the monitor reports it: it names the leader in a call for the status of each node, and the
 * followers check it. If a discovery finds no leader, or only the suspect that has just failed, the monitor asks one
 * voter to start an election.
 */

import { maxAttemptMs, type MemberSpecification } from "../../../node/protocol/calls.ts";
import { pause } from "../../../support/time/time.ts";
import type { Target } from "../../base/target.ts";
import { type GroupView, maxReports } from "../group-view.ts";
import { type NodeAttempt, type NodeClient, statusCall } from "../node-client.ts";
import { handlingOf } from "../refusals.ts";
import { abandons, type CallKind, callKinds, type Discovered, firstDiscoveryMs } from "../retry-policy.ts";
import { callerOf, mayBeBlocked } from "../transport/caller.ts";
import {
  type CallResult,
  isOfSender,
  type NodeCall,
  statusIn,
  timedOut,
  unreachable,
  type Unserved,
} from "../transport/node-call.ts";
import { isVoter, holdsForMajority } from "./member-walk.ts";
import { maxSilenceMs, promptMs } from "./node-health.ts";

/** An attempt that has had no response for `firstReportMs`. */
interface LateAttempt {
  readonly leader: MemberSpecification;
  readonly call: NodeCall;
  readonly kind: CallKind;
  readonly sentMs: number;
  readonly term: string | undefined;
}

/**
 * How often a late attempt checks whether the isolate has learned of a new leader. It polls, because a request must not
 * wait for a promise of another request.
 */
const successorPollMs = 100;
/** The shorter interval while the nodes name no leader, because an election may then end at any moment. */
const electionPollMs = 50;
/**
 * A late attempt stops asking for a new leader after this time. An election that takes longer probably has no majority,
 * and further calls would use up the subrequests of a request that waits long.
 */
const maxElectionMs = 10_000;
/**
 * When a late attempt first reports its leader. A silent leader is in doubt by then, even if the timer fires slightly
 * early.
 */
const firstReportMs = maxSilenceMs + 5;
/**
 * The suspect is the node that has just failed this request as leader. It gets this many further calls before the
 * request asks for an election, because calls also fail in a healthy region.
 */
const leaderChances = 2;

/**
 * Each request has its own monitor, and they share their evidence through the `GroupView`. They share no promise,
 * because the platform ends a call with the request that has made it.
 */
export class LeaderMonitor {
  /**
   * The node that failed last as leader. A request for an election names it, and a quiescent node that knows no other
   * leader then campaigns.
   */
  suspect: string | null = null;
  /** The latest term that was known when `suspect` failed. */
  private suspectTerm = Number.NaN;
  private readonly nodes: NodeClient;
  private readonly target: Target;
  /** The last leader that was named and did not respond. The final discovery may be too short to name it again. */
  private lastSilent: string | null = null;
  private electionRequests = 0;
  private chancesLeft = leaderChances;
  private isChecking = false;

  constructor(nodes: NodeClient, target: Target) {
    this.nodes = nodes;
    this.target = target;
  }

  private get view(): GroupView {
    return this.nodes.view(this.target);
  }

  /** The target of calls that can outlast the request. */
  private get background(): Target {
    return { ...this.target, memory: undefined };
  }

  /**
   * Makes an attempt, and watches the leader while it is late. A prompt attempt costs only one timer.
   *
   * A silent leader is reported during the attempt, because a write that can't be repeated makes no further call. An
   * attempt that can be repeated is given up if `abandons` says so. If only a quiescent follower has named the leader
   * (`presumedLeader`), the attempt ends when a discovery would have given up on that node.
   */
  watch(
    leader: MemberSpecification,
    attempt: NodeCall,
    kind: CallKind,
    send: (leader: MemberSpecification, attempt: NodeCall) => Promise<CallResult>,
  ): Promise<CallResult> {
    const { view, target } = this;
    const { mayRepeat, growth } = callKinds[kind];
    const mayRelyOnOthers = growth !== null && attempt.timeoutMs <= 2 * maxAttemptMs && callerOf(target).sharesCalls;
    if (mayRelyOnOthers && view.joinCrowd()) return send(leader, attempt);
    const call = mayRepeat && mayBeBlocked(target) ? { ...attempt, controller: new AbortController() } : attempt;
    const [sentMs, term] = [Date.now(), view.position?.term];
    const isPresumed = mayRepeat && view.leader !== leader.id;
    return new Promise((resolve, reject) => {
      const poll = (dueMs: number): void => {
        const isLost = dueMs === firstDiscoveryMs && view.doubts(leader.id);
        // A presumed leader is not reported yet. The search is about to ask one follower for an election, but that call
        // may be queued behind others. If a report arrived first, all followers would campaign.
        const isEarly = isPresumed && dueMs < firstDiscoveryMs && mayBeBlocked(target);
        if (isLost || (!isEarly && this.isAbandoned({ leader, call, kind, sentMs, term }, dueMs))) {
          // That frees its place among the six calls.
          call.controller?.abort(new DOMException("Another call needed its slot.", "TimeoutError"));
          return resolve(timedOut);
        }
        const pollMs = view.leader === null ? electionPollMs : successorPollMs;
        const nextMs = isPresumed && dueMs < firstDiscoveryMs ? firstDiscoveryMs : Math.max(promptMs, dueMs + pollMs);
        if (mayRepeat || nextMs === promptMs) timer = setTimeout(() => poll(nextMs), nextMs - dueMs);
      };
      const sent = send(leader, call);
      let timer = setTimeout(() => poll(firstReportMs), firstReportMs);
      const stop = (): void => clearTimeout(timer);
      sent.then(stop, stop);
      sent.then(resolve, reject);
    });
  }

  /** Reports or checks the leader of a late attempt, and asks the policy whether to wait on. */
  private isAbandoned({ leader, call, kind, sentMs, term }: LateAttempt, dueMs: number): boolean {
    const { nodes, target, view } = this;
    if (view.isLeaderBusy && view.leader === leader.id) return false;
    if (dueMs <= promptMs) this.keep(this.reportIfInDoubt(leader));
    if (dueMs < promptMs || !callKinds[kind].mayRepeat) return false;
    const mayAsk = !nodes.backlog.mayHold(target.group, sentMs);
    if (mayAsk && dueMs < maxElectionMs && view.doubts(leader.id)) this.findSuccessor(dueMs);
    const isDue = mayAsk && view.may("checkLeader");
    if (isDue) this.keep(this.check(leader).then(() => this.reportIfInDoubt(leader)));
    const hasSteppedDown = view.position?.node === leader.id && view.position.leader === null;
    const mayBlock = mayBeBlocked(target) && kind === "keylessWrite" && call.sinceIndex === undefined;
    return abandons({
      kind,
      passedMs: Date.now() - sentMs,
      isDoubted: view.doubts(leader.id),
      hasSuccessor: (nodes.knownLeader(target)?.id ?? leader.id) !== leader.id,
      isDeposed: hasSteppedDown || Number(view.position?.term) > Number(term),
      isBlocking: mayBlock && nodes.members(target).every(({ id }) => view.doubts(id)),
    });
  }

  /**
   * An election ends long before the next report, so a waiting attempt asks the nearest voter in between. It skips those that
   * have not responded to their last call. So it adds nothing to the queue of a slow node, and no call waits for one that hangs.
   */
  private findSuccessor(dueMs: number): void {
    const { nodes, target, view } = this;
    // The followers of an overloaded leader go on naming it. They have work, too, so they are asked less often, and only
    // until they have had time to give up a leader that hangs.
    const isEarly = dueMs < 2 * promptMs;
    if (!(view.leader === null ? view.may("findSuccessor") : isEarly && view.may("findElection"))) return;
    const isFree = ({ id }: MemberSpecification): boolean => view.node(id).silentSinceMs === Infinity;
    const [voter] = view.nearest(nodes.members(target).filter((member) => isVoter(member) && isFree(member)));
    if (voter !== undefined) this.keep(nodes.call(voter, statusCall(this.background, promptMs)));
  }

  /** Records an attempt that the leader has not served. */
  failed(leader: string, result: Unserved): void {
    if (result.kind === "overloaded") return this.reportLater(leader);
    const shown = result.kind === "refusal" ? handlingOf(result.refusal.code).leader : undefined;
    // Its position has updated the view already, unless that was of an earlier term.
    if (shown === "other" || (shown === "uncertain" && !this.view.isLeaderBusy)) this.view.forgetLeader(leader);
    if (shown === "other" || (result.kind === "unreachable" && !isOfSender(result))) this.setSuspect(leader);
  }

  private setSuspect(node: string | null): void {
    this.suspect = node;
    this.suspectTerm = Number(this.view.position?.term);
  }

  /** A leader that has restarted is often elected again. Its failure in an earlier term is then no evidence against it. */
  suspects(leader: string): boolean {
    return leader === this.suspect && !(Number(this.view.position?.term) > this.suspectTerm);
  }

  /**
   * Requests an election after a discovery that has named no leader, or only the suspect. A quiescent node campaigns
   * without checking its caller's claim. But one failed call or a short timeout is no evidence. So a suspect that may
   * still lead is checked first, while the search goes on.
   *
   * @param hasTimedOut whether a whole attempt has timed out, which is evidence enough
   */
  async replace(found: Discovered, timeoutMs: number, passedMs: number, hasTimedOut: boolean): Promise<void> {
    const { leader, silent, answered, restarted } = found;
    const call = statusCall(this.target, timeoutMs);
    const isFirst = this.electionRequests === 0;
    this.lastSilent = silent ?? this.lastSilent;
    // A quiescent leader that has lost its term at a restart gets the first chance to lead again.
    if (restarted !== undefined && isFirst && this.suspect === null) {
      return await this.requestElection([restarted], null, call);
    }
    const suspect = silent ?? this.suspect;
    const mayLead = leader !== undefined || (silent !== null && answered.every(({ id }) => id !== silent));
    const needsCheck = mayLead && found.isResting && (this.isChecking || (isFirst && !hasTimedOut));
    // The followers of an active group check their leader themselves, so it first gets further attempts.
    const getsChance = mayLead && !found.isResting && this.chancesLeft > 0 && passedMs < firstDiscoveryMs;
    if (getsChance) this.chancesLeft -= 1;
    else if (!needsCheck) await this.requestElection(answered, suspect, call);
    else if (!this.isChecking) this.keep(this.checkSuspect(answered, suspect));
    if (leader !== undefined) this.view.forgetLeader(leader.id);
    // The next leader that is named gets a call, even if it is the same node, unless that one is still silent.
    this.setSuspect(silent);
  }

  /** Requests an election unless the suspect responds as leader. */
  private async checkSuspect(answered: readonly MemberSpecification[], suspect: string | null): Promise<void> {
    const member = this.nodes.members(this.target).find(({ id }) => id === suspect);
    const call = statusCall(this.background, firstDiscoveryMs);
    this.isChecking = true;
    let result: CallResult = unreachable;
    for (let left = leaderChances; left > 0 && result.kind === "unreachable"; left -= 1) {
      if (member !== undefined) result = await this.nodes.call(member, call);
    }
    const leads = statusIn(result)?.leader === suspect;
    if (!leads && this.electionRequests === 0) await this.requestElection(answered, suspect, call);
    this.isChecking = false;
  }

  /** Asks one node at a time, because together they would split the vote. An active follower probes the suspect first. */
  async requestElection(
    answered: readonly MemberSpecification[],
    suspect: string | null,
    call: NodeCall,
  ): Promise<void> {
    const voters = answered.filter(isVoter);
    const candidates = voters.filter(({ id }) => id !== suspect);
    // Learners go on naming a sole voter that has lost its leadership at a restart.
    const chosen = candidates[this.electionRequests % candidates.length] ?? voters[0];
    if (chosen === undefined) return;
    this.electionRequests += 1;
    await this.nodes.call(chosen, { ...call, suspect: suspect ?? "" });
  }

  /**
   * Called when a request gives up. Reports its leader a second later if that is still in doubt. Otherwise requests
   * that are short or rare would never get a lost leader replaced.
   */
  reportLater(leader = this.suspect ?? this.view.leader ?? this.lastSilent): void {
    const member = this.nodes.members(this.target).find(({ id }) => id === leader);
    // In a busy isolate, the next request finds out before.
    if (member !== undefined) this.target.keepAlive?.(pause(promptMs).then(() => this.reportIfInDoubt(member)));
  }

  /**
   * Keeps background work alive. As an argument of this method the work starts even if the target has no `keepAlive`,
   * which `keepAlive?.(…)` would skip.
   */
  private keep(work: Promise<unknown>): void {
    this.target.keepAlive?.(work);
  }

  private reportIfInDoubt(leader: MemberSpecification): Promise<void> {
    return this.view.report(leader.id, () => this.report(leader));
  }

  /**
   * Asks a leader that is not in doubt, and the other voters, for their status. An attempt can hang while the leader's
   * response to another call has ended the doubt. Only a new call shows that the leader has failed or was deposed
   * since.
   */
  private async check(leader: MemberSpecification): Promise<void> {
    if (this.view.doubts(leader.id)) return;
    const call = statusCall(this.background, promptMs);
    const others = this.nodes.members(this.target).filter(({ id, role }) => id !== leader.id && role === "voter");
    // A leader that has lost its peers responds, and only they know its successor.
    const asked = this.nodes.call(leader, call);
    const reported = this.nodes.callEach(others, { ...call, doubted: leader.id });
    this.target.keepAlive?.(reported.then((attempts) => this.findNewMembers(attempts)));
    await asked;
  }

  /** Names a leader to all nodes each second while it is in doubt. If it responds, a last call shows it that it was heard. */
  private async report(leader: MemberSpecification): Promise<void> {
    const { view } = this;
    const call = statusCall(this.background, promptMs);
    // During an election the nodes name no leader, so the reports go on until they name another.
    for (let round = 0; round < maxReports && (view.leader ?? leader.id) === leader.id; round += 1) {
      if (!view.doubts(leader.id)) return void (await this.nodes.call(leader, call));
      const reported = this.nodes.callEach(this.reportedTo(leader, round), { ...call, doubted: leader.id });
      const [asked] = await Promise.all([reported, pause(promptMs)]);
      if (round > 0) await this.findNewMembers(asked);
    }
  }

  /**
   * The nodes that get a report. The request's discovery may still have calls open to members that hang. A second call
   * to each of three would take all six calls that the platform allows a request, although the leader may only be far
   * away. So if three or more are in doubt, the first round leaves them out.
   */
  private reportedTo(leader: MemberSpecification, round: number): readonly MemberSpecification[] {
    const members = this.nodes.members(this.target);
    const heard = members.filter(({ id }) => id === leader.id || !this.view.doubts(id));
    return round === 0 && members.length - heard.length >= 3 ? heard : members;
  }

  /** If half of the voters have failed, the group may have grown since this isolate, and the other nodes, learned its members. */
  private async findNewMembers(attempts: readonly NodeAttempt[]): Promise<void> {
    const failed = attempts.filter(({ attempt }) => attempt.kind === "unreachable").map(({ member }) => member.id);
    if (holdsForMajority(this.nodes.members(this.target), ({ id }) => !failed.includes(id))) return;
    await this.nodes.askRecorded(this.background, promptMs);
  }
}
