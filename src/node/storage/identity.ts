/**
 * Identities of nodes and groups.
 *
 * Names are not enough to tell whether two nodes belong together. An object can lose its storage, and a group can be
 * recovered by force, or deleted and created again. So each storage has a random id, and each group has an id of the
 * form `hash.generation.epoch`. A recovery raises the generation, and a creation after a deletion raises the epoch too.
 * The first group of a name has only the hash.
 *
 * Raft's messages travel together with these ids, and `supersedes` decides which of two groups continues. A founding
 * describes how a group begins in place of a deleted one.
 */

import type { MemberSpecification } from "../protocol/calls.ts";
import { epochOf, type Founding, numbersPerMs, startDigits, startMsOf } from "../protocol/membership.ts";
import { type Configuration, simpleConfiguration } from "../../raft/configuration.ts";
import type { Identity, NodeName } from "./storage.ts";

/** The first configuration of a group, with the nodes that wrangler.toml lists. */
export function firstConfiguration(members: readonly MemberSpecification[]): Configuration {
  const ids = (role: MemberSpecification["role"]): string[] =>
    members.filter((member) => member.role === role).map((member) => member.id);
  return simpleConfiguration(ids("voter"), ids("learner"));
}

/** Returns the identity of a node with a new storage. */
export function newIdentity({ group, node }: NodeName, groupId: string, random = Math.random): Identity {
  return { group, node, groupId, storageId: drawId(random) };
}

/**
 * Returns the id of a group that replaces a deleted one. From this id and the group's first configuration, `foundingOf`
 * can rebuild the whole `Founding`.
 */
export function foundedGroupId(group: string, epoch: number, founding: Founding): string {
  const start = founding.startMs.toString(16).padStart(startDigits, "0");
  return `${start}${firstGroupId(group, founding).slice(startDigits)}.${founding.generation}.${epoch}`;
}

/** Returns the founding of a group. Null for the first group of a name, and for a recovered one. */
export function foundingOf({ group, groupId: id }: Identity, { voters, learners }: Configuration): Founding | null {
  const founding = { generation: generationOf(id), startMs: startMsOf(id), voters, learners };
  return foundedGroupId(group, epochOf(id), founding) === id ? founding : null;
}

/** The index after which the log of a founded group begins. */
export function startIndexOf({ startMs }: Founding): number {
  return startMs * numbersPerMs;
}

/**
 * Returns the identity of a recovered group. Its generation is the time of the recovery, in seconds since 1970, and
 * always higher than the former group's. The id begins with the milliseconds. So of two recoveries of one group, the
 * later one wins.
 */
export function recoveredGroupId(before: string, random: () => number, systemMs: number): string {
  const milliseconds = Math.floor(systemMs % 1000)
    .toString(16)
    .padStart(3, "0");
  const generation = Math.max(generationOf(before) + 1, Math.floor(systemMs / 1000));
  const id = `${milliseconds}${drawId(random).slice(milliseconds.length)}.${generation}`;
  const epoch = epochOf(before);
  return epoch === 0 ? id : `${id}.${epoch}`;
}

/** Returns the generation of a group: 0 for one that was never recovered. A recovery increases it. */
export function generationOf(id: string): number {
  return Number(id.split(".")[1] ?? 0);
}

/**
 * Whether a group replaces another one of the same name. Of any two recovered groups exactly one does, so all nodes
 * agree which group continues. Groups that were never recovered differ only by their configuration.
 */
export function supersedes(id: string, otherId: string): boolean {
  if (epochOf(id) !== epochOf(otherId)) return epochOf(id) > epochOf(otherId);
  const [generation, otherGeneration] = [generationOf(id), generationOf(otherId)];
  return generation > otherGeneration || (generation === otherGeneration && generation > 0 && id > otherId);
}

/**
 * Returns twelve hexadecimal digits for each node: four for its name, and eight for its storage. The first group of a
 * name always has the same id, so only its storages show that it has begun anew.
 */
export function storagesText(storageIds: Readonly<Record<string, string>>): string {
  const digits = (text: string): string => fnv1a(text, 0x811c_9dc5);
  return Object.entries(storageIds)
    .map(([node, storageId]) => digits(node).slice(4) + digits(storageId))
    .join("");
}

/** Returns 64 random bits as hexadecimal digits. */
export function drawId(random: () => number): string {
  return [random(), random()].map((part) => hex32(Math.floor(part * 0x1_0000_0000))).join("");
}

/** Nodes that were configured with different members get different group ids, so that they do not form one group. */
export function firstGroupId(group: string, { voters, learners }: Pick<Configuration, "voters" | "learners">): string {
  const text = JSON.stringify([group, voters.toSorted(), learners.toSorted()]);
  return fnv1a(text, 0x811c_9dc5) + fnv1a(text, 0x01b3_5d2f);
}

/** The 32-bit FNV-1a hash as hexadecimal digits. It detects accidents, not attacks. */
function fnv1a(text: string, basis: number): string {
  let hash = basis;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x0100_0193);
  return hex32(hash);
}

function hex32(value: number): string {
  return (value >>> 0).toString(16).padStart(8, "0");
}
