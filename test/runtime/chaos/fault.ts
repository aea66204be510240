/** The contract of faults, and what they can control: processes, network and load. */

import type { Random } from "../../simulation/core/random.ts";
import type { LinkRule, Network } from "./network.ts";
import type { NodeHandle } from "./node-handle.ts";

export interface Arena {
  readonly nodes: readonly NodeHandle[];
  readonly network: Network;
  readonly random: Random;
  /** The node that last reported to be the leader. */
  leader(): NodeHandle | undefined;
  /** The number of acknowledged writes. */
  acknowledged(): number;
  /** The maximum number of log entries that a node keeps. */
  readonly keptEntries: number;
  /** How many snapshots a node has installed. */
  snapshots(node: NodeHandle): number;
  /** Calls the API at any node that serves; null if none responds. */
  call(method: string, path: string, body?: unknown): Promise<unknown>;
  /** Pauses or resumes the clients. */
  hush(isQuiet: boolean): void;
  /** Waits, at most until the end of the run. */
  sleep(ms: number): Promise<void>;
  /** True when the run ends its faults. */
  isOver(): boolean;
  /** Prints an event. */
  tell(text: string): void;
}

/** In each lane one fault at a time is active. */
export type Lane = "processes" | "network" | "group";

export interface Fault {
  readonly name: string;
  readonly lane: Lane;
  /** Its probability relative to the other faults of its lane. */
  readonly weight: number;
  /** The smallest group in which the fault makes sense. */
  readonly leastNodes: number;
  /** The largest such group; missing if any size will do. */
  readonly mostNodes?: number;
  /** True if other faults would prevent its effect, so it runs alone. */
  readonly alone?: boolean;
  /** The intended effect. */
  readonly aim: string;
  /** Starts the fault, waits, and ends it. Returns true if it had its intended effect. */
  readonly run: (arena: Arena) => Promise<boolean>;
}

export function pickNode({ nodes, random }: Arena): NodeHandle {
  return random.pick(nodes);
}

/** Waits for the condition up to a time limit. Returns whether it holds. */
export async function until(arena: Arena, isTrue: () => boolean, mostMs: number): Promise<boolean> {
  for (let waitedMs = 0; !isTrue() && waitedMs < mostMs && !arena.isOver(); waitedMs += lookMs) {
    await arena.sleep(lookMs);
  }
  return isTrue();
}

/** Mostly waits until another node leads, and a moment longer. Returns whether one does. */
export async function untilDeposed(arena: Arena, leader: NodeHandle | undefined): Promise<boolean> {
  const { random } = arena;
  if (random.chance(0.7)) await until(arena, () => arena.leader() !== leader, maxElectionMs);
  await arena.sleep(random.between(0, 2000));
  return leader !== undefined && arena.leader() !== leader;
}

const maxElectionMs = 5000;
const lookMs = 20;

/** The smallest majority. */
export function pickMajority({ nodes, random }: Arena): NodeHandle[] {
  return random.shuffle(nodes).slice(0, Math.floor(nodes.length / 2) + 1);
}

/** Isolates a node from all others, or applies another rule. Returns a function that ends this. */
export function cutOff(
  { network }: Arena,
  { id }: NodeHandle,
  rule: Partial<LinkRule> = { blocked: true },
): () => void {
  return network.impose({ rule, applies: (from, to) => (from === id) !== (to === id) });
}

export function namesOf(nodes: readonly NodeHandle[]): string {
  return nodes.map(({ id }) => id).join(", ");
}
