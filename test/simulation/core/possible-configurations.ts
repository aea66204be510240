/** Lists the configurations that may come into force soon, and checks which nodes they need. */

import { changeConfiguration, leaveJoint } from "../../../src/raft/configuration-change.ts";
import { type Configuration, isJoint, isMember } from "../../../src/raft/configuration.ts";
import type { ConfigurationChange, Entry, MemberChange, NodeId } from "../../../src/raft/entry.ts";
import { majority } from "../../../src/raft/quorum.ts";
import type { Setup } from "./setup.ts";
import type { SimulatedNode } from "./simulated-node.ts";

/** A configuration with the members that it has once all pending promotions have happened. */
interface Possible {
  readonly configuration: Configuration;
  /** Nodes whose storage does not exist yet. */
  readonly newcomers: ReadonlySet<NodeId>;
}

/** @param asked the change that a leader was asked for and that no log contains yet */
export function possibleConfigurations(
  { checks }: Setup,
  nodes: readonly SimulatedNode[],
  asked: readonly MemberChange[],
): readonly Possible[] {
  const { committedLog } = checks;
  const none: ReadonlySet<NodeId> = new Set();
  const uncommitted: Configuration[] = [];
  for (const node of nodes) {
    for (const entries of [durableEntries(node, committedLog.lastIndex), liveEntries(node, committedLog.lastIndex)]) {
      let configuration = committedLog.configuration;
      for (const { change } of entries) {
        if (change === undefined) continue;
        configuration = after(configuration, change);
        uncommitted.push(configuration);
      }
    }
  }
  const known = [...committedLog.configurationsInForce, ...uncommitted].flatMap(withCompletion);
  const possible = known.map((configuration) => ({ configuration, newcomers: none }));
  if (asked.length === 0) return possible;
  const newcomers = new Set(asked.map(({ id }) => id));
  const change: ConfigurationChange = { changes: asked, transition: "auto" };
  // An earlier configuration may still decide an election. But a new entry can only be committed after all that are
  // committed already, so the change never applies to that configuration.
  const latest = [committedLog.configuration, ...uncommitted].flatMap(withCompletion);
  const changed = latest.flatMap((before) => withCompletion(after(before, change)));
  return [...possible, ...changed.map((configuration) => ({ configuration, newcomers }))];
}

/** Returns whether these nodes have a quorum in each of the configurations. */
export function canDecide({ checks }: Setup, nodes: readonly SimulatedNode[], possible: readonly Possible[]): boolean {
  return possible.every(({ configuration, newcomers }) => {
    const counts = (id: NodeId): boolean => {
      const node = nodes.find((each) => each.id === id);
      if (node === undefined) return false;
      return newcomers.has(id) || checks.images.meantBy(configuration, id) === node.image;
    };
    const { voters, outgoing, promoting } = configuration;
    // A promoted learner increases the quorum, and may be faulty itself.
    const halves = [[...voters, ...promoting.filter((id) => !counts(id))], outgoing];
    return halves.every((half) => half.length === 0 || half.filter(counts).length >= majority(half.length));
  });
}

/** Returns whether a node lost the storage that its group knows, and is still a member. */
export function isLost({ checks }: Setup, { id, image }: SimulatedNode): boolean {
  const { configuration } = checks.committedLog;
  return isMember(configuration, id) && checks.images.meantBy(configuration, id) !== image;
}

function durableEntries({ image }: SimulatedNode, behind: number): readonly Entry[] {
  return image.log.slice(Math.max(0, behind - image.beginning.index));
}

function liveEntries({ instance }: SimulatedNode, behind: number): readonly Entry[] {
  const log = instance?.driver?.raft.log;
  if (log === undefined || log.lastIndex <= behind || log.firstIndex > behind + 1) return [];
  return log.read(behind + 1, log.lastIndex, Number.POSITIVE_INFINITY);
}

function after(before: Configuration, change: ConfigurationChange): Configuration {
  const outcome = changeConfiguration(before, change);
  return outcome.changed ? outcome.configuration : before;
}

function withCompletion(configuration: Configuration): Configuration[] {
  return isJoint(configuration) ? [configuration, after(configuration, leaveJoint)] : [configuration];
}
