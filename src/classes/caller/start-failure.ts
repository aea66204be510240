/**
 * Reports to a caller why the constructor of a class throws, whose nodes would otherwise merely seem unreachable.
 *
 * If a constructor throws on every node, no node can start, and a call would search for a leader until its timeout. So
 * when a call of a class that has never responded in this isolate takes a second, the stub sends a request to each node
 * directly. If all of them fail twice with the same error, the call fails with that error at once.
 */

import { Waiters } from "../../group/routing/waiters.ts";
import type { Target } from "../../group/base/target.ts";
import { announceClass } from "../../node/transport/monitor-calls.ts";
import { objectName } from "../../node/protocol/calls.ts";
import { monitorObject } from "../../node/protocol/monitor.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { newerRuntimeAdvice } from "../../support/platform/class-requirements.ts";
import { workerEnv } from "../../support/platform/worker-runtime.ts";
import { probe } from "../calls/fan-out.ts";
import { clientOf, namespaceOf, nodesOfTarget } from "../../group/client/binding-clients.ts";

interface Check {
  reason: string | null;
  readonly waiters: Waiters;
  readonly untilMs: number;
}

/** The checks that are running, by class and group. */
const checks = new WeakMap<object, BoundedMap<string, Check>>();
const maxChecks = 64;
/** The classes of which an object has answered in this isolate. */
const working = new WeakSet<object>();
/** How long a call may take before its nodes are probed. Nearly all calls end sooner. */
const patienceMs = 1000;
/** The timeout of a probe. If the node hangs, the probe occupies one of its caller's six connections for so long. */
const probeMs = 3000;
/**
 * Matches the errors that a node throws if its id has no name. Their text assumes that the caller has used the binding
 * without `replicas()`. But this caller has given a name, so the real cause is a runtime that has dropped the name.
 */
const withoutName = /is replicated\. Use replicas\(binding\)|has a name, and no id/;
const lostName = `The runtime is too old to give an object the name of its id. ${newerRuntimeAdvice}`;

/** Returns the result of the call, or throws the error with which every node fails to start. The call then has no effect. */
export async function unlessBroken<Result>(target: Target, call: (target: Target) => Promise<Result>): Promise<Result> {
  const namespace = namespaceOf(target);
  if (working.has(namespace)) return await call(target);
  const { promise: broken, reject } = Promise.withResolvers<never>();
  let failure: Error | null = null;
  // The call keeps searching for a leader after we have thrown the constructor's error, and may find one after the next
  // deploy. This check keeps the call from taking effect then.
  const checkAgain = (): Promise<void> => (failure === null ? Promise.resolve() : Promise.reject(failure));
  const hasAnswered = (): boolean =>
    working.has(namespace) || clientOf(target).lastPosition(target.group) !== undefined;
  const check = async (): Promise<void> => {
    if (hasAnswered()) return;
    const reason = await sharedFailureOf(target);
    if (reason !== null && !hasAnswered()) {
      failure = new Error(`No node of this object starts. ${withoutName.test(reason) ? lostName : reason}`);
      // The registry of the class may not start either, so it could not announce itself.
      const registry = nodesOfTarget(target, namespace).idFromName(objectName(monitorObject.group, monitorObject.node));
      target.keepAlive?.(announceClass(workerEnv, registry).catch(() => undefined));
      reject(failure);
    }
  };
  const timer = setTimeout(() => void check(), Math.min(patienceMs, target.timeoutMs / 2));
  try {
    const result = await Promise.race([call({ ...target, checkAgain }), broken]);
    working.add(namespace);
    return result;
  } finally {
    clearTimeout(timer);
  }
}

/** Concurrent calls share their probes. */
async function sharedFailureOf(target: Target): Promise<string | null> {
  const ofClass = checks.get(namespaceOf(target)) ?? new BoundedMap<string, Check>(maxChecks);
  const running = ofClass.get(target.group);
  if (running !== undefined && Date.now() < running.untilMs) {
    await running.waiters.wait(target, 2 * probeMs);
    return running.reason;
  }
  const check: Check = { reason: null, waiters: new Waiters(), untilMs: Date.now() + probeMs };
  ofClass.set(target.group, check);
  checks.set(namespaceOf(target), ofClass);
  // A deploy can end all nodes at the same moment, with the same error. They start again at the second request, so the
  // error counts only if it occurs twice.
  const first = await failureOf(target);
  if (first !== null && first === (await failureOf(target))) check.reason = first;
  ofClass.delete(target.group);
  check.waiters.wake();
  return check.reason;
}

/** Returns the error that the code of all nodes throws; null if one of them does something else. */
async function failureOf(target: Target): Promise<string | null> {
  const { group, members } = target;
  const reasons = await Promise.all(
    members.map(async ({ id, locationHint }) => {
      try {
        const options = {
          ...(locationHint !== undefined && { locationHint: locationHint as DurableObjectLocationHint }),
        };
        await probe(nodesOfTarget(target).getByName(objectName(group, id), options), probeMs);
        return null;
      } catch (error) {
        const { remote, retryable, overloaded } = error as Readonly<Record<string, unknown>>;
        return remote === true && retryable !== true && overloaded !== true ? String(error) : null;
      }
    }),
  );
  return new Set(reasons).size === 1 ? (reasons[0] ?? null) : null;
}
