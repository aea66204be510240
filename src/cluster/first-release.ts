/** Recognizes objects that still run the first release, which refuses the name of the system group. */

import { internalOrigin, internalPath, refusalStatus } from "../protocol/calls.ts";
import { pause } from "../support/time.ts";
import { callHeaders, type NodeCall, stubOf } from "./node-call.ts";
import type { Target } from "./target.ts";

const refusal = "A group's name is needed.";

/** A system group that works responds sooner, so that most probes make no further calls. */
const patienceMs = 200;

/**
 * Waits for a check of the system group, unless its objects run the first release. Such a deployment has no tokens yet, and a
 * load balancer must not take it out during its deploy.
 */
export async function unlessFirstRelease(check: Promise<void>, target: Target): Promise<void> {
  const passes = check.then(() => true).catch(() => false);
  if ((await Promise.race([passes, pause(patienceMs)])) === true) return;
  const refuses = refusesGroupName(target);
  // A silent object must not delay a probe that has passed meanwhile.
  if (!(await Promise.race([passes, refuses])) && !(await refuses)) await check;
}

/** The refusal names no node, so `callNode` can't tell it from an object that the platform does not reach. */
async function refusesGroupName({ env, group, members, timeoutMs }: Target): Promise<boolean> {
  const call: NodeCall = { env, group, path: internalPath.status, body: null, consistency: "stale", timeoutMs };
  const asked = members.map(async (member) => {
    const init = { method: "POST", headers: callHeaders(member, call), signal: AbortSignal.timeout(timeoutMs) };
    const response = await stubOf(member, call).fetch(internalOrigin + call.path, init);
    const text = await response.text();
    return response.status === refusalStatus && text.includes(refusal);
  });
  return (await Promise.allSettled(asked)).some((one) => one.status === "fulfilled" && one.value);
}
