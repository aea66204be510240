/** Collects the rest of a call from the node that runs it. */

import { ApiError } from "../../cluster/errors.ts";
import type { Target } from "../../cluster/target.ts";
import { internalOrigin, objectName } from "../../protocol/calls.ts";
import { type CallResult, decodeResult, nameOfCall } from "../codec/call-codec.ts";
import { type Claim, claimIn, collectHeader, interrupted, isInterrupted, turnMethod } from "../codec/claim.ts";
import { patienceOf, stoppedResponding, write } from "./object-calls.ts";

/** After one check that does not find a call, its last bytes can still be on their way. */
const maxMisses = 3;

/** Throws if the node does not have the claim, fails or hangs. */
export async function collect(target: Target, claim: Claim, headers = {}): Promise<Response> {
  const response = await whileOpen(target, claim, send(target, claim, {}, headers));
  if (response.status < 300) return response;
  await response.body?.cancel();
  throw interrupted();
}

/** Takes the result of a first turn, and returns that of the whole call. If the node is lost, the log shows whether the call has ended. */
export async function finalResult(target: Target, first: CallResult): Promise<CallResult> {
  const claim = claimIn(first);
  if (claim === undefined || claim.head !== undefined) return first;
  const result = await collectResult(target, claim)
    // A connection can break while the call goes on. A node that hangs is not asked again.
    .catch((error: unknown) => (error instanceof ApiError ? null : collectResult(target, claim)))
    .catch(() => null);
  if (result !== null && !isInterrupted(result)) return result;
  const stored = await write(target, { method: turnMethod, args: [], id: claim.id, keptMs: 0 }).catch(() => null);
  if (stored?.kind === "returned" && stored.value instanceof Uint8Array) return decodeResult(stored.value);
  return result ?? { kind: "threw", error: interrupted() };
}

/** The stream ends with an error if the node fails or hangs. */
export async function collectBody(target: Target, claim: Claim): Promise<ReadableStream> {
  const { body } = await collect(target, claim).catch(interrupt);
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
    const { done, value } = await whileOpen(target, claim, reader.read()).catch(interrupt);
    if (done) controller.close();
    else controller.enqueue(value);
  };
  return new ReadableStream({ pull, cancel: (reason) => reader.cancel(reason) }, { highWaterMark: 0 });
}

async function collectResult(target: Target, claim: Claim): Promise<CallResult> {
  const response = await collect(target, claim);
  return decodeResult(new Uint8Array(await whileOpen(target, claim, response.arrayBuffer())));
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

async function send({ env, group }: Target, { node, id }: Claim, init: RequestInit, headers = {}): Promise<Response> {
  const stub = env.RAFT_NODE.getByName(objectName(group, node));
  return await stub.fetch(internalOrigin, { ...init, headers: { ...headers, [collectHeader]: nameOfCall(id) } });
}

function interrupt(): never {
  throw interrupted();
}
