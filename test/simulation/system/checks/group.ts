/** Checks that the nodes form one group again, with a leader, equal states and completed promotions. */

import { isMember } from "../../../../src/raft/configuration.ts";
import { majority } from "../../../../src/raft/quorum.ts";
import type { Node } from "../../../../src/node/node.ts";
import { demand } from "../breach.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { storeHash } from "../../../harness/store-hash.ts";

interface Member {
  readonly id: string;
  readonly node: Node;
}

/** The nodes that consider themselves members. */
export function membersOf(system: SimulatedSystem): readonly Member[] {
  return system.ids.flatMap((id) => {
    const node = system.node(id);
    return node?.membership.status === "member" ? [{ id, node }] : [];
  });
}

/** Whether these members of one group can form a majority. */
function canDecide(found: readonly Member[]): boolean {
  const newest = found.toSorted((one, other) => other.node.driver.raft.term - one.node.driver.raft.term)[0];
  if (newest === undefined) return false;
  const { voters, outgoing } = newest.node.driver.raft.configuration;
  const isThere = (id: string): boolean => found.some((member) => member.id === id);
  return [voters, outgoing].every((set) => set.length === 0 || set.filter(isThere).length >= majority(set.length));
}

/**
 * Whether enough voters have kept their storage for a majority, and a new isolate can find the group, because the
 * deployment lists one of its members.
 */
export function isViable(system: SimulatedSystem): boolean {
  const found = membersOf(system);
  return canDecide(found) && system.settings.members.some((listed) => found.some(({ id }) => id === listed.id));
}

function groupOf({ node }: Member): string {
  return node.stored.identity.groupId;
}

/** The groups that can acknowledge writes. */
function decidingGroups(system: SimulatedSystem): string[] {
  const groups = Map.groupBy(membersOf(system), groupOf);
  return [...groups].filter(([, found]) => canDecide(found)).map(([id]) => id);
}

/**
 * A recovered group notifies the other nodes when a client has called it. It does not know nodes that the former group
 * has added since, but these have no majority alone.
 */
export async function checkOneGroup(system: SimulatedSystem): Promise<void> {
  const isOne = await system.until(() => decidingGroups(system).length <= 1, noticeMs);
  demand(isOne, "one group of one name", () => `these groups acknowledge writes: ${decidingGroups(system).join(", ")}`);
}

/** The time of a call over the slowest connection, and of its retry. */
const noticeMs = 3000;

/**
 * The members that the leader knows. A node that missed its removal considers itself a member until a client calls it.
 * Excludes a member without room for a snapshot, which the leader's status reports, and an operator has to replace.
 */
function knownMembers(system: SimulatedSystem): readonly Member[] {
  const leader = membersOf(system).find(({ id }) => id === system.leader);
  if (leader === undefined) return [];
  const { configuration } = leader.node.driver.raft;
  const hopeless = leader.node.status().peers?.filter(({ problem }) => problem !== undefined) ?? [];
  return membersOf(system).filter(
    (member) =>
      isMember(configuration, member.id) &&
      groupOf(member) === groupOf(leader) &&
      !hopeless.some(({ id }) => id === member.id),
  );
}

/** Whether every member of the leader's group has applied the whole log, and stored that. */
export function isLevel(system: SimulatedSystem): boolean {
  const leader = system.leader === null ? null : system.node(system.leader);
  if (leader === null) return false;
  const { commitIndex, lastIndex } = leader.driver.raft.log;
  return (
    commitIndex === lastIndex &&
    knownMembers(system).every(
      ({ node: { driver } }) => driver.raft.log.appliedIndex === lastIndex && !driver["applier"].isBehind,
    )
  );
}

export function checkEqual(system: SimulatedSystem): void {
  const states = knownMembers(system).map(({ id }) => `${id} ${storeHash(system.deployment.object(id).sql)}`);
  const hashes = new Set(states.map((text) => text.split(" ")[1]));
  demand(hashes.size <= 1, "a node stays whole", () => `the members' states differ: ${states.join(", ")}`);
}

export function checkPromotions(system: SimulatedSystem): void {
  const belonging = new Set(membersOf(system).map(({ id }) => id));
  const waiting = system.configuration?.promoting.filter((id) => belonging.has(id)) ?? [];
  demand(waiting.length === 0, "members are as they were told", () => `${waiting.join(", ")} wait to be promoted`);
}
