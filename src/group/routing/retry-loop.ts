/**
 * Makes the attempts of one request, as the retry policy decides.
 *
 * A `Route` chooses the node of each attempt: `LeaderSearch` if only the leader can serve it, and otherwise
 * `NodeRounds`. The loop owns the deadline and the pauses, and builds the error, which says whether a write may still
 * take effect. docs/internals/retries.md gives an overview.
 */

import { systemGroup } from "../../support/settings/env.ts";
import {
  type Attempt,
  type Consistency,
  internalPath,
  keylessMarker,
  type MemberSpecification,
  type ReadBounds,
} from "../../node/protocol/calls.ts";
import type { RequestLine } from "../../node/protocol/monitor.ts";
import { routesWith } from "../../support/settings/timing.ts";
import { Backoff, Deadline, pause } from "../../support/time/time.ts";
import { ApiError, type ErrorCode, type ErrorDetails, rateExceeded } from "../base/errors.ts";
import type { Target } from "../base/target.ts";
import { failingEntryError } from "./failing-entry.ts";
import type { GroupView } from "./group-view.ts";
import { LeaderMonitor } from "./health/leader-monitor.ts";
import { holdsForMajority } from "./health/member-walk.ts";
import { maxSilenceMs } from "./health/node-health.ts";
import { nodeCall, type NodeClient } from "./node-client.ts";
import { failureMessages, type FinalError, overloadMessage } from "./refusals.ts";
import { RequestTrace } from "./request-log.ts";
import {
  attemptMsOf,
  backoffLimitMs,
  type CallKind,
  type RetryDecision,
  firstBackoffMs,
  firstState,
  kindOf,
  maxDiscoveryMs,
  maxLateBackoffMs,
  overloadBackoffMs,
  promisesRetry,
  type RetryState,
} from "./retry-policy.ts";
import { callerOf } from "./transport/caller.ts";
import type { NodeCall, Unserved } from "./transport/node-call.ts";
import { type ErrorMessage, spell } from "../base/advice.ts";

export interface LeaderCall extends Pick<NodeCall, "path" | "body" | "areLines" | "omitsResults" | "bounds"> {
  /** Whether the call may be sent again after an attempt whose outcome is unknown. */
  readonly repeatable: boolean;
  /** Numbers the attempts, if earlier calls belong to the same request. */
  readonly attempts?: Attempts;
  /**
   * How many earlier calls of the same request had commands that timed out at the leader. Each such call doubles the
   * time of an attempt.
   */
  readonly timeouts?: number;
  /** Given if the call is only a step of a request. The loop then adds to this trace, and leaves the log to its owner. */
  readonly trace?: RequestTrace;
}

/**
 * The reasons for which a request pauses. `backoff`: an attempt has failed. `search`: another request is looking for
 * the leader. `response`: the leader has not responded lately, and already has the few calls that such a leader gets
 * (`FirstCalls`). `window`: too many calls are queued at the node (`CallWindow`).
 */
export type Pause = "backoff" | "search" | "response" | "window";
/** A number is the pause in milliseconds of a request that waits in a `LeaderQueue`. */
export type RouteStep = MemberSpecification | Pause | number;
export type Served = { readonly kind: "answer" | "open" };

/** Chooses the nodes of a request. */
export interface Route<Result extends Served> {
  /** Returns no promise if the step is known, so that the usual call leaves at once. */
  next(): RouteStep | Promise<RouteStep>;
  send(node: MemberSpecification): Promise<Result | Unserved>;
  failed(node: MemberSpecification, result: Unserved): RetryDecision;
}

/**
 * Many requests can wait for the search of another one, which the platform may have ended. Each waits this much longer
 * than the one before it, so that only one at a time checks whether that search still runs.
 */
const crowdSlotMs = 20;

