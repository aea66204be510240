/**
 * What an isolate knows of one group.
 *
 * A report names a leader that is in doubt to the other nodes, so that they can replace it. A proof is a search for a
 * leader that a majority still confirms.
 */

import { type FailedEntry, internalPath, type MemberSpecification } from "../../node/protocol/calls.ts";
import type { PlatformRefusal } from "../../node/protocol/platform-refusals.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import type { Target } from "../base/target.ts";
import {
  maxSilenceMs,
  type NodeHealth,
  promptMs,
  receptionOf,
  recordSignal,
  type Signal,
  unknownHealth,
  type Verdict,
  verdictOn,
} from "./health/node-health.ts";
import type { Failure } from "./refusals.ts";
import { firstDiscoveryMs, maxDiscoveryMs } from "./retry-policy.ts";
import { CallBundler } from "./transport/call-bundler.ts";
import { LeaderQueue } from "./leader-queue.ts";
import { CallWindow, FirstCalls } from "./transport/call-window.ts";
import { BlockedCallers, callerOf } from "./transport/caller.ts";
import type { CallResult, NodeCall, Position } from "./transport/node-call.ts";
import { Waiters } from "./waiters.ts";

/** The members of a group at `index`, up to which the reporting node had applied the log. */
export interface GroupMembers {
  readonly members: readonly MemberSpecification[];
  readonly index: number;
  readonly generation: number;
}

/** Latencies are compared in steps of this size. Nodes within the same step count as equally near. */
const sameMs = 20;
/** The most discoveries of one group that run at the same time. */
const maxDiscoveries = 4;
/**
 * Of the calls to the leader that begin at about the same time, only this many watch for its failure (`joinCrowd`).
 * Each of them fires ten timers a second while it is late, and thousands of those would keep the isolate from handling
 * the responses.
 */
const maxWatchingCalls = 24;
/** The most nodes whose health a view keeps, including former members. */
const maxNodes = 64;
/** After a quorum read has failed, reads go to the leader for this time. */
const quorumPauseMs = 10_000;
/**
 * If no regional record of members has named a node, the records are not read again for this long. Reading them all
 * takes many calls, and most groups have no such record.
 */
const regionalPauseMs = 60_000;
/**
 * How many times, once a second, the isolate reports a leader in doubt to the other nodes. That is enough for the
 * leader to hand over, even if this isolate has heard it a moment ago.
 */
export const maxReports = 7;

/**
 * Calls that one request makes for the whole isolate, with the least time between two of a kind (see `may`). The other
 * requests use what such a call finds.
 */
const pausesMs = {
  readRecord: 5000,
  findMembers: 5000,
  announceFailure: 10_000,
  checkLeader: promptMs,
  findElection: 250,
  findSuccessor: 50,
  requestElection: promptMs,
  askDoubted: maxDiscoveryMs,
  learnMembers: 60_000,
  measureAll: 600_000,
  measureLate: promptMs,
} as const;

interface Discovery {
  readonly untilMs: number;
  readonly aloneUntilMs: number;
  readonly caller: object | undefined;
}

interface KnownNode extends NodeHealth {
  window?: CallWindow;
  /** When a call for its status has last timed out while the isolate was crowded. */
  missedAtMs?: number;
  readonly firstCalls: FirstCalls;
  /**
   * The latest open call for the node's status, from a caller that needs its six open calls (the platform's limit) for
   * other work too.
   */
  openStatus?: { readonly sinceMs: number } | undefined;
  /** The entry that the node has failed to apply, according to its last status. */
  failedEntry?: FailedEntry | undefined;
}

type OccasionalCall = keyof typeof pausesMs;

/**
 * The knowledge of one group that all requests of an isolate share, so that each of them need not find the leader or a
 * failed node again.
 *
 * - The leader, the members and the health of a node are hints, and each can be out of date. A wrong hint costs time
 *   but not safety, because a node checks for itself whether it may serve a call.
 * - Responses arrive in any order. So `position` never returns to an earlier generation, or to an earlier term of its
 *   generation, and `epoch` never decreases. Older members replace newer ones only after `forgetMembers`.
 * - The platform can drop a request without running its `finally`. So the mark of a running discovery, proof, report or
 *   quorum read is a deadline, after which another request may begin the same work.
 */
