/**
 * Takes a request to the leader of its group, wherever that is.
 *
 * Usually the isolate knows the leader, and the first attempt succeeds. Otherwise the search runs a discovery. If that
 * finds no working leader, the request's `LeaderMonitor` asks for an election. While enough other requests run
 * discoveries, this one waits for their result.
 *
 * A quiescent follower gets no heartbeats, so the leader that it names may have failed unnoticed. That is called
 * hearsay, and only a call that may be repeated relies on it.
 */

import { internalPath, type MemberSpecification } from "../../node/protocol/calls.ts";
import { epochOf } from "../../node/protocol/membership.ts";
import { isCallerLimit } from "../../node/protocol/platform-refusals.ts";
import { Deadline } from "../../support/time/time.ts";
import type { Target } from "../base/target.ts";
import { askForLeader } from "./health/discovery.ts";
import { maxSilenceMs } from "./health/node-health.ts";
import { maySearch } from "./inquiries.ts";
import { lastingMs, type LeaderQueue, type QueuedCall } from "./leader-queue.ts";
import { type NodeClient, type OpenCalls, statusCall } from "./node-client.ts";
import { failureMessages, overloadMessage } from "./refusals.ts";
import { RequestTrace } from "./request-log.ts";
import {
  isProposal,
  type LeaderCall,
  type Pause,
  readCall,
  RetryLoop,
  type Route,
  type RouteStep,
} from "./retry-loop.ts";
import {
  afterDiscovery,
  afterLeaderAttempt,
  callKinds,
  type Discovered,
  firstDiscoveryMs,
  needsRecords,
  type RetryDecision,
} from "./retry-policy.ts";
import { isBundled } from "./transport/call-bundler.ts";
import { callerOf, mayBeBlocked } from "./transport/caller.ts";
import {
  type CallResult,
  type GroupStatus,
  isMember,
  isOverloaded,
  isTimeout,
  type NodeAnswer,
  type NodeCall,
  statusIn,
  type Unserved,
} from "./transport/node-call.ts";

type Answer = Exclude<CallResult, Unserved>;

/**
 * Makes one call to the leader. The default is `NodeClient.call`, and a request that opens a socket passes its own
 * function.
 */
export type LeaderAttempt = (leader: MemberSpecification, call: NodeCall) => Promise<CallResult>;

/**
 * Returns the leader's result, and finds the leader first if necessary. Throws an `ApiError` if there is no result within
 * the target's time.
 */
export async function askLeader(
  nodes: NodeClient,
  target: Target,
  call: LeaderCall,
  attempt?: LeaderAttempt,
): Promise<NodeAnswer> {
  const loop = new RetryLoop(nodes, target, call);
  const search = new LeaderSearch(loop, attempt);
  try {
    const { body, position } = await loop.run(search);
    search.served(body.length);
    target.writes?.answered(target.group, position.generation);
    return { body, position, ambiguous: loop.state.ambiguous };
  } finally {
    search.leaveQueue();
  }
}

const queuedPaths: ReadonlySet<string> = new Set([internalPath.query, internalPath.propose, internalPath.proposeAll]);

/** Whether an overloaded leader still takes the call. */
function isUrgent({ path, body }: LeaderCall, { application }: Target): boolean {
  if (body === null || path === internalPath.proposeAll) return false;
  return application?.isUrgent(body, path === internalPath.query ? "query" : "command") === true;
}

/** A client pauses for half of `Retry-After` or longer. It must not bring back the calls that were shed. */
const shedHeaders = { "retry-after": String((2 * lastingMs) / 1000) };

/**
 * Returns when a majority has confirmed a leader. This is a step beside or before the attempts of a request, so its
 * failure is not logged: that request may still succeed.
 */
export function confirmLeader(nodes: NodeClient, target: Target, body: Uint8Array | null = null): Promise<NodeAnswer> {
  return askLeader(nodes, target, { ...readCall(internalPath.confirm, body), trace: new RequestTrace() });
}

/**
 * Returns the leader's status. The leader first confirms that it leads and has applied all committed entries, so the
 * status is at least as new as that confirmation.
 */
