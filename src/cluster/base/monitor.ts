/**
 * Calls the monitor, on which no request of a client depends.
 *
 * The monitor is one unreplicated object of the deployment (see `monitorObject`). It keeps the last health report and
 * the time of the last backup of each group, and counts failed requests.
 */

import { type Env, inJurisdiction, readMembers } from "../../env.ts";
import { internalHeader, internalOrigin, objectName } from "../../protocol/calls.ts";
import { type MonitorCall, monitorObject } from "../../protocol/monitor.ts";
import { withTimeout } from "../../support/time.ts";

const defaultTimeoutMs = 2000;

/** Undefined if the monitor does not respond. */
export async function askMonitor<Result = null>(
  env: Env,
  call: MonitorCall,
  timeoutMs = defaultTimeoutMs,
): Promise<Result | undefined> {
  const { group, node, path } = monitorObject;
  try {
    const locationHint = readMembers(env)[0]?.locationHint as DurableObjectLocationHint | undefined;
    const stub = inJurisdiction(env).RAFT_NODE.getByName(objectName(group, node), locationHint && { locationHint });
    return await withTimeout(timeoutMs, async (signal) => {
      const response = await stub.fetch(internalOrigin + path, {
        method: "POST",
        headers: { [internalHeader.group]: group, [internalHeader.node]: node },
        body: JSON.stringify(call),
        signal,
      });
      const text = await response.text();
      // Only `MonitorStore` writes this response.
      return response.status === 200 ? (JSON.parse(text) as Result) : undefined;
    });
  } catch {
    return undefined;
  }
}
