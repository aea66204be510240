/** Sends commands and queries to the groups of replicated objects. */

import { drawCallId } from "../../group/client/call-keys.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import {
  type Call,
  callIdBytes,
  type CallResult,
  decodeResult,
  encodeCall,
  encodeWrite,
  nameOfCall,
  needsDeploy,
  returnedIn,
  type Sent,
  type WriteCall,
} from "../codec/call-codec.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { type BackupStatus, backupStatusMethod } from "../base/replicated-class.ts";
import { clientOf, namespaceOf } from "../../group/client/binding-clients.ts";
import { nameMethod, needsName } from "./ids.ts";
import { internalPath } from "../../node/protocol/calls.ts";

/** For each binding, the groups that are known to have their names. The name of such a group has 63 characters. */
const namedGroups = new WeakMap<object, BoundedMap<string, true>>();
const maxNamedGroups = 2000;
const minPatienceMs = 5000;
const maxPatienceMs = 3_600_000;
const maxKeptMs = 7 * 86_400_000;
/** For how long the object keeps the result of a call after the caller has stopped to repeat it. Clocks differ. */
const keptLongerMs = 5 * 60_000;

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

/** Gives a call the id that makes its retries safe within the target's time. */
export function withNewId({ timeoutMs }: Target, call: Sent<Call>): Sent<WriteCall> {
  return { ...call, id: drawCallId(), keptMs: Math.ceil(Math.min(timeoutMs, maxKeptMs)) + keptLongerMs };
}

/** Throws an `ApiError` if the call may not have taken effect. Then it can be repeated with the same id. */
export async function write(target: Target, call: Sent<WriteCall>): Promise<CallResult> {
  const command = encodeWrite(call);
  return decodeResult((await clientOf(target).propose(target, command, true, nameOfCall(call.id))).body);
}

/**
 * Runs `work`. If an object's name is not valid for a group, the group is named by its hash, and so does not know the
 * name. A class can read the name from `ctx.id`, so a new object refuses all calls until it has been
 * sent its name. After such a refusal, this function sends the name, and runs `work` again.
 */
export async function withName<Result>(target: Target, name: string, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (!needsName(error)) throw error;
    await sendName(target, name);
    return await work();
  }
}

/** Resolves once an object has its name. If its group is named by a hash, each isolate asks the nearest node once. */
export async function ensureName(target: Target, name: string): Promise<void> {
  const groups = namedGroups.getOrInsertComputed(namespaceOf(target), () => new BoundedMap(maxNamedGroups));
  if (target.group === name || groups.has(target.group)) return;
  const status = returnedIn(await read(target, { method: backupStatusMethod, args: [] }, "stale")) as BackupStatus;
  if (status.name === null) await sendName(target, name);
  groups.set(target.group, true);
}

async function sendName(target: Target, name: string): Promise<void> {
  const id = crypto.getRandomValues(new Uint8Array(callIdBytes));
  const result = await write(target, { id, keptMs: 0, method: nameMethod, args: [name] });
  // The object can't start, as beside a plain object with data.
  if (result.kind === "threw" && needsDeploy(result.error)) throw result.error;
}

/** Replicates a command that can be repeated. */
export async function propose(target: Target, command: Uint8Array): Promise<void> {
  await clientOf(target).propose(target, command, true);
}

/** How often a caller that waits checks on its node, and how long that node has to respond. */
export function patienceOf({ timeoutMs }: Target): number {
  return Math.min(Math.max(Math.ceil(timeoutMs / 2), minPatienceMs), maxPatienceMs);
}

export function stoppedResponding(node: string): ApiError {
  const message = `The node ${node} has stopped responding. The request may still take effect.`;
  return new ApiError("timeout", message, { ambiguous: true });
}

/**
 * Waits for `sent`, and rejects if the node hangs. The code of a class may take any time, so the node counts as hanging
 * only if it also leaves a request for its status unanswered.
 */
export async function whileResponding<Value>(target: Target, id: string, sent: Promise<Value>): Promise<Value> {
  const { promise, resolve, reject } = Promise.withResolvers<Value>();
  const patienceMs = patienceOf(target);
  const check = async (): Promise<void> => {
    const result = await clientOf(target).askNode({ ...target, timeoutMs: patienceMs }, id, internalPath.status, null);
    if (result.kind === "unreachable" && result.reason === "timeout") reject(stoppedResponding(id));
  };
  const timer = setInterval(() => void check(), patienceMs);
  sent.then(resolve, reject);
  return await promise.finally(() => clearInterval(timer));
}
