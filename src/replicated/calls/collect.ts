/** Collects the rest of a call from the node that runs it. */

import { ApiError } from "../../cluster/errors.ts";
import type { Target } from "../../cluster/target.ts";
import { internalOrigin, objectName } from "../../protocol/calls.ts";
import { type CallResult, decodeResult, nameOfCall } from "../codec/call-codec.ts";
import { type Claim, claimIn, collectHeader, interrupted, isInterrupted, turnMethod } from "../codec/claim.ts";
import { whileResponding, write } from "./object-calls.ts";

/** Throws if the node does not have the claim, fails or hangs. */
export async function collect(target: Target, { node, id }: Claim, headers = {}): Promise<Response> {
  const stub = target.env.RAFT_NODE.getByName(objectName(target.group, node));
  const sent = stub.fetch(internalOrigin, { headers: { ...headers, [collectHeader]: nameOfCall(id) } });
  const response = await whileResponding(target, node, sent);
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
    const { done, value } = await whileResponding(target, claim.node, reader.read()).catch(interrupt);
    if (done) controller.close();
    else controller.enqueue(value);
  };
  return new ReadableStream({ pull, cancel: (reason) => reader.cancel(reason) }, { highWaterMark: 0 });
}

async function collectResult(target: Target, claim: Claim): Promise<CallResult> {
  const response = await collect(target, claim);
  return decodeResult(new Uint8Array(await whileResponding(target, claim.node, response.arrayBuffer())));
}

function interrupt(): never {
  throw interrupted();
}
