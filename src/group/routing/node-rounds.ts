/**
 * The route of a request that any node may serve: one node after another, in rounds.
 *
 * A round calls the nodes in order, the nearest first. If none serves the request, the `RetryLoop` pauses and the next
 * round begins.
 *
 * Such a node may still need the leader, for example to confirm the start of a watch. In an idle group that leader may
 * be lost unnoticed, and every node would then wait for it in vain. So beside a late attempt, the route looks for a
 * proof: a leader that a majority has just confirmed. That search gets a lost leader replaced. A node that times out
 * although there is a proof is stranded, and later reads avoid it.
 */

import type { MemberSpecification } from "../../node/protocol/calls.ts";
import { Deadline } from "../../support/time/time.ts";
import { promptMs } from "./health/node-health.ts";
import { maySearch } from "./inquiries.ts";
import { confirmLeader, type LeaderSearch } from "./leader-search.ts";
import { statusCall } from "./node-client.ts";
import type { RetryLoop, Route, Served, RouteStep } from "./retry-loop.ts";
import { afterNodeAttempt, afterRound, type RetryDecision, firstDiscoveryMs, maxDiscoveryMs } from "./retry-policy.ts";
import { callerOf } from "./transport/caller.ts";
import { isTimeout, type Unserved } from "./transport/node-call.ts";

interface Rounds<Result> {
  /** Whether a node may have to hear from the leader before it serves the call. */
  readonly needsLeader: boolean;
  /** The nodes that `members` chooses from. A refusal can change them. */
  known(): readonly MemberSpecification[];
  /** The nodes of the next round, in their order. */
  members(): Promise<readonly MemberSpecification[]> | readonly MemberSpecification[];
  call(member: MemberSpecification): Promise<Result | Unserved>;
  /** Whether no further round follows these failures. */
  isLast?(failures: readonly Unserved[]): boolean;
  /** Runs between two rounds. */
  prepare(): Promise<void>;
}

interface Round {
  /** The nodes that are still to be called. */
  rest: readonly MemberSpecification[];
  /** The ids of the nodes from which `rest` was chosen. */
  known: string;
  /** Whether a node was skipped because this isolate has too many calls queued there (`CallWindow`). */
  isCrowded: boolean;
  readonly hasChoice: boolean;
  readonly failures: { readonly node: string; readonly result: Unserved }[];
}

export class NodeRounds<Result extends Served> implements Route<Result> {
  private readonly search: LeaderSearch;
  private readonly loop: RetryLoop;
  private readonly rounds: Rounds<Result>;
  /** Undefined between two rounds. */
  private round: Round | undefined;
  private needsPreparation = false;
  private hasTimedOut = false;
  private prefersLeader = false;
  /**
   * The proof of a leader that the view had before the last attempt began. It is too old to explain a failure of that
   * attempt.
   */
  private outdatedProof: object | undefined;
  /** The nodes that have waited in vain although the group had a leader. */
  private readonly stranded: string[] = [];

  constructor(search: LeaderSearch, rounds: Rounds<Result>) {
    this.search = search;
    this.loop = search.loop;
    this.rounds = rounds;
  }

  async next(): Promise<RouteStep> {
    const round = (this.round ??= await this.beginRound());
    const last = round.failures.at(-1);
    if (last !== undefined) await this.reconsider(round, last.result);
    const node = this.takeNode(round);
    if (node !== undefined) return node;
    this.round = undefined;
    this.needsPreparation = last !== undefined;
    if (round.isCrowded) return "window";
    const failures = round.failures.map(({ result }) => result);
    this.loop.follow(afterRound(this.loop.kind, this.loop.state, failures, this.rounds.isLast?.(failures) === true));
    return this.search.nextPause();
  }

  async send(node: MemberSpecification): Promise<Result | Unserved> {
    const { view, attemptMs } = this.loop;
    this.outdatedProof = view.proof;
    const lateMs = Math.min(promptMs, Math.max(1, Math.ceil(attemptMs / 2)));
    const timer = setTimeout(() => this.lookAhead(), lateMs);
    try {
      const result = await this.rounds.call(node);
      const isServed = result.kind === "answer" || result.kind === "open";
      for (const id of this.stranded) if (isServed && id !== node.id) view.signal(id, "stranded");
      return result;
    } finally {
      clearTimeout(timer);
    }
  }

  failed({ id }: MemberSpecification, result: Unserved): RetryDecision {
    const hasWaited = result.kind === "refusal" && result.refusal.code === "timeout";
    this.round?.failures.push({ node: id, result });
    this.hasTimedOut ||= hasWaited || isTimeout(result);
    if (hasWaited && this.provedLeader !== undefined) this.stranded.push(id);
    return afterNodeAttempt(this.loop.kind, this.loop.state, result);
  }

  /** Runs beside a late attempt. Its node may be waiting for a lost leader, and the next nodes may hang, too. */
  private lookAhead(): void {
    const { nodes, target, view, call } = this.loop;
    if (this.rounds.needsLeader || call.bounds?.minIndex !== undefined) this.beginProof();
    if (callerOf(target).isNode || !maySearch()) return;
    const status = statusCall({ ...target, memory: undefined }, firstDiscoveryMs);
    const unasked = (this.round?.rest.slice(0, -1) ?? []).filter(({ id }) => view.node(id).silentSinceMs === Infinity);
    const asked = Promise.all(unasked.map((node) => nodes.callUnlessOpen(node, status, this.search.openCalls)));
    target.keepAlive?.(asked);
  }

