/** Commands whose effect the leader computes alone. */

import type { CommittedCommand } from "../../state-machine.ts";

/** The position in the log of the next entry. */
export interface NextEntry extends Pick<CommittedCommand, "index" | "timeMs"> {
  /** How many steps a command with several of them may take, so that the leader sends heartbeats in time. */
  readonly most: number;
  /** The newest rules that every member knows (`StateMachine.rules`). */
  readonly rules: number;
  /**
   * Announces that `prepare` returns no entries yet. Returns the function to call after this turn, when they are ready. The leader
   * then calls `prepare` again at once.
   */
  readonly postpone?: () => () => void;
  /** What the entries and their effects may take together. Undefined while all members are far from full. */
  readonly space?: FreeSpace | undefined;
}

/** The bytes that the fullest member can still store before each mark. They are negative beyond it. */
export interface FreeSpace {
  /** Up to 90% of its limit, where it counts as full. */
  readonly toFull: number;
  /** Up to 95%. */
  readonly forWrites: number;
  /** Up to 97%. */
  readonly forDeletions: number;
  readonly toLimit: number;
  /** Whether the leader's disk has turned out to be smaller than the configured limit. */
  readonly isDiskLimit: boolean;
}

/** What `prepare` returns last, for a command that does not fit. The leader refuses it with `store_full`. */
export const noSpace: readonly Uint8Array[] = [];
