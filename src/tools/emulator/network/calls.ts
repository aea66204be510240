/**
 * Carries calls to objects under the network's limits, distances and faults.
 *
 * In local workerd a call to a Durable Object crosses no network that could delay or lose it. Here a call waits for one
 * of its caller's six slots, travels for the time between the two regions, and can be refused or lost.
 */

import type { Env } from "../../../support/settings/env.ts";
import { networkOver, type PeerCall } from "../node-network.ts";
import type { Context } from "./context.ts";
import { never, sleepUntil } from "./real-time.ts";
import { delayContent, Route } from "./route.ts";
import { limits, platformError, sickness } from "./rules.ts";
import { world } from "./world.ts";

/** Tells the called object how long the chain of requests is. */
export const depthHeader = "x-network-depth";

/** @param callerOf returns the context that is making a call */
export function namespaceOnNetwork(namespace: Env["RAFT_NODE"], callerOf: () => Context): Env["RAFT_NODE"] {
  const network = networkOver(namespace, (call) => {
    const caller = callerOf();
    if (caller.object !== null && caller.slots.areTaken) world.counts.queued_calls += 1;
    const { signal } = call.init;
    const depth = caller.depth() + 1;
    const made = caller.slots.use(() => untilAborted(signal, () => carry(call, caller, depth)));
    // A call that is still queued ends with its signal, too.
    return untilAborted(signal, () => made);
  });
  // Backups and moves of objects recognize a binding by its class.
  Object.setPrototypeOf(network, Object.getPrototypeOf(namespace) as object);
  return network;
}

async function untilAborted(signal: RequestInit["signal"], work: () => Promise<Response>): Promise<Response> {
  const { promise, resolve, reject } = Promise.withResolvers<Response>();
  const abort = (): void => reject(signal?.reason);
  signal?.throwIfAborted();
  signal?.addEventListener("abort", abort);
  work().then(resolve, reject);
  return await promise.finally(() => signal?.removeEventListener("abort", abort));
}

async function carry(call: PeerCall, caller: Context, depth: number): Promise<Response> {
  if (caller.dropsWork()) return await never();
  admit(depth);
  const callee = world.place(call.to, call.locationHint, caller.site.region);
  const exposed = caller.object === null ? [callee] : [caller.site, callee];
  const [forth, back] = [new Route(caller.site, callee, exposed), new Route(callee, caller.site, exposed)];
  await sleepUntil(forth.send(sizeOf(call.init.body)));
  if (world.suffers("hanging", ...exposed)) return await never();
  const fails = world.suffers("sick", ...exposed) && Math.random() < sickness.failedShare.value;
  // Half of the failed calls have reached their object.
  const outcome = fails && Math.random() < 0.5 ? platformError("connectionLost") : await deliver(call, depth);
  const arrivalMs = back.send(0);
  const response = outcome instanceof Response ? delayContent(outcome, back, forth, call.init.signal) : undefined;
  await sleepUntil(arrivalMs);
  const isLost = world.suffers("hanging", ...exposed) || caller.dropsWork() || call.init.signal?.aborted === true;
  const isReset = world.faults.refusal === "memory";
  if (response !== undefined && !isLost && !fails && !isReset) return response;
  response?.body?.cancel().catch(() => undefined);
  if (isLost) return await never();
  if (outcome instanceof Error) throw outcome;
  throw platformError(isReset ? "memory" : "connectionLost");
}

/** Throws if the platform refuses the call before it leaves. */
function admit(depth: number): void {
  world.counts.calls += 1;
  world.recordMax("max_depth", depth);
  const { refusal } = world.faults;
  if (refusal !== null && refusal !== "memory") throw platformError(refusal);
  if (depth <= limits.depth.value) return;
  world.counts.too_deep += 1;
  throw platformError("depth");
}

/** A request that is under way arrives even if its caller has given up. */
function deliver(call: PeerCall, depth: number): Promise<Response | Error> {
  const { signal = null } = call.init;
  const headers = new Headers(call.init.headers);
  headers.set(depthHeader, String(depth));
  const sent = call.send({ ...call.init, headers, signal: signal?.aborted === true ? null : signal });
  return sent.catch((error: unknown) => (error instanceof Error ? error : new Error(String(error))));
}

function sizeOf(body: RequestInit["body"]): number {
  return typeof body === "string" ? body.length : ArrayBuffer.isView(body) ? body.byteLength : 0;
}
