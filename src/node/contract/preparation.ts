/** What the leader makes of a command before it enters the log. */

import type { CommittedCommand } from "./command.ts";

/** For commands whose effect the leader computes alone. */
export interface PreparationHooks {
  /**
   * Returns what the log stores in place of these commands: one or more entries for each, the last of which has its result, or
   * entries for the first commands only. The leader calls it when it has applied its whole log, and proposes the entries at
   * once, so they meet the present state. So a state machine can compute the effect of a command on the leader alone, by any
   * code, clock and randomness, and let `apply` repeat it on every node. All else that it writes must be undone when it
   * returns. The entries can still be lost with their leader. By default the log stores commands as they are.
   * One batch is replicated at a time, and slow commands make it smaller. The leader refuses a batch of 16 MiB or more, and
   * such a timer blocks all commands until the next deploy. After a failure, the log can have a command's first entries without
   * its last. After `skipEntry`, later entries of the same batch may fail too.
   *
   * @param next the index and time of the first entry
   */
  prepare?(commands: readonly Uint8Array[], next: NextEntry): readonly (readonly Uint8Array[])[];

  /** Whether linearizable reads wait until the prepared entries are applied, because memory has their effects already. */
  readonly readsAwaitLog?: boolean;

  /**
   * Rules that divide the voters into those that know them and the rest. The commands of `prepare` wait until a majority is on this
   * node's side, and meanwhile it passes the leadership to the other side. Missing or null: any leader can prepare commands.
   */
  readonly dividingRules?: number | null;

  /** Whether those commands also wait while any voter is silent, or has exactly the `dividingRules`. */
  readonly needsEveryVoter?: boolean;
}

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