  private async beginRound(): Promise<Round> {
    if (this.needsPreparation) await this.rounds.prepare();
    const rest = await this.rounds.members();
    return { rest, known: idsOf(this.rounds.known()), isCrowded: false, hasChoice: rest.length > 1, failures: [] };
  }

  private takeNode(round: Round): MemberSpecification | undefined {
    const proved = this.prefersLeader ? this.rounds.known().find(({ id }) => id === this.provedLeader) : undefined;
    const node = proved ?? round.rest[0];
    round.rest = round.rest.filter(({ id }) => id !== node?.id);
    if (node === undefined || this.loop.view.windowOf(node.id).admit()) return node;
    round.isCrowded = true;
    this.prefersLeader = false;
    return this.takeNode(round);
  }

  /** Updates the rest of the round after a failure. */
  private async reconsider(round: Round, failure: Unserved): Promise<void> {
    const { rounds } = this;
    const code = failure.kind === "refusal" ? failure.refusal.code : undefined;
    const isLate = round.rest.length > 0 && this.hasTimedOut;
    if (isLate) await this.findMembers(round.rest);
    // That node may have waited for a leader that is lost, and so would all others. Or none of them responds.
    const needsProof =
      code === "timeout" ? round.hasChoice : isLate && rounds.needsLeader && this.heardAmong(round.rest).length === 0;
    this.prefersLeader ||= needsProof;
    if (needsProof) await this.awaitProof();
    if (idsOf(rounds.known()) !== round.known) {
      round.known = idsOf(rounds.known());
      round.rest = (await rounds.members()).filter(({ id }) => round.failures.every(({ node }) => node !== id));
    }
    const heard = this.heardAmong(round.rest);
    // If an election is under way, it ends sooner than a call to a silent node.
    round.rest = code === "not_leader" ? heard : [...new Set([...heard, ...round.rest])];
  }

  /** The leader counts also if one slow write has brought it into doubt. */
  private heardAmong(members: readonly MemberSpecification[]): MemberSpecification[] {
    const { view } = this.loop;
    return members.filter(({ id }) => !view.doubts(id) || (id === view.leader && !view.isUnheard(id)));
  }

  /** The group may have grown or moved, and the other founders may hang, too. */
  private async findMembers(founders: readonly MemberSpecification[]): Promise<void> {
    const { nodes, target, remainingMs } = this.loop;
    if (remainingMs <= 4 * firstDiscoveryMs || callerOf(target).isNode || !maySearch()) return;
    await nodes.findMembers(target, founders, this.search.openCalls);
  }

  /** The node that has proved its majority since the last attempt began. */
  private get provedLeader(): string | undefined {
    const { proof } = this.loop.view;
    return proof === this.outdatedProof ? undefined : proof?.leader;
  }

  /**
   * Begins to look for a leader with a majority, for calls that wait at other nodes. A quiescent group does not notice that its
   * leader is lost, a learner can't wake it, and a leader that is cut off from its peers still returns its status. The search
   * of a linearizable read handles all that.
   */
  private beginProof(): void {
    const { nodes, target, view, remainingMs } = this.loop;
    if (this.provedLeader !== undefined || remainingMs <= 0) return;
    const timeoutMs = Math.min(remainingMs, 2 * maxDiscoveryMs);
    const apart = { ...target, memory: undefined, writes: undefined, rate: undefined, timeoutMs };
    // The attempts report what fails.
    const proof = view.prove(async () => (await confirmLeader(nodes, apart).catch(() => undefined))?.position.node);
    target.keepAlive?.(proof);
  }

  /**
   * Waits for a proof, for at most half of the remaining time. The rest is for further nodes, which may be recent
   * enough without a leader.
   */
  private async awaitProof(): Promise<void> {
    const { target, view, remainingMs } = this.loop;
    const deadline = new Deadline(Math.min(maxDiscoveryMs, Math.floor(remainingMs / 2)));
    while (this.provedLeader === undefined && deadline.remainingMs > 0) {
      this.beginProof();
      await view.searches.wait(target, Math.min(promptMs, deadline.timeoutMs));
    }
  }
}

/**
 * Wakes the leader if a node has failed because it knows none. A node that starts while its group is quiescent hears of the
 * leader only when that wakes up, and a learner cannot wake the group itself. If a node knows of a deletion, this finds out
 * whether there is a new group of the same name. A follower may also have waited for a leader that calls but does not respond.
 */
export async function wakeLeader(
  { nodes, state, target, remainingMs }: RetryLoop,
  needsLeader: boolean,
): Promise<void> {
  const { failure } = state;
  const hasWaited = failure === "timeout" && needsLeader;
  const isNeeded = failure === "no_leader" || failure === "group_deleted" || hasWaited;
  if (isNeeded) await confirmLeader(nodes, { ...target, timeoutMs: remainingMs });
}

function idsOf(members: readonly MemberSpecification[]): string {
  return members.map(({ id }) => id).join();
}
