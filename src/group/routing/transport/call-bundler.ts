/**
 * Sends the concurrent calls of an isolate to one node in one request.
 *
 * An object takes only about 1,000 requests a second, so one request for each read or write would limit a group to that
 * rate. The reads to one node form a lane, and so do the writes. While a lane has a request in flight, further calls
 * gather, and then leave together as a bundle. One of their callers, the sender, makes that request for all.
 *
 * The platform lets each request of a client have six calls open. If the sender has none of them left, the other calls
 * in its bundle lose that attempt.
 */

import { PartsReader } from "../../../support/bytes/parts.ts";
import { maxBatchBytes } from "../../../node/protocol/batch.ts";
import {
  type BundledAnswer,
  type BundledCall,
  decodeBundledAnswer,
  encodeBundle,
  maxBundledCalls,
} from "../../../node/protocol/bundle.ts";
import {
  encodeWillRetry,
  internalHeader,
  internalPath,
  largeAnswerBytes,
  maxAttemptMs,
  type MemberSpecification,
} from "../../../node/protocol/calls.ts";
import { BoundedMap } from "../../../support/memory/bounded-map.ts";
import type { Share } from "../../../support/memory/memory.ts";
import { callContext } from "../../../support/platform/observed.ts";
import { splitBySize } from "../../../support/split.ts";
import { awaitUpTo, Deadline, pause, withTimeout } from "../../../support/time/time.ts";
import { chunkReader } from "./chunk-reader.ts";
import { callerOf } from "./caller.ts";
import {
  type CallResult,
  isOfSender,
  maxMessageBytes,
  type NodeCall,
  patienceMs,
  readAnswer,
  readError,
  unreachable,
  withNominee,
} from "./node-call.ts";
import { callNode, fetchNode, noMemory, shareOfAnswer, whileArriving, withShare } from "./node-fetch.ts";

/** The longest time that a call waits for others. */
const maxWaitMs = 5;
/** A request without a response after this time no longer delays other calls: its client may have disconnected. */
const maxBusyMs = 100;
/**
 * A call waits for others if its lane has had this many calls within `maxBusyMs`. At that rate, the saved requests are
 * worth the delay.
 */
const minCrowd = 8;
/** Larger calls go alone: the cost of a request hardly counts for them. */
const maxBundledBytes = 64 * 1024;
/**
 * The platform ends all work of a request 30 seconds after its client has left or has its response (Workers docs, "Context",
 * 2026-12). A call that may take longer goes alone, because the request that sends the others' calls may be over by then.
 */
const maxBundledMs = 25_000;
/** The most lanes of one group. Reads and writes have a lane each, at every node that has led. */
const maxLanes = 16;

export interface WaitingCall {
  readonly call: NodeCall;
  readonly deadline: Deadline;
  readonly settle: (attempt: CallResult) => void;
  /** Whether a large answer of its bundle has begun to arrive. */
  wasArriving: boolean;
}

/** The calls of one kind to one object. */
interface Lane {
  /** The last request that was sent, until its response arrives. */
  latest: { readonly sentAtMs: number } | null;
  /** When the last `minCrowd` calls began, the oldest first. */
  readonly arrivalsMs: number[];
  waiting: WaitingCall[];
  /** The caller that will send the waiting calls, and the function that wakes it. */
  sender: { readonly sinceMs: number; readonly wake: () => void } | null;
}

/**
 * The lanes of one group. Each request costs the leader's object about as much as a write does. A single call is sent
 * at once, and calls that arrive while it is in flight are sent together. If no others are likely to come, such a call
 * does not wait. It still goes as a bundle, because the response to a bundle begins before the commit, which frees one
 * of the sender's six calls.
 *
 * The platform cancels the work of a request when its client disconnects. So the sender is kept alive, and each caller
 * has its own timer. If a bundle is lost, each caller gets `unreachable`, as for a lost call.
 *
 * A Durable Object's calls go alone. If another request sent them, they would bypass the object's output gate, and
 * their answers its input gate. So a caller must have proved to be a Worker. The exception is a node that calls another
 * group, because it has a bundler to itself. It has only a few calls to spare, so it sends one request of a lane at a
 * time.
 */
export class CallBundler {
  private readonly lanes = new BoundedMap<string, Lane>(maxLanes);

