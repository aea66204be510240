/** The progress of a group's repair, which is part of its configuration, so that any leader can continue it. */

import type { Repair } from "../../env.ts";
import { type Configuration, members, wholeGroup } from "../../raft/configuration.ts";
import type { MemberChange, NodeId } from "../../raft/entry.ts";
import { attributesOf, settingsOf } from "./attributes.ts";

export interface Replacement {
  readonly old: NodeId;
  readonly by: NodeId;
  /** Empty for a node without a location hint. */
  readonly region: string;
  /** Whether the old node was a voter. */
  readonly votes: boolean;
  readonly stage: "planned" | "added" | "swapped";
  /** When the stage began. */
  readonly sinceMs: number;
}

/** Times are those of the leaders' wall clocks. They decide only when a change is proposed, never whether it is safe. */
export interface RepairState {
  /** The members that are unreachable or have lost their storage. */
  readonly missing: readonly { readonly id: NodeId; readonly sinceMs: number }[];
  readonly replacement: Replacement | null;
  /** The members after the repair's last step (`fingerprintOf`). Any difference is the work of an operator. */
  readonly fingerprint: string;
  /** No replacement begins or continues before this time. */
  readonly heldUntilMs: number;
  /** How many replacements have ever begun. It gives each new node an unused name. */
  readonly serial: number;
  /** How many replacements have begun since the group was last calm. */
  readonly attempts: number;
  /** The region of each attempt that has failed since the group was last whole. */
  readonly failed: readonly string[];
  /** When the group last became whole. Null if an attempt has begun since. */
  readonly wholeAtMs: number | null;
}

const neverRepaired: RepairState = {
  missing: [],
  replacement: null,
  fingerprint: "",
  heldUntilMs: 0,
  serial: 0,
  attempts: 0,
  failed: [],
  wholeAtMs: null,
};

export const dayMs = 86_400_000;

export function repairStateOf({ attributes }: Configuration): RepairState {
  // Only `repairChange` writes this field.
  return (JSON.parse(attributes[wholeGroup] ?? "{}") as { repair?: RepairState }).repair ?? neverRepaired;
}

/** Returns the change that stores a state, and keeps the group's settings. */
export function repairChange(configuration: Configuration, repair: RepairState): MemberChange {
  return { type: "remove", id: wholeGroup, attributes: JSON.stringify({ ...settingsOf(configuration), repair }) };
}

/** Differs after each change of a member's role or storage. */
export function fingerprintOf(configuration: Configuration): string {
  const { voters, promoting } = configuration;
  const describe = (id: NodeId): string => {
    const role = voters.includes(id) ? "voter" : promoting.includes(id) ? "promoting" : "learner";
    return `${id}:${role}:${attributesOf(configuration, id)?.storageId ?? ""}`;
  };
  return members(configuration).map(describe).join(" ");
}

export function isWhole({ missing, replacement }: RepairState): boolean {
  return missing.length === 0 && replacement === null;
}

/**
 * How long a group may stay quiescent before its repair needs a leader; infinite for a group that is whole. It looks three times
 * during the wait for a missing node. If the repair is overdue, the pauses double, so a group that can't be repaired costs little.
 */
export function maxQuiescenceMs(state: RepairState, { afterMs }: Repair, fromMs: number): number {
  if (isWhole(state)) return Number.POSITIVE_INFINITY;
  const { replacement, missing, heldUntilMs } = state;
  const readyMs = replacement?.sinceMs ?? Math.min(...missing.map(({ sinceMs }) => sinceMs + afterMs));
  const remainingMs = Math.max(readyMs, heldUntilMs) - fromMs;
  return remainingMs > 0 ? Math.min(remainingMs, afterMs / 3) : Math.min(-remainingMs, dayMs);
}
