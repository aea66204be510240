/**
 * Fallbacks for the calls of Workers up to 0.3.0.
 *
 * During a deploy or after a rollback, a node of this release can be called by a Worker of an earlier one. Such a
 * Worker omits headers that the node needs, and creates groups in another way. The node's handlers call these functions
 * in those cases.
 */

import { type Env, readMembers } from "../../env.ts";
import { type Attempt, internalHeader, keylessMark } from "../../protocol/calls.ts";
import type { Founding } from "../../protocol/membership.ts";
import { members } from "../../raft/configuration.ts";
import { callFounder } from "../membership/bootstrap.ts";
import { firstConfiguration } from "../storage/identity.ts";
import type { NodeName } from "../storage/storage.ts";

/** The time of a first attempt of full length up to 0.3.0. The node gets most of it. */
const firstAttemptMs = 2500;

/**
 * Guesses whether the caller will make another attempt, because Workers up to 0.3.0 send no `internalHeader.willRetry`.
 * They follow a first attempt of full length with a longer one.
 */
export function guessWillRetry({ write }: Attempt, timeoutMs: number): boolean {
  return !write.startsWith(keylessMark) && timeoutMs > 0.85 * firstAttemptMs && timeoutMs <= firstAttemptMs;
}

/**
 * Whether the caller is a Worker up to 0.2.0, which shows by its missing clock header. It would keep believing an idle
 * follower that names a failed leader, so the follower has to forget its stored leader.
 */
export function believesIdleFollowers(request: Headers): boolean {
  return !request.has(internalHeader.clock);
}

/**
 * Completes a creation that a Worker of 0.2.0 has begun. That release let one node begin alone and serve at once.
 * So a new group may only begin when every other voter has confirmed that it has none. Returns the founding, which is the same
 * on every node, or the reason why there must be none.
 */
export async function foundAfterAsking(env: Env, { group, node }: NodeName, epoch: number): Promise<Founding | string> {
  const configuration = firstConfiguration(readMembers(env));
  const { voters, learners } = configuration;
  const asked = voters.filter((id) => id !== node);
  const states = await Promise.all(asked.map((id) => callFounder(env, group, id, { epoch, founding: null })));
  const unsure = asked.filter((_, at) => states[at] !== "none");
  if (unsure.length > 0) {
    return `Release 0.2.0 may have begun this group on ${unsure.join(", ")}. Retry the request when all nodes respond, or delete the group again.`;
  }
  // The epoch is the second in which the creation began.
  const founding = { generation: epoch + 1, startMs: (epoch + 1) * 1000, voters, learners };
  const others = members(configuration).filter((id) => id !== node);
  await Promise.all(others.map((id) => callFounder(env, group, id, { epoch, founding })));
  return founding;
}
