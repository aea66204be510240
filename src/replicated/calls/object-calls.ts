/** Sends commands and queries to the groups of replicated objects. */

import { ClusterClient } from "../../cluster/cluster-client.ts";
import { ApiError } from "../../cluster/errors.ts";
import type { Target } from "../../cluster/target.ts";
import {
  type Call,
  callIdBytes,
  type CallResult,
  decodeResult,
  encodeCall,
  encodeWrite,
  nameOfCall,
  type Sent,
  type WriteCall,
} from "../codec/call-codec.ts";
import { namespaceOf } from "./fan-out.ts";
import { nameMethod, needsName } from "./ids.ts";

/** Objects of two classes can have the same name, so each binding has a client with its own view of the groups. */
const clients = new WeakMap<object, ClusterClient>();

/** The client of the groups of one class. */
export function clientOf(target: Target): ClusterClient {
  const namespace = namespaceOf(target);
  const known = clients.get(namespace) ?? new ClusterClient();
  clients.set(namespace, known);
  return known;
}

export async function read(
  target: Target,
  call: Sent<Call>,
  consistency: "linearizable" | "stale",
): Promise<CallResult> {
  const query = encodeCall(call);
  const cluster = clientOf(target);
  const answer =
    consistency === "stale"
      ? await cluster.queryNodes(target, { query, consistency })
      : await cluster.query(target, query);
  return decodeResult(answer.body);
}

/** Throws an `ApiError` if the call may not have taken effect. Then it can be repeated with the same id. */
export async function write(target: Target, call: Sent<WriteCall>): Promise<CallResult> {
  const command = encodeWrite(call);
  return decodeResult((await clientOf(target).propose(target, command, true, nameOfCall(call.id))).body);
}

/** A wrapped object whose group has a hash for a name runs nothing until it has its own. Then `work` runs again. */
export async function withName<Result>(target: Target, name: string, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (!needsName(error)) throw error;
    const id = crypto.getRandomValues(new Uint8Array(callIdBytes));
    await write(target, { id, keptMs: 0, method: nameMethod, args: [name] });
    return await work();
  }
}

/** Replicates a command that can be repeated. */
export async function propose(target: Target, command: Uint8Array): Promise<void> {
  await clientOf(target).propose(target, command, true);
}

/** Returns a function that throws an error again, with a stub's advice in place of that for the HTTP API. */
export function reworded(advice: RegExp, instead: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ApiError)) throw error;
    const message = error.message.replace(advice, instead);
    throw message === error.message ? error : new ApiError(error.code, message, error);
  };
}
