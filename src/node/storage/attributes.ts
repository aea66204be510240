/**
 * Reads and writes what a configuration says about its members and its group.
 *
 * A Raft configuration can have a text for each member, and one for the group as a whole, which the core replicates
 * without reading them. This module defines them as JSON. A member's attributes are the id of its storage and its
 * region. The group's are its settings, the values that the Worker has recorded for it (marks), and the state of its
 * repair.
 */

import type { MemberStatus } from "../protocol/calls.ts";
import type { GroupMarks, GroupSettings } from "../protocol/membership.ts";
import { type Configuration, members, wholeGroup } from "../../raft/configuration.ts";
import type { ConfigurationChange, NodeId } from "../../raft/entry.ts";

/** Members of the first configuration have no attributes, because their storages were created after it. */
export interface MemberAttributes {
  readonly storageId: string;
  readonly locationHint?: string;
}

export function encodeAttributes(attributes: MemberAttributes): string {
  return JSON.stringify(attributes);
}

export function attributesOf({ attributes }: Configuration, id: NodeId): MemberAttributes | null {
  // Users choose the node ids, and one may equal the name of an inherited property.
  if (!Object.hasOwn(attributes, id)) return null;
  // Only `encodeAttributes` writes these texts.
  return JSON.parse(attributes[id] ?? "null") as MemberAttributes | null;
}

function groupAttributesOf({ attributes }: Configuration): GroupSettings & { readonly repair?: unknown } {
  // Only `groupAttributesWith` and `repairChange` write this text.
  return JSON.parse(attributes[wholeGroup] ?? "{}") as GroupSettings;
}

export function settingsOf(configuration: Configuration): GroupSettings {
  const { repair: _, ...settings } = groupAttributesOf(configuration);
  return settings;
}

/**
 * Returns the group's attributes with the given `settings`, and with the marks in `changed` merged into the existing
 * marks. The state of the group's repair is kept.
 */
export function groupAttributesWith(
  configuration: Configuration,
  settings = settingsOf(configuration),
  changed?: GroupMarks,
): string {
  const { marks: before, repair } = groupAttributesOf(configuration);
  const marks = changed === undefined ? before : { ...before, ...changed };
  return JSON.stringify({ ...settings, marks, repair });
}

/**
 * Returns the configuration change that stores the result of `groupAttributesWith`. It has the form of a removal of the
 * id `wholeGroup`, which changes no member.
 */
export function settingsChange(...args: Parameters<typeof groupAttributesWith>): ConfigurationChange {
  return {
    changes: [{ type: "remove", id: wholeGroup, attributes: groupAttributesWith(...args) }],
    transition: "auto",
  };
}

/** Returns the location hint of a node in wrangler.toml. */
export type HintOf = (id: NodeId) => string | undefined;

/** Returns a node's location hint: the one that it was added with, or else the one in wrangler.toml. */
export function locationHintOf(configuration: Configuration, id: NodeId, listed: HintOf): string | undefined {
  const attributes = attributesOf(configuration, id);
  return attributes === null ? listed(id) : attributes.locationHint;
}

/**
 * Returns the members with their roles. In a joint configuration, the new voters count as voters, and so do the
 * outgoing voters unless they are becoming learners.
 */
export function memberStatuses(configuration: Configuration, listed: HintOf): readonly MemberStatus[] {
  const { voters, outgoing, learnersNext, promoting } = configuration;
  return members(configuration).map((id) => {
    const votes = voters.includes(id) || (outgoing.includes(id) && !learnersNext.includes(id));
    const status: MemberStatus = { id, role: votes ? "voter" : "learner", promoting: promoting.includes(id) };
    const locationHint = locationHintOf(configuration, id, listed);
    return locationHint === undefined ? status : { ...status, locationHint };
  });
}
