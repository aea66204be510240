/**
 * Calls the monitor, on which no request of a client depends.
 *
 * The monitor is one unreplicated object of the deployment (see `monitorObject`). It keeps the last health report and
 * the time of the last backup of each group, and counts failed requests. That of a replicated class or a state machine
 * is the registry of its groups.
 */

import { type Env, inJurisdiction, readMembers } from "../../support/settings/env.ts";
import {
  type GroupKind,
  internalHeader,
  internalOrigin,
  objectName,
  refusalStatus,
} from "../../node/protocol/calls.ts";
import { type MonitorCall, monitorObject } from "../../node/protocol/monitor.ts";
import type { RegistryCall } from "../../node/protocol/registry.ts";
import { withTimeout } from "../../support/time/time.ts";

const defaultTimeoutMs = 2000;

/** Undefined if the monitor does not respond. */
export function askMonitor<Result = null>(...args: Parameters<typeof callMonitor>): Promise<Result | undefined> {
  return callMonitor<Result>(...args).catch(() => undefined);
}

/**
 * Returns undefined if the monitor refuses the call, and throws the error of its stub.
 *
 * @param member asks the object of this node of the system group instead, and creates no node there
 */
export function callMonitor<Result>(
  env: Env,
  call: MonitorCall | RegistryCall,
  timeoutMs = defaultTimeoutMs,
  member?: Member,
): Promise<Result | undefined> {
  return withTimeout(timeoutMs, async (signal) => {
    const response = await post(env, call, signal, member);
    const text = await response.text();
    // Only `MonitorStore` and `HealthRegistry` write this response.
    return response.status === 200 ? (JSON.parse(text) as Result) : undefined;
  });
}

export type BindingKind = GroupKind | "plain";

/**
 * Returns what the objects of `RAFT_NODE` are, or undefined if that stays unknown. It asks an object that stores nothing,
 * and that the first node with this id has placed in its own region.
 */
export function askKind(env: Env, asker: string): Promise<BindingKind | undefined> {
  return withTimeout(defaultTimeoutMs, async (signal) => {
    const response = await post(env, { kind: "describe" }, signal, { id: `_kind-${asker}` });
    const [{ status, headers }, text] = [response, await response.text()];
    if (headers.has(internalHeader.node)) return (JSON.parse(text) as { readonly kind?: GroupKind }).kind;
    return status < 500 && status !== refusalStatus ? "plain" : undefined;
  }).catch((error: unknown) => (/does not (?:export|define) a `?fetch/.test(String(error)) ? "plain" : undefined));
}

interface Member {
  readonly id: string;
  readonly locationHint?: string | undefined;
}

function post(env: Env, call: MonitorCall | RegistryCall, signal: AbortSignal, member?: Member): Promise<Response> {
  const { group, path } = monitorObject;
  const node = member?.id ?? monitorObject.node;
  const locationHint = (member ?? readMembers(env)[0])?.locationHint as DurableObjectLocationHint | undefined;
  const stub = inJurisdiction(env).RAFT_NODE.getByName(objectName(group, node), locationHint && { locationHint });
  return stub.fetch(internalOrigin + path, {
    method: "POST",
    headers: { [internalHeader.group]: group, [internalHeader.node]: node, [internalHeader.ifExists]: "1" },
    body: JSON.stringify(call),
    signal,
  });
}