  async call(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    if (!isBundled(call)) return callNode(member, call);
    const nowMs = Date.now();
    const lane = this.lanes.ensure(`${call.path} ${member.id} ${call.machine}`, () => ({
      latest: null,
      // The calls that have waited for the search for this node follow together. So a new lane starts as a busy one.
      arrivalsMs: Array<number>(minCrowd).fill(nowMs),
      waiting: [],
      sender: null,
    }));
    lane.arrivalsMs.shift();
    lane.arrivalsMs.push(nowMs);
    const busyMs = callerOf(call).isNode ? maxAttemptMs : maxBusyMs;
    const isBusy = lane.latest !== null && nowMs - lane.latest.sentAtMs < busyMs;
    // The response to a bundle begins before the commit, which frees the slot of a node.
    if (!isBusy && lane.waiting.length === 0 && !callerOf(call).isNode) {
      return await this.occupy(lane, () => callNode(member, call));
    }
    const deadline = new Deadline(call.timeoutMs);
    const { answer, settle } = awaitAnswer(call);
    const waiting: WaitingCall = { call, deadline, settle, wasArriving: false };
    lane.waiting.push(waiting);
    // If the sender has not sent by now, the platform has ended its request.
    const hasSender = lane.sender !== null && nowMs - lane.sender.sinceMs < busyMs;
    if (!hasSender) call.keepAlive?.(this.sendWaiting(lane, member, call));
    const result = await answer;
    return waiting.wasArriving ? whileArriving(result) : result;
  }

  /** Makes a request of this lane. Its response wakes the sender of the waiting calls. */
  private async occupy<Result>(lane: Lane, request: () => Promise<Result>): Promise<Result> {
    const own = { sentAtMs: Date.now() };
    lane.latest = own;
    try {
      return await request();
    } finally {
      if (lane.latest === own) lane.latest = null;
      lane.sender?.wake();
    }
  }

  /** Gives further calls time to join, at most until the response to the previous request, and then sends all waiting calls. */
  private async sendWaiting(lane: Lane, member: MemberSpecification, call: NodeCall): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const own = { sinceMs: Date.now(), wake: resolve };
    lane.sender = own;
    if (callerOf(call).isNode) {
      if (lane.latest !== null) await awaitUpTo(promise, maxAttemptMs);
    } else if (expectsMoreCalls(lane, own.sinceMs)) {
      await awaitUpTo(promise, maxWaitMs);
      // The clients that have just received a response send their next requests, which should join this bundle. They
      // arrive in one event-loop iteration, and read their bodies in the next.
      await pause(0);
      await pause(0);
    }
    if (lane.sender === own) lane.sender = null;
    const calls = lane.waiting.filter(({ deadline }) => deadline.remainingMs > 0);
    lane.waiting = [];
    // The leader would refuse some of the writes in a larger bundle.
    const bundles = splitBySize(calls, maxBatchBytes, (one) => one.call.body?.length ?? 0, maxBundledCalls);
    await Promise.all(bundles.map((bundle) => this.occupy(lane, () => this.send(member, call, bundle))));
  }

  private async send(member: MemberSpecification, call: NodeCall, calls: readonly WaitingCall[]): Promise<void> {
    const timeoutMs = Math.max(...calls.map(({ deadline }) => deadline.remainingMs));
    const unanswered = await withTimeout(timeoutMs, (signal) =>
      sendBundle(member, { ...call, timeoutMs }, calls, signal),
    );
    const forOthers = isOfSender(unanswered) ? { ...unreachable, isOfSender: true } : unanswered;
    for (const one of calls) one.settle(one.call === call ? unanswered : forOthers);
  }
}

/**
 * Whether a burst of calls has just begun, or the lane has a high rate. Otherwise a call would usually wait in vain.
 * If the leader hangs, each request of a burst holds one of its sender's six calls, so a burst is always gathered.
 */
function expectsMoreCalls({ latest, arrivalsMs }: Lane, nowMs: number): boolean {
  if (latest !== null && nowMs - latest.sentAtMs <= maxWaitMs) return true;
  return nowMs - (arrivalsMs[0] ?? nowMs) < maxBusyMs;
}

