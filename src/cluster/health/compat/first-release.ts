/** Detects nodes of 0.1.0, which has no system group. */

import { internalPath, refusalStatus } from "../../../protocol/calls.ts";
import type { NodeCall } from "../../routing/transport/node-call.ts";
import { fetchNode } from "../../routing/transport/node-fetch.ts";
import type { Target } from "../../access/target.ts";
import { withTimeout } from "../../../support/time.ts";

/**
 * Whether an object still runs 0.1.0, which refuses the name of the system group. That refusal names no node, so
 * `callNode` cannot tell it from an object that the platform does not reach.
 */
export async function refusesGroupName({ env, group, members, timeoutMs }: Target): Promise<boolean> {
  const call: NodeCall = { env, group, path: internalPath.status, body: null, consistency: "stale", timeoutMs };
  const asked = members.map((member) =>
    withTimeout(timeoutMs, async (signal) => {
      const response = await fetchNode(member, call, { signal });
      const text = await response.text();
      return response.status === refusalStatus && text.includes("A group's name is needed.");
    }),
  );
  return (await Promise.allSettled(asked)).some((one) => one.status === "fulfilled" && one.value);
}
