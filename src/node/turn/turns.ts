/** The turns of a driver, as its parts see them. */

export interface Turns {
  /** False when this node changes nothing and sends nothing. Then there are no turns. */
  areTaken(): boolean;
  /** Handles an event in a turn. */
  take(nowMs: number, event: () => void): void;
  /** Wakes a quiescent group. */
  wakeGroup(nowMs: number): void;
}
