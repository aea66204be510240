/** Admits the requests of clients to a node, and passes them to its driver. */

import {
  type Attempt,
  type CallOutcome,
  type Consistency,
  keylessMark,
  largeAnswerBytes,
  type ReadBounds,
  type Refusal,
} from "../../protocol/calls.ts";
import { encodeVoterAnswer } from "../../protocol/quorum-read.ts";
import { isJoint } from "../../raft/configuration.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import type { GroupMembership } from "../membership/group-membership.ts";
import type { NodeMetrics } from "../metrics/node-metrics.ts";
import { notLeader, refusal, type Refused } from "../refusals.ts";
import type { CapacityKeeper } from "../capacity/capacity-keeper.ts";
import { findCommand, withId } from "../turn/command-ids.ts";
import type { Driver } from "../turn/driver.ts";
import { type CommandSequence, refuseRest } from "../turn/proposals.ts";
import { LagRecorder } from "../turn/wall-time.ts";
import { LateAttempts, underWay } from "./late-attempts.ts";

/** How recent the state of a read must be, and how long the read may wait for that. */
export interface Freshness {
  readonly consistency: Consistency;
  readonly bounds: ReadBounds;
  readonly timeoutMs: number;
}

export interface ClientRequestsHost {
  readonly driver: Driver;
  readonly capacity: CapacityKeeper;
  readonly metrics: NodeMetrics;
  readonly membership: GroupMembership;
  nowMs(): number;
  /** A timeout begins by this time, so that it does not end early when the clock jumps. */
  latestMs(): number;
  limitCaches(): void;
}

/** The most bytes of a command. A SQLite row holds 2 MB on Cloudflare, and an entry is stored in one row. */
export const maxCommandBytes = 1_800_000;

const commandTooLarge = refusal("too_large", `A command can have at most ${maxCommandBytes} bytes.`);
const outcomeUnknown = refusal("outcome_unknown", "the result of an earlier attempt is lost", true);
const leadsLaterTerm = refusal("superseded", "this node leads in a later term; it did not propose the command");
const succeedsDeleted = refusal("superseded", "the attempt was meant for a deleted group of this name");

/**
 * A write passes these gates in this order: the node's membership, the caller's rate, the order of its attempts, and its size.
 * `Proposals` then checks the load and the space.
 */
export class ClientRequests {
  readonly rates = new RequestRates();
  private readonly host: ClientRequestsHost;
  private readonly lags = new LagRecorder();
  /** The attempts of each leadership. Another leadership has another term. */
  private readonly attempts = new WeakMap<object, LateAttempts>();

  constructor(host: ClientRequestsHost) {
    this.host = host;
  }

  get cachedBytes(): number {
    return this.ownAttempts?.cachedBytes ?? 0;
  }

  trimCache(maxBytes: number): void {
    this.ownAttempts?.trimCache(maxBytes);
  }

  private get ownAttempts(): LateAttempts | undefined {
    const { leadership } = this.host.driver.raft;
    return leadership === null ? undefined : this.attempts.get(leadership);
  }

  /** Returns why this node refuses clients because it is not a member, or null for a member. */
  nonMemberRefusal(): (Refused & Refusal) | null {
    const { status: standing, reason } = this.host.membership;
    if (standing === "member") return null;
    const code = standing === "superseded" ? "fenced" : standing;
    return { ...refusal(code, reason ?? standing), members: this.host.membership.members };
  }

