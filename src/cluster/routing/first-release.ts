/** Recognizes objects that still run the first release, which refuses the name of the system group. */

import { internalOrigin, internalPath, refusalStatus } from "../../protocol/calls.ts";
import { callHeaders, type NodeCall, stubOf } from "./node-call.ts";
import type { Target } from "../target.ts";

const refusal = "A group's name is needed.";

/** The refusal names no node, so `callNode` can't tell it from an object that the platform does not reach. */
export async function refusesGroupName({ env, group, members, timeoutMs }: Target): Promise<boolean> {
  const call: NodeCall = { env, group, path: internalPath.status, body: null, consistency: "stale", timeoutMs };
  const asked = members.map(async (member) => {
    const init = { method: "POST", headers: callHeaders(member, call), signal: AbortSignal.timeout(timeoutMs) };
    const response = await stubOf(member, call).fetch(internalOrigin + call.path, init);
    const text = await response.text();
    return response.status === refusalStatus && text.includes(refusal);
  });
  return (await Promise.allSettled(asked)).some((one) => one.status === "fulfilled" && one.value);
}
