/** The calls that a Durable Object makes to a monitor. */

import { type Env, hasStore, inJurisdiction, readMembers } from "../../support/settings/env.ts";
import { parseJson } from "../../support/json/json.ts";
import { type MonitorCall, monitorObject } from "../protocol/monitor.ts";
import { type RegistryCall, reportTimeoutMs } from "../protocol/registry.ts";
import { callObject } from "./peer-calls.ts";

/** Calls the monitor in the namespace `RAFT_NODE`. Returns undefined unless it has taken the call. */
export async function tellMonitor(env: Env, call: MonitorCall | RegistryCall, timeoutMs: number): Promise<unknown> {
  try {
    // The monitor is created near the first node, whichever call comes first.
    const called = { ...monitorObject, hint: readMembers(env)[0]?.locationHint };
    const sent = { body: JSON.stringify(call) };
    const { status, body } = await callObject(env.RAFT_NODE, called, monitorObject.path, timeoutMs, sent);
    return status === 200 ? parseJson(body) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Notifies the monitor of `RAFT_NODE` that the class with this registry is replicated, which a binding does not show.
 * Returns false if the notice has to be repeated.
 *
 * @param workerEnv the Worker's own environment, in which `RAFT_NODE` has not been replaced
 */
export async function announceClass(workerEnv: object | undefined, registry: DurableObjectId): Promise<boolean> {
  if (workerEnv === undefined || !hasStore(workerEnv)) return false;
  const call = { kind: "announce", id: registry.toString() } as const;
  return (await tellMonitor(inJurisdiction(workerEnv as Env), call, reportTimeoutMs)) !== undefined;
}
