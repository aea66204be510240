/** The clock of a Worker under test, in the form that the test keeps across a restart. */

export interface KnownNode {
  readonly group: string;
  readonly node: string;
  /** The cluster time that its group has reached by the last jump. The node may have been stopped then. */
  floorMs: number;
}

export interface ClockState {
  /** How far the clock is ahead of the real time. */
  aheadMs: number;
  /** All nodes that have run, by the id of their object. The platform can't list objects. */
  readonly nodes: Record<string, KnownNode>;
}

/** The global that has the state when the Worker's modules load. An alarm can fire before any request could bring it. */
export const stateGlobal = "durableRaftTestClock";
