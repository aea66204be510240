/** Sends calls that this isolate makes to a leader at the same time in one request. */

import { PartsReader } from "../../bytes/parts.ts";
import { maxBatchBytes } from "../../protocol/batch.ts";
import {
  type BundledAnswer,
  type BundledCall,
  decodeBundledAnswer,
  encodeBundle,
  maxBundledCalls,
} from "../../protocol/bundle.ts";
import {
  internalHeader,
  internalOrigin,
  internalPath,
  type MemberSpecification,
  objectName,
} from "../../protocol/calls.ts";
import { ShortBodyReaders } from "../../protocol/short-body.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import { chunkReader } from "../streams/chunk-reader.ts";
import {
  type CallResult,
  callHeaders,
  callNode,
  isBadRequest,
  type NodeCall,
  patienceMs,
  readAnswer,
  readError,
  stubOf,
} from "./node-call.ts";
import { maxMessageBytes } from "../streams/node-stream.ts";

/** How long a call waits for others at most. */
const mostWaitMs = 5;
/** A request that is not answered after this time holds no further calls up: its client may have left. */
const maxBusyMs = 100;
/** Larger calls go alone: the cost of a request hardly counts for them. */
const maxBundledBytes = 64 * 1024;
/**
 * The platform ends all work of a request 30 seconds after its client has left or has its response (Workers docs, "Context",
 * 2026-12). A call that may take longer goes alone, because the request that sends the others' calls may be over by then.
 */
const maxBundledMs = 25_000;
/** How long an object that runs an earlier release gets no bundles. */
const unsupportedMs = 60_000;
/** Limits the memory of an isolate that serves many groups. */
const maxLanes = 10_000;

export interface WaitingCall {
  readonly call: NodeCall;
  readonly deadlineMs: number;
  readonly settle: (attempt: CallResult) => void;
}

/** The calls of one kind to one object. */
interface Lane {
  readonly name: string;
  /** The last request that left, until it is answered. */
  latest: { readonly leftAtMs: number } | null;
  waiting: WaitingCall[];
  /** The caller that will send the waiting calls, and what lets it do so. */
  carrier: { readonly sinceMs: number; readonly leave: () => void } | null;
}

/**
 * Each request costs the leader's object about as much as a write does, and an object takes only about 1,000 requests a
 * second. So a single call leaves at once. While it is under way, further calls gather, and then leave together.
 *
 * The platform ends what a request has begun when its client leaves, so the caller that sends the others' calls is kept
 * alive, and each caller has a timer of its own. A lost bundle is for each caller what a lost call is: unreachable.
 */
export class CallBundler {
  private readonly lanes = new BoundedMap<string, Lane>(maxLanes);
  /** Until when an object gets no bundles. */
  private readonly unsupported = new BoundedMap<string, number>(maxLanes);
  private readonly readers = new ShortBodyReaders();

  async call(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    const object = objectName(call.group, member.id);
    if (call.keepAlive === undefined || !isBundled(call) || Date.now() < (this.unsupported.get(object) ?? 0)) {
      return callNode(member, call, this.readers);
    }
    const name = `${call.path} ${object}`;
    const lane = this.lanes.ensure(name, () => ({ name, latest: null, waiting: [], carrier: null }));
    const nowMs = Date.now();
    const isBusy = lane.latest !== null && nowMs - lane.latest.leftAtMs < maxBusyMs;
    if (!isBusy && lane.waiting.length === 0) {
      return await this.leave(lane, () => callNode(member, call, this.readers));
    }
    const answer = join(lane, call, nowMs);
    // A carrier that has not left by now was ended.
    const hasCarrier = lane.carrier !== null && nowMs - lane.carrier.sinceMs < maxBusyMs;
    if (!hasCarrier) call.keepAlive(this.carry(lane, member, call));
    const result = await answer;
    if (!isBadRequest(result)) return result;
    return await callNode(member, { ...call, timeoutMs: nowMs + call.timeoutMs - Date.now() }, this.readers);
  }

  /** Makes a request of this lane. Its answer lets the waiting calls leave. */
  private async leave<Result>(lane: Lane, request: () => Promise<Result>): Promise<Result> {
    const own = { leftAtMs: Date.now() };
    lane.latest = own;
    try {
      return await request();
    } finally {
      if (lane.latest === own) lane.latest = null;
      if (lane.carrier !== null) lane.carrier.leave();
      else if (lane.latest === null && this.lanes.get(lane.name) === lane) this.lanes.delete(lane.name);
    }
  }

