/** The clock of a Worker under test, in the form that the test keeps across a restart. */

export interface KnownNode {
  readonly group: string;
  readonly node: string;
  /**
   * The cluster time to which the last jump has moved the node's group. It is kept here because the node may have been
   * stopped during that jump, and must catch up when it runs again.
   */
  floorMs: number;
}

export interface ClockState {
  /** How far the clock is ahead of the real time. */
  aheadMs: number;
  /** All nodes that have run, by the id of their object. The platform can't list objects. */
  readonly nodes: Record<string, KnownNode>;
}

/**
 * The name of the global through which a restarted Worker gets the saved state, while its modules load. A request could
 * not bring the state, because an alarm can fire before the first request.
 */
export const stateGlobal = "durableRaftTestClock";