function awaitAnswer({ timeoutMs }: NodeCall): Pick<WaitingCall, "settle"> & { answer: Promise<CallResult> } {
  // The bundle keeps `settle` until its last call has ended, and a resolver would keep the result.
  let waiting: ((result: CallResult) => void) | null = null;
  const settle = (result: CallResult): void => {
    waiting?.(result);
    waiting = null;
  };
  const timer = setTimeout(() => settle({ kind: "unreachable", reason: "timeout" }), timeoutMs);
  const answer = new Promise<CallResult>((resolve) => void (waiting = resolve));
  return { answer: answer.finally(() => clearTimeout(timer)), settle };
}

export function isBundled(call: Omit<NodeCall, "rate">): boolean {
  const { path, consistency, body, timeoutMs } = call;
  if (call.sinceIndex !== undefined || call.keepAlive === undefined) return false;
  // A node that awaits a restore must tell its reads from its writes.
  if (call.machine === "restore") return false;
  const { isWorker, isNode } = callerOf(call);
  if (!isNode && !(isWorker && callContext.resumesInOwnRequest)) return false;
  const isKnown = path === internalPath.propose || (path === internalPath.query && consistency === "linearizable");
  const maxBytes = isNode ? maxBatchBytes : maxBundledBytes;
  return isKnown && body !== null && body.length <= maxBytes && timeoutMs <= maxBundledMs;
}

/** Settles each call with its answer. Returns the outcome of those without one. */
async function sendBundle(
  member: MemberSpecification,
  {
    env,
    group,
    path,
    timeoutMs,
    from = null,
    isUnheard = false,
    isLossy = false,
    isShedding = false,
    keepAlive,
    machine,
  }: NodeCall,
  calls: readonly WaitingCall[],
  signal: AbortSignal,
): Promise<CallResult> {
  const caller = { from, isUnheard, isLossy, isShedding, keepAlive, machine };
  const request: NodeCall = { env, group, path, body: null, consistency: "linearizable", timeoutMs, ...caller };
  const deadline = new Deadline(timeoutMs);
  /** That of the answer which is arriving. */
  let share: Share | null = null;
  try {
    const bundle = encodeBundle(calls.map(toBundled));
    const retries = { [internalHeader.willRetry]: encodeWillRetry(calls.map(({ call }) => call.which)) };
    const response = await fetchNode(member, request, {
      path: internalPath.bundle,
      headers: retries,
      body: bundle,
      signal,
    });
    const { status, headers, body } = response;
    if (status !== 200 || headers.get(internalHeader.node) === null || body === null) {
      const refused = readAnswer(status, headers, new Uint8Array(await response.arrayBuffer()));
      return refused.kind === "answer" ? unreachable : refused;
    }
    const reader = chunkReader(body as ReadableStream<Uint8Array>);
    const restored = headers.get(internalHeader.restored) ?? undefined;
    const parts = new PartsReader(maxMessageBytes);
    for (let chunk = await reader.read(); chunk !== undefined; chunk = await reader.read()) {
      for (const part of parts.take(chunk)) {
        const answer = decodeBundledAnswer(part);
        const own = toResult(answer, member.id, restored);
        const result = answer.callIndex === 0 ? withNominee(own, headers) : own;
        calls[answer.callIndex]?.settle(share === null ? result : withShare(result, share));
        share = null;
      }
      if (share !== null || parts.openBytes < largeAnswerBytes) continue;
      for (const one of calls) one.wasArriving = true;
      share = await shareOfAnswer(parts.openBytes, path, deadline);
      if (share !== null) continue;
      await reader.cancel();
      return noMemory(headers);
    }
    return unreachable;
  } catch (error) {
    return readError(error);
  } finally {
    share?.release();
  }
}

function toBundled({ call, deadline }: WaitingCall): BundledCall {
  return {
    kind: call.path === internalPath.query ? "query" : "propose",
    body: call.body ?? new Uint8Array(0),
    timeoutMs: patienceMs(deadline.remainingMs),
    attempt: call.which ?? null,
    minIndex: call.bounds?.minIndex ?? 0,
    rate: call.rate ?? "",
  };
}

function toResult(
  { term, index, generation, leader, outcome }: BundledAnswer,
  node: string,
  restored?: string,
): CallResult {
  const position = { node, term: String(term), index: String(index), generation, leader, restored };
  if (outcome.done) return { kind: "answer", body: outcome.result, position };
  const { code, message, ambiguous } = outcome;
  return { kind: "refusal", refusal: { code, message, ambiguous, members: [] }, position };
}
