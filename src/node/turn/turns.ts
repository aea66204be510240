/** The driver, as its parts see it. */

import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { RequestGate } from "./admission.ts";
import type { Scheduler } from "./scheduler.ts";
import type { Waiters } from "./waiters.ts";

export interface Turns {
  readonly raft: Raft;
  readonly waiters: Waiters;
  readonly gate: RequestGate;
  readonly scheduler: Scheduler;
  /** False when this node changes nothing and sends nothing. Then there are no turns. */
  readonly isActive: boolean;
  /** Handles an event in a turn. */
  turn(nowMs: number, event?: () => void): unknown;
  wakeGroup(suspect: NodeId | null, nowMs: number): void;
}
