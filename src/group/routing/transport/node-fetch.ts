/**
 * Sends one call to a node's object, and reads the answer within the budget of memory.
 *
 * Many large answers at once could exceed the isolate's 128 MB. So a node announces the size of an answer in a header,
 * and the Worker reads a large body only after it has reserved a share of its memory for it.
 */

import { hintById, inJurisdiction } from "../../../support/settings/env.ts";
import { linesHeader, noResultsHeader } from "../../../node/protocol/batch.ts";
import {
  encodeAttempt,
  encodeWillRetry,
  internalHeader,
  internalOrigin,
  internalPath,
  largeAnswerBytes,
  type MemberSpecification,
  objectName,
} from "../../../node/protocol/calls.ts";
import { encodeLocation } from "../../../support/platform/distances.ts";
import { answerCopies, isolate, type Share } from "../../../support/memory/memory.ts";
import { Deadline, withTimeout } from "../../../support/time/time.ts";
import {
  type CallResult,
  type NodeCall,
  patienceMs,
  readAnswer,
  readError,
  readPosition,
  retriedPaths,
} from "./node-call.ts";

export function callNode(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
  const exchange = async (signal: AbortSignal): Promise<CallResult> => {
    const deadline = new Deadline(call.timeoutMs);
    let share: Share | null | undefined;
    try {
      const response = await fetchNode(member, call, { body: call.body, signal });
      const bytes = Number(response.headers.get(internalHeader.answerBytes));
      if (bytes >= largeAnswerBytes) share = await shareOfAnswer(bytes, call.path, deadline);
      if (share === null) {
        await response.body?.cancel();
        return noMemory(response.headers);
      }
      const result = readAnswer(response.status, response.headers, new Uint8Array(await response.arrayBuffer()));
      return share === undefined ? result : withShare(result, share);
    } catch (error) {
      share?.release();
      return share === undefined ? readError(error) : whileArriving(readError(error));
    }
  };
  return withTimeout(call.timeoutMs, exchange, call.controller);
}

/** Marks a timeout during a large answer. */
export function whileArriving(result: CallResult): CallResult {
  return result.kind === "unreachable" && result.reason === "timeout" ? { ...result, wasArriving: true } : result;
}

export interface NodeRequest extends Pick<RequestInit, "method" | "body"> {
  /** Ends the request at its timeout. */
  readonly signal: AbortSignal;
  /** Added to the headers of the call. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Defaults to the path of the call. */
  readonly path?: string;
}

/**
 * Sends a request to a node's object, by default a POST. Each request needs a new stub, because
 * a stub that has failed once may keep failing. Without the platform's retries an error comes at once, and the caller can ask
 * another node.
 */
export function fetchNode(member: MemberSpecification, call: NodeCall, request: NodeRequest): Promise<Response> {
  const options: DurableObjectNamespaceGetDurableObjectOptions = retriedPaths.has(call.path)
    ? {}
    : { retry: { maxRetries: 0 } };
  const hint = member.locationHint ?? hintById(call.env, member.id);
  // wrangler.toml may name regions that these types do not know.
  if (hint !== undefined) options.locationHint = hint as DurableObjectLocationHint;
  const stub = inJurisdiction(call.env).RAFT_NODE.getByName(objectName(call.group, member.id), options);
  const ownPath = call.sinceIndex === undefined ? call.path : internalPath.proposeAgain;
  const { path = ownPath, method = "POST", headers, body = null, signal } = request;
  const { maxStalenessMs, minIndex } = call.bounds ?? {};
  const all: Record<string, string> = {};
  all[internalHeader.group] = call.group;
  all[internalHeader.node] = member.id;
  all[internalHeader.timeoutMs] = String(patienceMs(call.timeoutMs));
  all[internalHeader.clock] = String(Date.now());
  if (call.machine !== undefined) all[internalHeader.machine] = call.machine;
  if (call.consistency === "stale") all[internalHeader.consistency] = call.consistency;
  if (call.which !== undefined) {
    all[internalHeader.attempt] = encodeAttempt(call.which);
    all[internalHeader.willRetry] = encodeWillRetry([call.which]);
  }
  if (call.sinceIndex !== undefined) all[internalHeader.sinceIndex] = String(call.sinceIndex);
  if (call.areLines === true) all[linesHeader] = "1";
  if (call.omitsResults === true) all[noResultsHeader] = "1";
  if (call.from) all[internalHeader.from] = encodeLocation(call.from);
  if (call.minEpoch !== undefined) all[internalHeader.minEpoch] = String(call.minEpoch);
  if (call.rate !== undefined) all[internalHeader.rate] = call.rate;
  if (call.suspect !== undefined) all[internalHeader.suspect] = call.suspect;
  if (call.doubted !== undefined) all[internalHeader.doubted] = call.doubted;
  if (call.isUnheard === true) all[internalHeader.unheard] = "1";
  if (call.mayGiveWay === true) all[internalHeader.inquiry] = "1";
  if (call.ifExists === true) all[internalHeader.ifExists] = "1";
  if (call.isLossy === true) all[internalHeader.lossy] = "1";
  if (call.isShedding === true) all[internalHeader.shedding] = "1";
  if (call.keepAlive !== undefined) all[internalHeader.probes] = "1";
  if (call.endorsed !== undefined) all[internalHeader.endorsed] = call.endorsed;
  if (call.tolerated !== undefined) all[internalHeader.tolerated] = call.tolerated;
  if (maxStalenessMs !== undefined) all[internalHeader.maxStalenessMs] = String(maxStalenessMs);
  if (minIndex !== undefined) all[internalHeader.minIndex] = String(minIndex);
  return stub.fetch(internalOrigin + path, { method, headers: Object.assign(all, headers), body, signal });
}

/** The part of its time that a call may wait for the memory of its answer. It needs the rest to receive it. */
const memoryWaitPart = 0.8;

/**
 * Waits until the isolate has memory for an answer, which stays at its node meanwhile. Returns null if a read has
 * waited in vain. A write has taken effect, so it gets its result all the same.
 */
export async function shareOfAnswer(bytes: number, path: NodeCall["path"], deadline: Deadline): Promise<Share | null> {
  const share = isolate.memory().share("responses");
  const isTaken = await share.take(answerCopies * bytes, memoryWaitPart * deadline.remainingMs);
  if (!isTaken && path === internalPath.query) return null;
  share.hold(answerCopies * bytes);
  return share;
}

export function noMemory(headers: Headers): CallResult {
  const message = "other large responses are using the memory of this Worker";
  const refusal = { code: "no_memory", message, ambiguous: false } as const;
  return { kind: "refusal", refusal, position: readPosition(headers) };
}

export function withShare(result: CallResult, share: Share): CallResult {
  if (result.kind === "answer") return { ...result, share };
  share.release();
  return result;
}