  /** Returns why the command of a repeated call must not be proposed, or null if it may be. */
  lateAttemptRefusal(attempt: Attempt | null, timeoutMs: number): Refused | null {
    if (attempt === null) return null;
    const { driver } = this.host;
    // A node that becomes leader only now leads a later term than the one that the attempt names.
    if (driver.raft.leadership === null) driver.wakeGroup(null, this.host.nowMs());
    const { leadership, term } = driver.raft;
    if (leadership === null || term < attempt.term) return notLeader;
    if (term > attempt.term) return leadsLaterTerm;
    // Terms begin anew in the successor of a deleted group, but indexes do not.
    if (attempt.seenIndex < this.host.membership.startIndex) return succeedsDeleted;
    const taken = this.attempts.get(leadership) ?? new LateAttempts(undefined, leadership.resumedIndex - 1);
    this.attempts.set(leadership, taken);
    const { log } = driver.raft;
    const late = taken.take(attempt, log);
    if (late === null) driver.dependOnMemory(this.host.nowMs());
    // The last attempt was refused without an entry. Only an entry after it can separate earlier attempts from later
    // ones.
    if (late?.ambiguous === true && log.appliedIndex === log.lastIndex) {
      const nowMs = this.host.nowMs();
      void driver.proposals.confirm(this.host.latestMs() + timeoutMs, nowMs);
    }
    return late;
  }

  /** Adds an id to a command that may be repeated without an idempotency key, if every member will ignore it. */
  identify(command: Uint8Array, attempt: Attempt | null): Uint8Array {
    if (attempt?.write.startsWith(keylessMark) !== true) return command;
    const identified = withId(command, attempt.request);
    return this.allKnowIds && identified.length <= maxCommandBytes ? identified : command;
  }