export class GroupView {
  readonly bundler = new CallBundler();
  /**
   * The requests that wait for another request's search. They are woken when a leader is named or proved, or when a
   * node responds that was in doubt or unheard.
   */
  readonly searches = new Waiters();
  readonly blocked = new BlockedCallers();
  /**
   * Only if the caller is itself a node: the `OpenCalls` that all its searches share, because they also share its six
   * calls.
   */
  openCalls: Map<string, Promise<CallResult>> | undefined;
  /** From the last response. */
  position: Position | undefined;
  /** Null if no leader was named, or the named one has failed since. */
  leader: string | null = null;
  /** The leader that a quiescent follower has named last. Such a follower would not notice that it has failed. */
  restingLeader: string | null = null;
  /** Why the last discovery has found no leader. The searches that have waited for it need that for their errors. */
  finding: { readonly failure: Failure; readonly platform: PlatformRefusal | undefined } | undefined;
  /** The result of the last `prove` that has succeeded. */
  proof: { readonly leader: string } | undefined;
  /** The epoch of the newest group of this name that a node or the record of members has reported. */
  epoch = 0;
  /** The number of responses that have shown a deletion of the group. */
  deletions = 0;
  /** Null while only the nodes in wrangler.toml are known. */
  private reported: GroupMembers | null = null;
  private readonly nodes = new BoundedMap<string, KnownNode>(maxNodes);
  private crowd = 0;
  private crowdSinceMs = 0;
  private reportsEndMs = Number.NEGATIVE_INFINITY;
  private proofEndsMs = Number.NEGATIVE_INFINITY;
  /** When each kind of call in `pausesMs` was last made. */
  private readonly madeAtMs: Partial<Record<OccasionalCall, number>> = {};
  private readonly queues: { reads?: LeaderQueue; writes?: LeaderQueue } = {};
  private readonly quorumRead = { runsUntilMs: 0, pausedUntilMs: 0 };
  private regionsReadAtMs = Number.NEGATIVE_INFINITY;
  /** The platform may drop a request whose client has left. Its discovery then counts until its deadline. */
  private discoveries: readonly Discovery[] = [];

  private readonly mayBeQueued: (sinceMs: number) => boolean;

  /** @param mayBeQueued see `Backlog` */
  constructor(mayBeQueued: (sinceMs: number) => boolean = () => false) {
    this.mayBeQueued = mayBeQueued;
  }

  /** Records the position in a response, unless a later term is known. */
  see(position: Position): void {
    const known = this.position ?? position;
    const since = position.generation - known.generation;
    // A node that a recovery has excluded may still respond, and its old group may even have a later term.
    if (since < 0 || (since === 0 && Number(position.term) < Number(known.term))) return;
    this.position = position;
    if (position.leader !== null && position.leader !== this.leader) this.wakeSearches();
    this.leader = position.leader;
  }

  /**
   * Wakes the requests that wait for a search. If a discovery is running, they wake only after its own request has
   * continued, so that calls which began together usually keep their order.
   */
  private wakeSearches(): void {
    if (this.searches.size > 0 && this.discoveries.length > 0) setTimeout(() => this.searches.wake(), 0);
    else this.searches.wake();
  }

  seeEpoch(epoch: number): void {
    if (epoch > this.epoch) this.epoch = epoch;
  }

  /** Forgets this node as leader. Does nothing if another leader is known by now. */
  forgetLeader(node: string): void {
    if (this.leader === node) this.leader = null;
  }

  /** The nodes as the group last reported them. */
  get members(): readonly MemberSpecification[] | undefined {
    return this.reported?.members;
  }

  /** Records the members, unless later ones are known. */
  learn(members: GroupMembers): void {
    const { generation = 0, index = -1 } = this.reported ?? {};
    const isLater = members.generation > generation || (members.generation === generation && members.index >= index);
    if (isLater && members.members.length > 0) this.reported = members;
  }

  /** Starts again with the nodes in wrangler.toml, because no known member responds. */
  forgetMembers(): void {
    this.reported = null;
  }

  /** Whether a request may make this call now. If so, the pause begins. */
  may(call: OccasionalCall): boolean {
    if (Date.now() - (this.madeAtMs[call] ?? Number.NEGATIVE_INFINITY) < pausesMs[call]) return false;
    this.madeAtMs[call] = Date.now();
    return true;
  }

  /** Reads the nodes that the regions have recorded, unless they have named none a short time ago. */
  readRegions(read: () => Promise<readonly string[]>[]): Promise<readonly string[]>[] {
    if (Date.now() - this.regionsReadAtMs < regionalPauseMs) return [];
    this.regionsReadAtMs = Date.now();
    return read().map(async (record) => {
      const recorded = await record;
      if (recorded.length > 0) this.regionsReadAtMs = Number.NEGATIVE_INFINITY;
      return recorded;
    });
  }

  /** Counts a call to the leader. Returns whether so many others have just begun that they will notice its failure. */
  joinCrowd(): boolean {
    const nowMs = Date.now();
    if (Math.abs(nowMs - this.crowdSinceMs) > maxSilenceMs) [this.crowdSinceMs, this.crowd] = [nowMs, 0];
    this.crowd += 1;
    return this.crowd > maxWatchingCalls;
  }

  node(id: string): KnownNode {
    return this.nodes.ensure(id, newNode);
  }

  windowOf(node: string): CallWindow {
    return (this.node(node).window ??= new CallWindow());
  }

  /** Records an event of the call that began at that time. */
  signal(node: string, signal: Signal, startMs = Date.now()): void {
    const isAwaited = signal === "responded" && this.searches.size > 0;
    if (isAwaited && (this.doubts(node) || this.isUnheard(node))) this.wakeSearches();
    if (signal === "responded") this.node(node).firstCalls.responded();
    recordSignal(this.node(node), signal, startMs, Date.now());
  }