const callNames: Readonly<Partial<Record<LeaderCall["path"], RequestLine["call"]>>> = {
  [internalPath.query]: "read",
  [internalPath.propose]: "write",
  [internalPath.subscribe]: "watch",
  [internalPath.stream]: "stream",
};

export class RetryLoop {
  readonly nodes: NodeClient;
  readonly target: Target;
  readonly call: LeaderCall;
  readonly kind: CallKind;
  readonly monitor: LeaderMonitor;
  state: RetryState;
  private readonly deadline: Deadline;
  private readonly trace: RequestTrace;
  private backoff: Backoff | undefined;
  private overloadBackoff: Backoff | undefined;
  private attempts: Attempts | undefined;
  /**
   * When a write without an idempotency key is repeated, the leader searches its log for the earlier attempt, from this
   * index on. It is the highest applied index that was known before the first attempt with an unknown outcome.
   */
  private sinceIndex = 0;
  private isStale = false;

  /** The timeout starts here, after the client has sent its body. */
  constructor(nodes: NodeClient, target: Target, call: LeaderCall) {
    const repeatsWrites = isProposal(call.path) && routesWith(target.env, "repeatWrites");
    this.nodes = nodes;
    this.target = target;
    this.call = call;
    this.kind = kindOf(call.path, call.repeatable, repeatsWrites);
    this.monitor = new LeaderMonitor(nodes, target);
    this.state = firstState(repeatsWrites ? call.body?.length : 0, call.timeouts);
    this.deadline = new Deadline(target.timeoutMs);
    this.attempts = call.attempts;
    this.trace = call.trace ?? new RequestTrace();
  }

  get view(): GroupView {
    return this.nodes.view(this.target);
  }

  get remainingMs(): number {
    return this.deadline.remainingMs;
  }

  get passedMs(): number {
    return this.target.timeoutMs - this.remainingMs;
  }

  get attemptMs(): number {
    return attemptMsOf(this.kind, this.state, this.remainingMs, this.target.maxPatienceMs);
  }

  /** Returns the first result. Throws an `ApiError` if no node serves the request in time. */
  async run<Result extends Served>(route: Route<Result>): Promise<Result> {
    const { trace } = this;
    try {
      for (;;) {
        trace.enter("search");
        const next = route.next();
        const step = typeof next === "object" && "then" in next ? await next : next;
        if (typeof step !== "object") {
          if (step !== "search") trace.enter("pause");
          await (typeof step === "number" ? pause(step) : this.wait(step));
          continue;
        }
        trace.enter("node");
        const result = await route.send(step);
        if (result.kind === "answer" || result.kind === "open") {
          trace.attempted(step);
          this.end();
          return result;
        }
        trace.attempted(step, result as Unserved);
        this.follow(route.failed(step, result as Unserved));
        trace.reason = this.state.reason ?? trace.reason;
        // After a write that may take effect, the request must not be refused for its rate.
        const { rate, writes } = this.target;
        if (rate !== undefined && !this.state.ambiguous && writes?.mayHaveEffect !== true) rate.giveBack();
      }
    } catch (error) {
      this.end(error);
      throw error;
    }
  }

  /** Reports the request if it has failed or was slow. */
  end(error?: unknown): void {
    const { path, trace } = this.call;
    if (trace === undefined) this.nodes.log.ended(this.target, callNames[path] ?? "admin", this.trace, error);
    // A stale read succeeds without a majority.
    if (error === undefined && this.isStale) return;
    this.nodes.failures.ended(this.target, error, () => this.hasMajority());
  }

  /** Whether the voters that have not been silent during this request are a majority. */
  private hasMajority(): boolean {
    const silent = this.nodes.silentMembers(this.target, this.trace.startMs);
    return holdsForMajority(this.nodes.members(this.target), (member) => !silent.includes(member));
  }

  /** Throws unless the request goes on. */
  follow({ state, next }: RetryDecision): void {
    this.state = state;
    if (next !== "retry") throw next === "giveUp" ? this.exhausted() : this.finalError(next);
  }