export async function readLeaderStatus(nodes: NodeClient, target: Target): Promise<GroupStatus> {
  for (const deadline = new Deadline(target.timeoutMs); ;) {
    const left = { ...target, timeoutMs: deadline.remainingMs };
    const { position } = await askLeader(nodes, left, readCall(internalPath.confirm, null));
    const leader = nodes.members(target).find(({ id }) => id === position.node);
    const result = leader && (await nodes.call(leader, statusCall(target, deadline.remainingMs)));
    const status = result && statusIn(result);
    if (result?.kind === "answer" && status !== undefined) return { status, position: result.position };
    // That node has failed since, so another one leads or soon will.
    nodes.view(target).forgetLeader(position.node);
  }
}

export class LeaderSearch implements Route<Answer> {
  /** Whether this search had to skip its last discovery, because enough others were running. */
  isBehindOthers = false;
  readonly loop: RetryLoop;
  private readonly attempt: LeaderAttempt;
  private hasJustFailed = false;
  /** Whether the last step was a pause in the `LeaderQueue`. */
  private isPausing = false;
  /** How many leaders were called without a pause. */
  private hops = 0;
  /** Whether only quiescent followers had named the leader of the last attempt. If it is silent, they can start an election at once. */
  private isOnHearsay = false;
  /**
   * The nodes that responded to the discovery in which only quiescent followers named the leader. Undefined if another
   * search ran that discovery.
   */
  private witnesses: Discovered["answered"] | undefined;
  private ownCalls: OpenCalls | undefined;
  /** Undefined until a call of `queuedPaths` knows a leader. */
  private queued: { readonly queue: LeaderQueue; readonly place: QueuedCall } | undefined;

  constructor(loop: RetryLoop, attempt: LeaderAttempt = (leader, call) => loop.nodes.call(leader, call)) {
    this.loop = loop;
    this.attempt = attempt;
  }

  /**
   * The status calls that are still open, by node. If the caller is itself a node, all its searches share this map,
   * because they also share the platform's limit of six open calls.
   */
  get openCalls(): OpenCalls {
    const { target, view } = this.loop;
    return callerOf(target).isNode ? (view.openCalls ??= new Map()) : (this.ownCalls ??= new Map());
  }

  next(): RouteStep | Promise<RouteStep> {
    const { target } = this.loop;
    if (this.isPausing) this.queued?.queue.woke(this.queued.place);
    this.isPausing = false;
    if (this.hasJustFailed) {
      this.hasJustFailed = false;
      if (target.writes?.mayHaveEffect === true) target.writes.tie(target.group, this.loop.passedMs);
      return this.hopOrPause();
    }
    const leader = this.knownLeader();
    const isReady = leader !== undefined && target.checkAgain === undefined && this.formerGeneration() === undefined;
    return isReady ? this.admit(leader) : this.prepare(leader);
  }

  send(leader: MemberSpecification): Promise<CallResult> {
    const { monitor, target, kind, call, view } = this.loop;
    this.isOnHearsay = view.leader !== leader.id;
    const sent = monitor.watch(leader, this.loop.nextCall("linearizable"), kind, this.attempt);
    return target.writes?.track(call.path, sent) ?? sent;
  }

  failed({ id }: MemberSpecification, result: Unserved): RetryDecision {
    const { monitor, kind, state, remainingMs } = this.loop;
    const { queued } = this;
    const isRefused = queued !== undefined && isOverloaded(result);
    // The queue decides when a refused call is sent again.
    this.hasJustFailed = !isRefused;
    if (isRefused) queued.queue.refused(result.kind === "refusal" ? "leader" : "platform", queued.place);
    else if (isTimeout(result)) queued?.queue.timedOut(queued.place);
    else this.leaveQueue();
    monitor.failed(id, result);
    return afterLeaderAttempt(kind, state, result, remainingMs);
  }

  served(answerBytes: number): void {
    this.queued?.queue.served(this.queued.place, answerBytes);
  }

  leaveQueue(): void {
    this.queued?.queue.leave(this.queued.place);
  }

  nextPause(): Pause {
    const { isBehindOthers } = this;
    this.isBehindOthers = false;
    return isBehindOthers ? "search" : "backoff";
  }

