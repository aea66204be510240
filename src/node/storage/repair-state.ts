/**
 * The progress of a group's repair, which is part of its configuration, so that any leader can continue it.
 *
 * Each step is one entry that changes the members and this state together, so an attempt counts before its object is
 * created. The state names the members that the last step has left. Any difference is an operator's change, which
 * pauses the repair.
 */

import type { Repair } from "../../support/settings/env.ts";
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
  /** Present if the old node is a healthy stand-in, and the replacement returns its seat to the original node. */
  readonly isReturn?: true;
  /** See `Seat.hasLed`. */
  readonly hasLed?: boolean;
}

/** A member as its operator has placed it. */
export interface Seat {
  readonly id: NodeId;
  readonly region: string;
  /** How many voters the operator has placed in that region. */
  readonly voters: number;
  /** Whether its node was the leader until it failed. It then leads again after its return. */
  readonly hasLed?: boolean;
}

/** Work that remains after a replacement: to return a stand-in's seat, or to delete the data of a replaced node. */
export interface Chore {
  readonly id: NodeId;
  readonly sinceMs: number;
  /** The time of the next try. */
  readonly dueMs: number;
}

/** A member that has the seat of another node. */
export interface StandIn extends Chore {
  readonly seat: Seat;
}

/** Times are those of the leaders' wall clocks. They decide only when a change is proposed, never whether it is safe. */
export interface RepairState {
  /** The members that are unreachable or have lost their storage. */
  readonly missing: readonly { readonly id: NodeId; readonly sinceMs: number; readonly hasLed?: boolean }[];
  readonly replacement: Replacement | null;
  /** The members after the repair's last step (`fingerprintOf`). Any difference is the work of an operator. */
  readonly fingerprint: string;
  /** No replacement begins or continues before this time. */
  readonly heldUntilMs: number;
  /** How many replacements have ever begun. It gives each new node an unused name. */
  readonly serial: number;
  /** How many replacements have begun since the group was last whole for a day, or an operator changed its members. */
  readonly attempts: number;
  /** The region of each attempt that has failed since the group was last whole. */
  readonly failed: readonly string[];
  /** When the group last became whole. Null if an attempt has begun since. */
  readonly wholeAtMs: number | null;
  readonly standIns: readonly StandIn[];
  /** The nodes that a repair has removed, and that still have data. */
  readonly replaced: readonly Chore[];
  /**
   * The members that a repair has added, and whose seats are known or were already searched for. Such a search is
   * needed because a leader of 0.3.0 did not store seats.
   */
  readonly traced: readonly NodeId[];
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
  standIns: [],
  replaced: [],
  traced: [],
};

export const dayMs = 86_400_000;

export function repairStateOf({ attributes }: Configuration): RepairState {
  // Only `repairChange` writes this field.
  return { ...neverRepaired, ...(JSON.parse(attributes[wholeGroup] ?? "{}") as { repair?: RepairState }).repair };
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
 * Returns how long a group may stay idle (quiescent) before its repair needs an active leader. While a missing node's
 * time runs, the group wakes three times to look for that node. If the repair is overdue, the pauses double, so a group
 * that can't be repaired costs little.
 *
 * @param choreMs see `nextChoreMs`
 */
export function maxQuiescenceMs(state: RepairState, { afterMs }: Repair, fromMs: number, choreMs: number): number {
  if (isWhole(state)) return choreMs > fromMs ? choreMs - fromMs : Math.min(fromMs - choreMs, dayMs);
  const { replacement, missing, heldUntilMs } = state;
  const readyMs = replacement?.sinceMs ?? Math.min(...missing.map(({ sinceMs }) => sinceMs + afterMs));
  const remainingMs = Math.max(readyMs, heldUntilMs) - fromMs;
  return remainingMs > 0 ? Math.min(remainingMs, afterMs / 3) : Math.min(-remainingMs, dayMs);
}