  /** The call of the next attempt. Throws after the deadline. */
  nextCall(consistency: Consistency): NodeCall {
    const { target, kind, state, attemptMs } = this;
    const { path, body, areLines = false, omitsResults = false, bounds = {} } = this.call;
    if (attemptMs <= 0) throw this.exhausted();
    this.isStale = consistency === "stale" && !isProposal(path);
    const minEpoch = target.access?.epochs?.get(target.group);
    const details = { areLines, omitsResults, bounds, from: this.nodes.locationFor(target), minEpoch };
    const call = Object.assign(nodeCall(target, path, body, attemptMs, consistency), details);
    // An attempt needs no number if late ones are harmless, or if it is the only one and continues no earlier step.
    const isOnly = kind === "unrepeatable" && target.writes?.generations.has(target.group) !== true;
    if (isOnly || !isProposal(path)) return call;
    const { term = 0, index = 0 } = this.view.position ?? {};
    // The node that refused last may have returned a later index than a node that served another request since.
    const seenIndex = Math.max(Number(index), Number(state.position?.index ?? 0));
    if (!state.ambiguous) this.sinceIndex = seenIndex;
    const isKeyless = kind === "keylessWrite";
    this.attempts ??= new Attempts();
    const which = this.attempts.next(Number(term), seenIndex, isKeyless, promisesRetry(kind, attemptMs));
    return Object.assign(call, { which, sinceIndex: isKeyless && state.ambiguous ? this.sinceIndex : undefined });
  }

  /** Throws if no time would be left for the next attempt. */
  private async wait(reason: Pause): Promise<void> {
    if (reason === "response") return await this.view.searches.wait(this.target, maxSilenceMs);
    if (reason === "window") {
      this.explain({ failure: "overloaded", reason: overloadMessage });
      await pause(Math.max(0, Math.min(this.nodes.retrySlots.nextMs(), this.remainingMs)));
    }
    this.backoff ??= new Backoff(firstBackoffMs, backoffLimitMs(0));
    const waitMs =
      reason === "backoff" && this.state.failure === "overloaded"
        ? (this.overloadBackoff ??= new Backoff(overloadBackoffMs, maxLateBackoffMs)).nextMs()
        : this.backoff.nextMs(backoffLimitMs(this.passedMs));
    if (this.remainingMs <= waitMs || this.state.platform?.isLasting === true) throw this.exhausted();
    await (reason === "search" ? this.awaitSearch(waitMs) : pause(waitMs));
  }

  private async awaitSearch(minMs: number): Promise<void> {
    const { searches, finding: before } = this.view;
    const slotMs = Math.min(searches.size * crowdSlotMs, maxDiscoveryMs, this.remainingMs - minMs);
    await (callerOf(this.target).sharesCalls ? searches.wait(this.target, Math.max(minMs, slotMs)) : pause(minMs));
    const { finding } = this.view;
    // That discovery may have begun before this request, and the group may have been created again in between.
    if (finding !== before && finding?.failure !== "group_deleted") this.explain(finding);
  }

  /** Sets the error of a request that has made no attempt. */
  private explain(cause: Pick<RetryState, "failure" | "reason" | "platform"> | undefined): void {
    if (!this.state.hasFailed) this.state = { ...this.state, ...cause };
  }

  /** The error of a request that ends without a result. */
  exhausted(): ApiError {
    const { failure, platform, reason = failureMessages[failure] } = this.state;
    if (failure !== "group_deleted" && failure !== "overloaded") this.nodes.outdateReport(this.target);
    if (platform === undefined) this.monitor.reportLater();
    // The client may have named another group, which is healthy.
    const subject = this.target.group === systemGroup ? ` This concerns the system group, ${systemGroup}.` : "";
    if (failure === "group_deleted") return this.error(failure, reason + subject);
    if (platform === undefined) return this.error(failure, reason + this.silence() + subject);
    const message = failure === "unavailable" ? platform.sentence : `${reason} ${platform.sentence}`;
    return this.error(failure, message + subject, { facts: { platform: platform.limit } });
  }