  private get allKnowIds(): boolean {
    const { machine, raft } = this.host.driver;
    return (raft.leadership?.rules ?? 0) >= (machine.idRules ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Returns the outcome of the earlier attempts of such a command, or null if this leader has none of them. It accepts none any
   * more, because this attempt has passed `lateAttemptRefusal`. So no log ever has the command twice.
   */
  earlierOutcome(command: Uint8Array, { write, request }: Attempt, sinceIndex: number): CallOutcome | null {
    const { driver } = this.host;
    if (!driver.isActive) return notLeader;
    // The entries of a prepared command do not show it.
    if (driver.preparation.isNeeded) return outcomeUnknown;
    // A member that runs the first release would accept a late attempt in any term that it leads.
    if (!this.allKnowIds) return outcomeUnknown;
    driver.current(this.host.nowMs());
    const identified = withId(command, request);
    const known = driver.applier.recentResults.of(identified) ?? (driver.proposals.holds(write) ? underWay : null);
    if (known !== null) return known;
    const index = findCommand(driver.raft.log, identified, sinceIndex);
    if (index === "missing") return null;
    return index !== "unknown" && index > driver.raft.log.appliedIndex ? underWay : outcomeUnknown;
  }

  /**
   * Replicates the commands of up to `maxCommandBytes`, and refuses the others.
   *
   * @param sequence has earlier commands that must come first
   */
  async proposeAll(
    commands: readonly Uint8Array[],
    timeoutMs: number,
    sequence: CommandSequence = { refusal: null },
  ): Promise<readonly CallOutcome[]> {
    const nowMs = this.host.nowMs();
    const fits = ({ length }: Uint8Array): boolean => length <= maxCommandBytes;
    const stop = sequence.stopsAtRefusal === true ? commands.findIndex((command) => !fits(command)) : -1;
    const offered = stop < 0 ? commands : commands.slice(0, stop);
    const expiresAtMs = this.host.latestMs() + timeoutMs;
    this.lags.check(this.host.driver, nowMs);
    const proposed = this.host.driver.proposals.submit(offered.filter(fits), expiresAtMs, nowMs, sequence);
    if (stop >= 0) refuseRest(sequence, commandTooLarge);
    const { stoppedBy } = sequence;
    const outcomes = await proposed;
    // A new leader accepts no change before its first commit.
    if (outcomes.some(({ done }) => done)) this.lags.check(this.host.driver, this.host.nowMs());
    // A write may have left a storage short of space.
    this.host.capacity.reclaim();
    this.host.limitCaches();
    for (const outcome of outcomes) this.count(outcome);
    const next = outcomes.values();
    return commands.map((command) => (fits(command) ? (next.next().value ?? stoppedBy ?? notLeader) : commandTooLarge));
  }

  async query(query: Uint8Array, { consistency, timeoutMs, bounds }: Freshness): Promise<CallOutcome> {
    const nowMs = this.host.nowMs();
    const expiresAtMs = this.host.latestMs() + timeoutMs;
    const outcome = await this.host.driver.reads.query(query, consistency, expiresAtMs, nowMs, bounds);
    if (outcome.done) this.host.metrics.observe("read_seconds", (this.host.nowMs() - nowMs) / 1000);
    this.count(outcome);
    this.host.limitCaches();
    return outcome;
  }

  /** This node's part of a read without the leader (`QuorumRead`). */
  async queryAsVoter(query: Uint8Array, timeoutMs: number): Promise<CallOutcome> {
    const { driver, membership, metrics } = this.host;
    const {
      id,
      log,
      configuration: { voters },
    } = driver.raft;
    const refused = this.nonMemberRefusal() ?? (this.isSettled ? null : notLeader);
    if (refused !== null) return refused;
    const [lastIndex, nowMs] = [log.appliedIndex, this.host.nowMs()];
    const outcome = await driver.reads.query(query, "stale", this.host.latestMs() + timeoutMs, nowMs);
    this.host.limitCaches();
    if (!outcome.done) return outcome;
    const result = encodeVoterAnswer({
      groupId: membership.identity.groupId,
      lastIndex,
      voters,
      result: outcome.result,
    });
    if (result.length >= largeAnswerBytes || outcome.index !== lastIndex) return notLeader;
    // The group counts the read once.
    if (id === voters[0]) metrics.observe("read_seconds", (this.host.nowMs() - nowMs) / 1000);
    return { ...outcome, result };
  }

  /** Whether this node has applied its whole log, and no timer waits for a leader. An empty log may be a lost one. */
  private get isSettled(): boolean {
    const { driver, membership } = this.host;
    const { log, configuration, quiescent, clusterTime } = driver.raft;
    if (!driver.isActive || isJoint(configuration) || log.lastIndex <= membership.startIndex) return false;
    return log.appliedIndex === log.lastIndex && !(quiescent && clusterTime.timerAtMs <= this.host.latestMs());
  }

  /** Waits until this node's state is recent enough. Returns a refusal if it is not in time. */
  async catchUpWith({ consistency, bounds, timeoutMs }: Freshness): Promise<Refused | null> {
    const { host } = this;
    const outcome = await host.driver.reads.query(null, consistency, host.latestMs() + timeoutMs, host.nowMs(), bounds);
    return outcome.done ? null : outcome;
  }

  /** Returns why this node cannot serve a subscriber, or null if it can. */
  mayServe(): Refused | null {
    return this.nonMemberRefusal() ?? this.host.driver.mayServe();
  }

  /** Counts the requests that get no answer for lack of time or space. */
  private count(outcome: CallOutcome): void {
    if (outcome.done || (outcome.code !== "overloaded" && outcome.code !== "store_full")) return;
    this.host.metrics.count("requests_refused_total", { reason: outcome.code });
  }
}

/** The most callers whose requests are counted. */
const maxBuckets = 10_000;

/** Limits how many requests a second each caller may send to this node. */
export class RequestRates {
  /** `tokens` is how many requests may come at once. */
  private readonly buckets = new BoundedMap<string, { readonly tokens: number; readonly atMs: number }>(maxBuckets);

  /**
   * Counts a request. Returns false if its caller has sent too many within a second.
   *
   * @param rate the value of `internalHeader.rate`
   */
  take(rate: string, nowMs: number): boolean {
    if (rate === "") return true;
    const perSecond = Number.parseInt(rate, 10);
    const before = this.buckets.get(rate) ?? { tokens: perSecond, atMs: nowMs };
    const tokens = Math.min(perSecond, before.tokens + ((nowMs - before.atMs) / 1000) * perSecond);
    if (tokens < 1) return false;
    this.buckets.set(rate, { tokens: tokens - 1, atMs: nowMs });
    return true;
  }

  /** Counts one request less, because this node did not serve it. */
  giveBack(rate: string): void {
    const bucket = this.buckets.get(rate);
    if (bucket !== undefined) this.buckets.set(rate, { ...bucket, tokens: bucket.tokens + 1 });
  }
}
