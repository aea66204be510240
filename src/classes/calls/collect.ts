/**
 * Collects the rest of a call from the node that runs it.
 *
 * A call of a class from `replicate()` can wait for the outside, or return a long stream, while a command has to end at
 * once. The command's result is then a claim, and the caller fetches the real result or the body from the claim's node.
 * That can take any time, so it also keeps asking whether the node still has the call. If not, the call is
 * `interrupted`.
 */

import { nodesOfTarget } from "../../group/client/binding-clients.ts";
import { concatenate } from "../../support/bytes/records.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { internalOrigin, objectName } from "../../node/protocol/calls.ts";
import { type BodySource, sourceOf } from "../codec/body.ts";
import { type CallResult, decodeResult, nameOfCall } from "../codec/call-codec.ts";
import {
  type Claim,
  claimIn,
  collectHeader,
  encodingHeader,
  interrupted,
  isInterrupted,
  patienceHeader,
  segmentMethod,
} from "../codec/claim.ts";
import { patienceOf, stoppedResponding, write } from "./object-calls.ts";

/**
 * A call counts as lost after this many checks in a row have not found it. One is not enough, because the node forgets
 * a call that has ended while its last bytes can still be on their way.
 */
const maxMisses = 3;

/** Throws if the node does not have the claim, fails or hangs. */
export async function collect(target: Target, claim: Claim, headers = {}, init: RequestInit = {}): Promise<Response> {
  const response = await whileOpen(target, claim, send(target, claim, init, headers));
  if (response.status < 300 || response.headers.has(encodingHeader)) return response;
  await response.body?.cancel();
  throw interrupted();
}

/**
 * Takes the result of a call's command, and returns the final result, which it collects if the first is a claim. If the
 * node is lost, it asks the group whether the final result is in the log.
 */
export async function finalResult(target: Target, first: CallResult, signal?: AbortSignal): Promise<CallResult> {
  const claim = claimIn(first);
  if (claim === undefined || claim.head !== undefined) return first;
  const result = await collectResult(target, claim, signal)
    // A connection can break while the call goes on. A node that hangs is not asked again.
    .catch((error: unknown) =>
      error instanceof ApiError || signal?.aborted ? null : collectResult(target, claim, signal),
    )
    .catch(() => null);
  if (result !== null && !isInterrupted(result)) return result;
  signal?.throwIfAborted();
  const stored = await write(target, { method: segmentMethod, args: [], id: claim.id, keptMs: 0 }).catch(() => null);
  if (stored?.kind === "returned" && stored.value instanceof Uint8Array) return decodeResult(stored.value);
  return result ?? { kind: "threw", error: interrupted() };
}

/**
 * Returns the body of a response that the claim's node streams. Reading it fails if the node fails or hangs, or if the
 * signal aborts.
 *
 * @param keepsEncoding whether the caller wants a compressed body as it is
 */
export async function collectBody(
  target: Target,
  claim: Claim,
  signal: AbortSignal,
  keepsEncoding: boolean,
): Promise<BodySource & { readonly isEncoded: boolean }> {
  const init: RequestInit = { redirect: "manual", ...(keepsEncoding && { encodeResponseBody: "manual" }) };
  const response = await collect(target, claim, { [encodingHeader]: "1" }, init).catch(interrupt);
  const source = untilAborted(response, signal);
  const read: BodySource["read"] = () =>
    whileOpen(target, claim, source.read())
      .catch(interrupt)
      .finally(() => signal.throwIfAborted());
  const wasEncoded = response.headers.has(encodingHeader);
  const length = wasEncoded ? source.length : claim.head?.length;
  return { read, cancel: source.cancel, length, isEncoded: wasEncoded && keepsEncoding };
}

async function collectResult(target: Target, claim: Claim, signal?: AbortSignal): Promise<CallResult> {
  const response = await collect(target, claim);
  const bytes = signal === undefined ? response.arrayBuffer() : readAll(untilAborted(response, signal));
  return decodeResult(new Uint8Array(await whileOpen<ArrayBuffer | Uint8Array>(target, claim, bytes)));
}

/** Cancels the body when the signal aborts, which is how the node learns that the caller has left. */
function untilAborted({ body }: Response, signal: AbortSignal): BodySource {
  const source = sourceOf(body as ReadableStream);
  if (signal.aborted) source.cancel();
  else signal.addEventListener("abort", () => source.cancel());
  return source;
}

async function readAll({ read }: BodySource): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for (let chunk = await read(); chunk !== undefined; chunk = await read()) chunks.push(chunk);
  return concatenate(chunks);
}

/**
 * A call may take any time, and a connection can go silent while its node lives on or restarts. So the caller keeps asking whether
 * the node still has this call. It throws an `ApiError` if the node hangs.
 */
async function whileOpen<Value>(target: Target, claim: Claim, sent: Promise<Value>): Promise<Value> {
  const { promise, resolve, reject } = Promise.withResolvers<Value>();
  let misses = 0;
  let asking: AbortController | undefined;
  const check = async (): Promise<void> => {
    if (asking !== undefined) return reject(stoppedResponding(claim.node));
    asking = new AbortController();
    const response = await send(target, claim, { method: "HEAD", signal: asking.signal }).catch(() => null);
    asking = undefined;
    misses = response?.ok === true ? 0 : misses + 1;
    if (misses >= maxMisses) reject(interrupted());
  };
  const timer = setInterval(() => void check(), patienceOf(target));
  sent.then(resolve, reject);
  return await promise.finally(() => {
    clearInterval(timer);
    asking?.abort();
  });
}

async function send(target: Target, { node, id }: Claim, init: RequestInit, headers = {}): Promise<Response> {
  const stub = nodesOfTarget(target).getByName(objectName(target.group, node));
  const own = { [collectHeader]: nameOfCall(id), [patienceHeader]: String(patienceOf(target)) };
  return await stub.fetch(internalOrigin, { ...init, headers: { ...headers, ...own } });
}

function interrupt(): never {
  throw interrupted();
}
