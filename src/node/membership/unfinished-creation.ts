/** Completes the creation of a group that 0.2.0 has left unfinished in the directory. */

import { type Env, readMembers } from "../../support/settings/env.ts";
import type { Founding } from "../protocol/membership.ts";
import { members } from "../../raft/configuration.ts";
import { callFounder } from "./bootstrap.ts";
import { firstConfiguration } from "../storage/identity.ts";
import type { NodeName } from "../storage/storage.ts";

/**
 * That release let one node begin alone and serve at once. So a new group may only begin when every other voter has
 * confirmed that it has none. Returns the founding, which is the same on every node, or the reason why there must be none.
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
