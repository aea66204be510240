/**
 * Calls the monitor, on which no request of a client depends.
 *
 * The monitor is one unreplicated object of the deployment (see `monitorObject`). It keeps the last health report and
 * the time of the last backup of each group, and counts failed requests. That of a replicated class or a state machine
 * is the registry of its groups.
 */

import { type Env, inJurisdiction, readMembers } from "../../support/settings/env.ts";
import { internalHeader, internalOrigin, objectName } from "../../node/protocol/calls.ts";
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
export async function callMonitor<Result>(
  env: Env,
  call: MonitorCall | RegistryCall,
  timeoutMs = defaultTimeoutMs,
  member?: { readonly id: string; readonly locationHint?: string | undefined },
): Promise<Result | undefined> {
  const { group, path } = monitorObject;
  const node = member?.id ?? monitorObject.node;
  const locationHint = (member ?? readMembers(env)[0])?.locationHint as DurableObjectLocationHint | undefined;
  const stub = inJurisdiction(env).RAFT_NODE.getByName(objectName(group, node), locationHint && { locationHint });
  return await withTimeout(timeoutMs, async (signal) => {
    const response = await stub.fetch(internalOrigin + path, {
      method: "POST",
      headers: { [internalHeader.group]: group, [internalHeader.node]: node, [internalHeader.ifExists]: "1" },
      body: JSON.stringify(call),
      signal,
    });
    const text = await response.text();
    // Only `MonitorStore` and `RegistryStore` write this response.
    return response.status === 200 ? (JSON.parse(text) as Result) : undefined;
  });
}