  /** Waits for the answer to the request before, and then sends all calls that wait. */
  private async carry(lane: Lane, member: MemberSpecification, call: NodeCall): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const own = { sinceMs: Date.now(), leave: resolve };
    lane.carrier = own;
    setTimeout(resolve, mostWaitMs);
    await promise;
    // The clients that were answered just now send their next requests: they leave with this bundle.
    await new Promise((turn) => setTimeout(turn, 0));
    if (lane.carrier === own) lane.carrier = null;
    const nowMs = Date.now();
    const calls = lane.waiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    lane.waiting = [];
    await Promise.all(bundlesOf(calls).map((bundle) => this.leave(lane, () => this.send(member, call, bundle))));
  }

  private async send(member: MemberSpecification, call: NodeCall, calls: readonly WaitingCall[]): Promise<void> {
    const rest = await sendBundle(member, call, calls);
    if (isBadRequest(rest)) this.unsupported.set(objectName(call.group, member.id), Date.now() + unsupportedMs);
    for (const { settle } of calls) settle(rest);
  }
}

function isBundled({ path, consistency, body, timeoutMs }: NodeCall): boolean {
  const isKnown = path === internalPath.propose || (path === internalPath.query && consistency === "linearizable");
  return isKnown && body !== null && body.length <= maxBundledBytes && timeoutMs <= maxBundledMs;
}

/** Divides calls so that the leader accepts each bundle: it would refuse some of the writes in a larger one. */
function bundlesOf(calls: readonly WaitingCall[]): readonly (readonly WaitingCall[])[] {
  const bundles: WaitingCall[][] = [];
  let bytes = 0;
  for (const waiting of calls) {
    const length = waiting.call.body?.length ?? 0;
    const last = bundles.at(-1);
    if (last === undefined || last.length >= maxBundledCalls || bytes + length > maxBatchBytes) {
      bundles.push([waiting]);
      bytes = length;
    } else {
      last.push(waiting);
      bytes += length;
    }
  }
  return bundles;
}

async function join(lane: Lane, call: NodeCall, nowMs: number): Promise<CallResult> {
  const { promise, resolve } = Promise.withResolvers<CallResult>();
  const timer = setTimeout(() => resolve({ kind: "unreachable", reason: "timeout" }), call.timeoutMs);
  lane.waiting.push({ call, deadlineMs: nowMs + call.timeoutMs, settle: resolve });
  const attempt = await promise;
  clearTimeout(timer);
  return attempt;
}

/** Settles each call with its answer. Returns the outcome of those without one. */
async function sendBundle(
  member: MemberSpecification,
  { env, group, path }: NodeCall,
  calls: readonly WaitingCall[],
): Promise<CallResult> {
  const nowMs = Date.now();
  const timeoutMs = Math.max(...calls.map(({ deadlineMs }) => deadlineMs - nowMs));
  const request: NodeCall = { env, group, path, body: null, consistency: "linearizable", timeoutMs };
  try {
    const response = await stubOf(member, request).fetch(internalOrigin + internalPath.bundle, {
      method: "POST",
      headers: callHeaders(member, request),
      body: encodeBundle(calls.map((call) => toBundled(call, nowMs))),
      signal: AbortSignal.timeout(timeoutMs),
    });
    const { status, headers, body } = response;
    if (status !== 200 || headers.get(internalHeader.node) === null || body === null) {
      const refused = readAnswer(status, headers, new Uint8Array(await response.arrayBuffer()));
      return refused.kind === "answer" ? cutOff : refused;
    }
    const reader = chunkReader(body as ReadableStream<Uint8Array>);
    const parts = new PartsReader(maxMessageBytes);
    for (let chunk = await reader.read(); chunk !== undefined; chunk = await reader.read()) {
      for (const part of parts.take(chunk)) {
        const answer = decodeBundledAnswer(part);
        calls[answer.place]?.settle(toAttempt(answer, member.id));
      }
    }
    return cutOff;
  } catch (error) {
    return readError(error);
  }
}

const cutOff: CallResult = { kind: "unreachable", reason: "unreachable" };

function toBundled({ call, deadlineMs }: WaitingCall, nowMs: number): BundledCall {
  return {
    kind: call.path === internalPath.query ? "query" : "propose",
    body: call.body ?? new Uint8Array(0),
    timeoutMs: patienceMs(deadlineMs - nowMs),
    attempt: call.which ?? null,
    minIndex: call.bounds?.minIndex ?? 0,
    rate: call.rate ?? "",
  };
}

function toAttempt({ term, index, generation, leader, outcome }: BundledAnswer, node: string): CallResult {
  const position = { node, term: String(term), index: String(index), generation, leader };
  if (outcome.done) return { kind: "answer", body: outcome.result, position };
  const { code, message, ambiguous } = outcome;
  return { kind: "refusal", refusal: { code, message, ambiguous, members: [] }, position };
}
