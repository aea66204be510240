/** The remains of a state machine: what its tables still have of deleted data, such as history and kept results. */

/** When to delete something, in cluster time. */
export interface ExpiryWindow {
  /** From this time on, a group that is awake anyway deletes it. */
  readonly fromMs: number;
  /** At this time an idle group wakes for it. */
  readonly byMs: number;
}

/** How much longer than `keepDays` remains may stay, so that one wake deletes those of several days. */
export const expirySlackMs = 2 * 86_400_000;

/**
 * These hooks are no timer, because a timer that a deploy has brought would count as an outage of an idle group
 * (`ClusterTime`, rule 9).
 */
export interface RemainsHooks {
  /** Returns when to delete the oldest remains, or null if there are none. A node asks at each start, so it reads few rows. */
  remainsWindow?(timeMs: number, keepMs: number): ExpiryWindow | null;

  /**
   * Returns the next command that deletes expired remains, or null.
   *
   * @param isUnanimous whether every member is known to run 0.11.0 or later
   */
  remainsCommand?(timeMs: number, keepMs: number, isUnanimous: boolean): Uint8Array | null;

  /** Whether a short command of the log has no data of users, so that no node needs to wake for it. */
  isWithoutData?(command: Uint8Array): boolean;

  /** The rules that a command needs if it was only returned with `isUnanimous`. */
  readonly remainsRules?: number;
}

/** Returns the window that opens with the first of these, and closes with the first. */
export function earliestOf(windows: readonly (ExpiryWindow | null)[]): ExpiryWindow | null {
  const given = windows.filter((window) => window !== null);
  if (given.length === 0) return null;
  return { fromMs: Math.min(...given.map(({ fromMs }) => fromMs)), byMs: Math.min(...given.map(({ byMs }) => byMs)) };
}
