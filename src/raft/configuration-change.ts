/** Computes the configuration that follows a membership change. */

import type { ConfigurationChange, MemberChange, NodeId } from "./entry.ts";
import { type Configuration, isJoint, members, simpleConfiguration, wholeGroup } from "./configuration.ts";

/** The change that leaves a joint configuration. */
export const leaveJoint: ConfigurationChange = { changes: [], transition: "auto" };

export type ChangeRefusal =
  /** The group is in a joint configuration and has to leave it first. */
  | "joint_configuration"
  /** The group is not in a joint configuration. */
  | "not_joint"
  /** The change would leave no voters. */
  | "no_voters";

export type ChangeOutcome =
  | { readonly changed: true; readonly configuration: Configuration }
  | { readonly changed: false; readonly reason: ChangeRefusal };

/** Applies a change to a configuration (thesis, chapter 4). */
export function changeConfiguration(before: Configuration, change: ConfigurationChange): ChangeOutcome {
  const { changes, transition } = change;
  if (transition === "forced") return withVoters(changes.reduce(changeMember, simpleConfiguration([])));
  if (changes.length === 0) {
    return isJoint(before) ? { changed: true, configuration: leave(before) } : { changed: false, reason: "not_joint" };
  }
  if (isJoint(before)) return { changed: false, reason: "joint_configuration" };
  const joint = transition !== "auto" || changes.length > 1;
  const entered: Configuration = joint
    ? { ...before, outgoing: before.voters, autoLeave: transition !== "explicit" }
    : before;
  return withVoters(changes.reduce(changeMember, entered));
}

function withVoters(configuration: Configuration): ChangeOutcome {
  if (configuration.voters.length === 0) return { changed: false, reason: "no_voters" };
  return { changed: true, configuration };
}

function leave(joint: Configuration): Configuration {
  const learners = [...joint.learners, ...joint.learnersNext].sort();
  const left: Configuration = { ...joint, outgoing: [], learners, learnersNext: [], autoLeave: false };
  return { ...left, attributes: attributesOf(left, joint.attributes) };
}

/** Drops the attributes of nodes that are no longer members. A node that joins again starts without them. */
function attributesOf(configuration: Configuration, all: Configuration["attributes"]): Configuration["attributes"] {
  const left = members(configuration);
  return Object.fromEntries(Object.entries(all).filter(([id]) => id === wholeGroup || left.includes(id)));
}

function changeMember(before: Configuration, change: MemberChange): Configuration {
  const { id, attributes } = change;
  const placed = placeMember(before, change);
  const all = attributes === undefined ? before.attributes : { ...before.attributes, [id]: attributes };
  return { ...placed, attributes: attributesOf(placed, all) };
}

function placeMember(before: Configuration, { type, id }: MemberChange): Configuration {
  const without = (ids: readonly NodeId[]): readonly NodeId[] => ids.filter((other) => other !== id);
  const including = (ids: readonly NodeId[]): readonly NodeId[] => [...without(ids), id].sort();
  const removed: Configuration = {
    ...before,
    voters: without(before.voters),
    learners: without(before.learners),
    learnersNext: without(before.learnersNext),
    promoting: without(before.promoting),
  };
  if (type === "remove") return removed;
  if (type === "addVoter") return { ...removed, voters: including(removed.voters) };
  const promoting = type === "addPromotable" ? including(removed.promoting) : removed.promoting;
  // A voter of the outgoing half becomes a learner only when the group leaves that half.
  return before.outgoing.includes(id)
    ? { ...removed, promoting, learnersNext: including(removed.learnersNext) }
    : { ...removed, promoting, learners: including(removed.learners) };
}