  /** A leader that was just named is called without a pause, at most once per member. */
  private hopOrPause(): RouteStep | Promise<RouteStep> {
    const { nodes, target } = this.loop;
    if (nodes.knownLeader(target) === undefined || this.hops >= target.members.length) return this.nextPause();
    this.hops += 1;
    return this.next();
  }

  /**
   * The leader to call without a discovery. A leader that is only hearsay may have failed unnoticed, so only a call
   * that may be repeated risks that. A caller that is itself a node does not, because it has too few calls to lose one.
   */
  private knownLeader(): MemberSpecification | undefined {
    const { nodes, target, kind, monitor } = this.loop;
    const mayPresume = callKinds[kind].mayRepeat && monitor.suspect === null && !callerOf(target).isNode;
    return nodes.knownLeader(target) ?? (mayPresume ? nodes.presumedLeader(target) : undefined);
  }

  private admit(leader: MemberSpecification): RouteStep {
    if (this.isDelayedAt(leader)) return "response";
    const { path } = this.loop.call;
    // A crowd of these calls reaches the leader in a few bundles.
    const sharesRequests = path === internalPath.propose || path === internalPath.query;
    const pauseMs = queuedPaths.has(path) ? this.pauseInQueue(leader) : 0;
    this.isPausing = pauseMs > 0;
    if (this.isPausing) return pauseMs;
    if (sharesRequests || this.loop.view.windowOf(leader.id).admit()) return leader;
    this.leaveQueue();
    return "window";
  }

  /** Returns 0 if it is this call's turn. Throws `overloaded` if that can't come in time. */
  private pauseInQueue({ id }: MemberSpecification): number {
    const { loop } = this;
    const { call, target, state } = loop;
    // Such a caller's attempts never reach the leader, and would take the places of those that do.
    if (loop.view.blocked.find(target) !== undefined) {
      this.leaveQueue();
      this.queued = undefined;
      return 0;
    }
    const { queue, place } = (this.queued ??= {
      queue: loop.view.queueOf(call.path),
      place: {
        timeoutMs: target.timeoutMs,
        endMs: Date.now() + loop.remainingMs,
        bytes: call.body?.length ?? 0,
        dueMs: 0,
        sentMs: Number.NaN,
        crowd: 0,
      },
    });
    const isFirst = place.dueMs === 0 && state.failure !== "overloaded";
    const mayPass = (): boolean => isFirst && ((queue.passesBundles && this.joinsBundle) || isUrgent(call, target));
    // The first answers of a term are late, because the leader has to commit its log first. That is no queue, also if
    // the same node leads again.
    const turn = queue.ask(place, `${id} ${loop.view.position?.term}`, mayPass);
    if (turn === "now") return 0;
    if (typeof turn === "number") return turn;
    if (turn === "late" && state.hasFailed && state.failure !== "no_leader") throw loop.exhausted();
    throw loop.error("overloaded", overloadMessage, turn === "shed" ? { headers: shedHeaders } : {});
  }

  /**
   * Whether the call must wait until this leader has responded to earlier ones (see `FirstCalls`). A call with little
   * time left does not wait, because it needs that time for itself.
   */
  private isDelayedAt({ id }: MemberSpecification): boolean {
    const { target, view, remainingMs } = this.loop;
    if (!mayBeBlocked(target) || !view.isUnheard(id) || remainingMs < 3 * maxSilenceMs) return false;
    const { firstCalls, silentSinceMs } = view.node(id);
    return !firstCalls.admit(this.joinsBundle, silentSinceMs);
  }

  private get joinsBundle(): boolean {
    const { target, call, attemptMs } = this.loop;
    return isBundled({ ...target, ...call, consistency: "linearizable", timeoutMs: attemptMs });
  }

  private async prepare(known: MemberSpecification | undefined): Promise<RouteStep> {
    const leader = known ?? (await this.discover());
    if (leader !== undefined) await this.loop.target.checkAgain?.();
    const generation = this.formerGeneration();
    if (generation !== undefined) await this.refuseSuccessor(generation);
    else if (leader !== undefined) return this.admit(leader);
    return await this.hopOrPause();
  }