  /**
   * An addition to the message for a group without a leader. It names the silent nodes, which distinguishes an election from a
   * lost majority.
   */
  private silence(): string {
    const silent = this.nodes.silentMembers(this.target, this.trace.startMs);
    if (this.state.failure !== "no_leader" || silent.length === 0) return "";
    const ids = silent.map(({ id }) => id).join(", ");
    return ` There is no response from ${ids}${this.hasMajority() ? "" : ", and the other voters are not a majority"}.`;
  }

  private finalError({ code, message, facts }: FinalError): ApiError {
    const { target } = this;
    const { position } = this.state;
    // An earlier attempt may have taken effect before the nodes have restarted.
    if (code === "misconfigured") return this.error(code, message, facts && { facts });
    if (facts !== undefined) return leaderError(this.call, code, message, { ambiguous: false, position, facts });
    if (code === "quota_exceeded") {
      target.rate?.giveBack();
      return target.rate ? rateExceeded(target.rate.requestsPerSecond, position) : this.exhausted();
    }
    if (code !== "future_index") return this.error(code, message);
    // No response can have contained this index. The client must not retry: it would do so for ever.
    const reached = position === undefined ? "" : `: it is at ${position.index}`;
    const cause = `This group has not reached index ${this.call.bounds?.minIndex}${reached}.`;
    return this.error(code, ({ minIndex }) => `${cause} ${minIndex} must come from an earlier response of this group.`);
  }

  error(code: ErrorCode, message: ErrorMessage, details: ErrorDetails = {}): ApiError {
    const { ambiguous, position } = this.state;
    const known = { ...details, ambiguous, position };
    return failingEntryError(this.nodes, this.target, code, known) ?? leaderError(this.call, code, message, known);
  }
}

/**
 * Numbers the attempts of one request. An attempt that the Worker has given up can still arrive, even after its retry.
 * The attempts of a write that may be repeated therefore carry a number and the leader's term, so that a node can
 * refuse an earlier one that arrives late.
 */
export class Attempts {
  /** The id of the request. Drawn for the first number, because most requests need none. */
  private request: string | undefined;
  private readonly write: string | undefined;
  private last = 0;

  /** @param write the name of the write, if a client may repeat the request; see `nameOfWrite` */
  constructor(write?: string) {
    this.write = write;
  }

  next(term: number, seenIndex: number, isKeyless: boolean, willRetry: boolean): Attempt {
    this.last += 1;
    const request = (this.request ??= crypto.randomUUID());
    const write = isKeyless ? keylessMarker + request : (this.write ?? request);
    return { term, write, request, number: this.last, seenIndex, willRetry };
  }
}

/** A call that changes nothing, so it may be repeated. */
export function readCall(path: LeaderCall["path"], body: Uint8Array | null, bounds: ReadBounds = {}): LeaderCall {
  return { path, body, repeatable: true, bounds };
}

export function isProposal(path: LeaderCall["path"]): boolean {
  return path === internalPath.propose || path === internalPath.proposeAll;
}

/** An error that says whether the request may still take effect, and how to retry it safely. */
export function leaderError(
  { path, repeatable }: Pick<LeaderCall, "path" | "repeatable">,
  code: ErrorCode,
  message: ErrorMessage,
  details: ErrorDetails & { readonly ambiguous: boolean },
): ApiError {
  const isChange = path === internalPath.members || path === internalPath.transfer;
  const advised: ErrorMessage = (advice) =>
    `${spell(message, advice)} It may still take effect. ${isChange ? advice.checkMembers : advice.retry(repeatable)}`;
  return new ApiError(code, details.ambiguous ? advised : message, details);
}
