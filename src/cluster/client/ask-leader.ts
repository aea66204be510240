/** Sends a call to the leader, or refuses it at once if the leader has just reported that it is overloaded. */

import { internalPath } from "../../protocol/calls.ts";
import type { Target } from "../access/target.ts";
import { type LeaderAttempt, runAtLeader } from "../routing/leader-search.ts";
import type { NodeClient } from "../routing/node-client.ts";
import { overloadError } from "../routing/refusals.ts";
import { type LeaderCall, RetryLoop } from "../routing/retry-loop.ts";
import type { NodeAnswer } from "../routing/transport/node-call.ts";

/** Fails with an `ApiError` if there is no result within the target's time. */
export function askLeader(
  nodes: NodeClient,
  target: Target,
  call: LeaderCall,
  attempt?: LeaderAttempt,
): Promise<NodeAnswer> {
  const loop = new RetryLoop(nodes, target, call);
  if (!loop.view.isOverloaded(call.path) || !isOrdinary(call, target)) return runAtLeader(loop, attempt);
  const error = loop.error(overloadError.code, overloadError.message);
  loop.end(error);
  return Promise.reject(error);
}

/** Whether an overloaded leader refuses the call. */
function isOrdinary({ path, body }: LeaderCall, { application }: Target): boolean {
  if (path === internalPath.query) return body === null || application?.isUrgent(body, "query") !== true;
  if (path === internalPath.propose) return body === null || application?.isUrgent(body, "command") !== true;
  return path === internalPath.proposeAll;
}