  verdict(node: string): Verdict {
    return verdictOn(this.nodes.get(node) ?? unknownHealth, Date.now(), this.mayBeQueued);
  }

  doubts(node: string): boolean {
    if (this.verdict(node) !== "doubted") return false;
    return node !== this.leader || this.node(node).hasFailed || !this.isLeaderBusy;
  }

  isUnheard(node: string): boolean {
    return receptionOf(this.nodes.get(node) ?? unknownHealth, Date.now()) === "unheard";
  }

  /** Runs the reports of a leader that is in doubt, unless another request does. The platform may have dropped that one. */
  async report(leader: string, run: () => Promise<void>): Promise<void> {
    if (!this.doubts(leader) || Date.now() < this.reportsEndMs) return;
    this.reportsEndMs = Date.now() + maxReports * promptMs;
    await run();
    this.reportsEndMs = Number.NEGATIVE_INFINITY;
  }

  /** Runs a search for a leader with a majority, unless another request does. The platform may have dropped that one. */
  async prove(findLeader: () => Promise<string | undefined>): Promise<void> {
    if (Date.now() < this.proofEndsMs) return;
    const endsMs = Date.now() + maxDiscoveryMs;
    this.proofEndsMs = endsMs;
    const leader = await findLeader();
    if (this.proofEndsMs === endsMs) this.proofEndsMs = Number.NEGATIVE_INFINITY;
    if (leader === undefined) return;
    this.proof = { leader };
    this.searches.wake();
  }

  /**
   * Returns whether a quorum read may begin. Only one runs at a time. Concurrent reads go to the leader, because they
   * share calls and rounds of heartbeats there.
   */
  beginQuorumRead(): boolean {
    const { quorumRead } = this;
    if (Date.now() < Math.max(quorumRead.runsUntilMs, quorumRead.pausedUntilMs)) return false;
    quorumRead.runsUntilMs = Date.now() + firstDiscoveryMs;
    return true;
  }

  endQuorumRead(hasSucceeded: boolean): void {
    this.quorumRead.runsUntilMs = 0;
    if (!hasSucceeded) this.quorumRead.pausedUntilMs = Date.now() + quorumPauseMs;
  }

  /** Grows with the measured distance of a node, from 0 to 1. An unknown node counts as the farthest. */
  remoteness(node: string): number {
    const { quickestMs } = this.nodes.get(node) ?? unknownHealth;
    return Math.min(1, (Math.floor(quickestMs / sameMs) * sameMs) / promptMs);
  }

  /** Sorts the nearest nodes first and unknown ones last. Equally near nodes have a random order. */
  nearest(members: readonly MemberSpecification[]): MemberSpecification[] {
    const distances = members.map((member) => {
      const roundTripMs = this.nodes.get(member.id)?.roundTripMs ?? Number.POSITIVE_INFINITY;
      return { member, distance: Math.floor(roundTripMs / sameMs), chance: Math.random() };
    });
    distances.sort((one, other) => one.distance - other.distance || one.chance - other.chance);
    return distances.map(({ member }) => member);
  }

  get isLeaderBusy(): boolean {
    return this.queues.writes?.isBusy === true || this.queues.reads?.isBusy === true;
  }

  get isShedding(): boolean {
    return this.queues.writes?.isShedding === true || this.queues.reads?.isShedding === true;
  }

  get isCrowded(): boolean {
    return this.queues.writes?.isCrowded === true || this.queues.reads?.isCrowded === true;
  }

  /** A leader limits its reads and its writes separately. */
  queueOf(path: NodeCall["path"]): LeaderQueue {
    return (this.queues[path === internalPath.query ? "reads" : "writes"] ??= new LeaderQueue());
  }

  /**
   * Runs a search for the leader, unless enough are running. Each search calls all nodes. Without a leader, thousands of
   * requests would repeat that several times a second, and keep the nodes from their election. So the others pause, and then
   * see what the searches have found. No request waits for another one's calls, because these end with that request.
   * The searches of `BlockedCallers` count apart.
   */
  async discover<Found>(target: Target, timeoutMs: number, search: () => Promise<Found>): Promise<Found | undefined> {
    const aloneMs = callerOf(target).searchesAloneMs;
    const caller = this.blocked.find(target);
    const nowMs = Date.now();
    const running = this.discoveries.filter(({ untilMs }) => untilMs > nowMs);
    const isTaken = aloneMs > 0 && running.some((one) => one.caller === caller && one.aloneUntilMs > nowMs);
    const alike = running.filter((one) => (one.caller === undefined) === (caller === undefined));
    if (isTaken || alike.length >= maxDiscoveries) return undefined;
    const own = { untilMs: nowMs + timeoutMs, aloneUntilMs: nowMs + aloneMs, caller };
    this.discoveries = [...running, own];
    try {
      return await search();
    } finally {
      this.discoveries = this.discoveries.filter((other) => other !== own);
    }
  }
}

function newNode(): KnownNode {
  return { ...unknownHealth, firstCalls: new FirstCalls() };
}