  /** The generation to which an earlier step has tied this write, if the group has a later one by now. */
  private formerGeneration(): number | undefined {
    const { target, call } = this.loop;
    const tied = isProposal(call.path) ? target.writes?.generations.get(target.group) : undefined;
    return tied !== undefined && tied < (this.loop.view.position?.generation ?? 0) ? tied : undefined;
  }

  /**
   * Throws `group_deleted` if the group was deleted and created again since an earlier step of this request. A forced
   * recovery raises the generation too, but the request then continues. The epoch tells the two apart: that of a new
   * group is above all generations of the deleted one.
   */
  private async refuseSuccessor(generation: number): Promise<void> {
    const { nodes, target, remainingMs } = this.loop;
    if (remainingMs <= 0) throw this.loop.exhausted();
    // No caller gets this status, and the rights are checked again before the next attempt of the write.
    const left = { ...target, checkAgain: undefined, timeoutMs: remainingMs };
    const { status, position } = await readLeaderStatus(nodes, left);
    if (epochOf(status.groupId) > generation) throw this.loop.error("group_deleted", failureMessages.group_deleted);
    target.writes?.generations.set(target.group, position.generation);
  }

  private get hasTimedOut(): boolean {
    return this.loop.state.failure === "timeout" && this.loop.remainingMs > 0;
  }

  private get discoveryMs(): number {
    return Math.min(this.loop.remainingMs, this.loop.state.discoveryLimitMs);
  }

  /**
   * Asks all nodes for the leader, unless enough other requests do. It would be faster to send a write to a random
   * node, but its outcome would be unknown if that node were down.
   */
  discover(): Promise<MemberSpecification | undefined> {
    this.isBehindOthers = true;
    if (!maySearch()) return Promise.resolve(undefined);
    const { monitor, target, view } = this.loop;
    const search = () => view.discover(target, 2 * this.discoveryMs, () => this.askNodes());
    const isLost = this.isOnHearsay && monitor.suspect !== null && this.hasTimedOut;
    this.isOnHearsay = false;
    if (!isLost || !view.may("requestElection")) return search();
    // A leader that was only hearsay has timed out. Another request may be running the discovery, but it does not know
    // that. So this one asks for an election at once. Otherwise all followers would act on the reports of the silent
    // leader together, and split the vote.
    const voters = this.witnesses ?? view.nearest(view.members?.filter(({ id }) => !view.isUnheard(id)) ?? []);
    return monitor.requestElection(voters, monitor.suspect, statusCall(target, this.discoveryMs)).then(search);
  }

  private async askNodes(): Promise<MemberSpecification | undefined> {
    const { loop, openCalls } = this;
    const { nodes, target, monitor } = loop;
    this.isBehindOthers = false;
    const inquiry = { suspect: monitor.suspect, openCalls, knownLeader: () => this.knownLeader() };
    const isShort = this.discoveryMs < firstDiscoveryMs;
    const found = await askForLeader(nodes, target, this.discoveryMs, inquiry);
    const { leader, failure, failed } = found;
    if (failure === "group_deleted" && (await nodes.hasSuccessor(target, this.discoveryMs, failed))) return undefined;
    // A discovery that the deadline has cut short says nothing about the nodes, so the request keeps the cause that it knows.
    const isCutShort = isShort && loop.remainingMs <= 0 && failure === "unavailable" && failed.every(isTimeout);
    if (leader === undefined) this.share(found);
    else if (leader.id !== loop.view.leader) this.witnesses = found.answered;
    if (!isCutShort) loop.follow(afterDiscovery(loop.state, found, loop.passedMs));
    if (needsRecords(found, loop.passedMs, target.timeoutMs)) {
      await nodes.askRecorded(target, this.discoveryMs, { skipsRegions: found.hasMajority, until: isMember });
    }
    if (leader !== undefined && !monitor.suspects(leader.id)) return leader;
    await monitor.replace(found, this.discoveryMs, loop.passedMs, this.hasTimedOut);
    return undefined;
  }

  /** Tells the requests that wait for this search why it has found no leader. */
  private share({ failure, failed, platform }: Discovered): void {
    const { view, target } = this.loop;
    if (failure === "unavailable" && failed.every(isTimeout)) view.blocked.add(target);
    if (!isCallerLimit(platform)) view.finding = { failure, platform };
  }
}
