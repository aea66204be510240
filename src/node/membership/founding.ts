/** Begins a group in place of a deleted one, with the same state on all of its founders. */

import { type Env, readMembers } from "../../env.ts";
import { internalPath } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";
import type { Founding, FoundRequest } from "../../protocol/membership.ts";
import { members, simpleConfiguration } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Identity } from "../storage/storage.ts";
import { callObject } from "../transport/peer-calls.ts";
import { firstConfiguration, foundedGroupId, joiningIdentity, startIndexOf } from "./identity.ts";
import type { Survivor } from "./recovery.ts";

/**
 * Creates a founder in an empty storage. All but the id of the storage follows from the arguments, so the group needs a
 * majority from its first entry on. Must run in a transaction.
 */
export function found(
  { storage, membership, recoveries, machine }: Survivor,
  { group, node }: Pick<Identity, "group" | "node">,
  epoch: number,
  founding: Founding,
): void {
  const configuration = simpleConfiguration(founding.voters, founding.learners);
  const [index, term] = [startIndexOf(founding), 1];
  storage.create(joiningIdentity(group, node, foundedGroupId(group, epoch, founding), Math.random), configuration);
  storage.restore({ index, term, timeMs: 0, configuration });
  storage.saveHardState({ term, vote: null });
  membership.create(false, configuration);
  recoveries.save({ made: null, untold: [] });
  machine.recreated?.(index);
}

/**
 * Completes a creation that a Worker of an earlier release has begun. That release let one node begin alone and serve at once.
 * So a new group may only begin when every other voter has confirmed that it has none. Returns the founding, which is the same
 * on every node, or the reason why there must be none.
 */
export async function foundAfterAsking(
  env: Env,
  { group, node }: Pick<Identity, "group" | "node">,
  epoch: number,
): Promise<Founding | string> {
  const configuration = firstConfiguration(readMembers(env));
  const { voters, learners } = configuration;
  const asked = voters.filter((id) => id !== node);
  const states = await Promise.all(asked.map((id) => callFounder(env, group, id, { epoch, founding: null })));
  const unsure = asked.filter((_, at) => states[at] !== "none");
  if (unsure.length > 0) {
    return `An earlier release may have begun this group on ${unsure.join(", ")}. Repeat the request when all nodes respond, or delete the group again.`;
  }
  // The epoch is the second in which the creation began.
  const founding = { generation: epoch + 1, startMs: (epoch + 1) * 1000, voters, learners };
  const others = members(configuration).filter((id) => id !== node);
  await Promise.all(others.map((id) => callFounder(env, group, id, { epoch, founding })));
  return founding;
}

/** Returns whether the object has a node of this epoch after the call. */
export async function callFounder(
  env: Env,
  group: string,
  id: NodeId,
  request: FoundRequest,
): Promise<"founded" | "none" | "unknown"> {
  const hint = readMembers(env).find((member) => member.id === id)?.locationHint;
  const call = callObject(env.RAFT_NODE, { group, node: id, hint }, internalPath.found, callTimeoutMs, {
    body: JSON.stringify(request),
  });
  const response = await call.catch(() => null);
  if (response?.status !== 200 || response.by !== id) return "unknown";
  return parseJson(response.body) === null ? "none" : "founded";
}

const callTimeoutMs = 3000;
