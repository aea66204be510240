/** What a state machine needs from its leader. */

/** For clients that hold a lease or a connection, and so notice an idle group or another leader. */
export interface LeadershipHooks {
  /**
   * The next time at which something ends unless a client renews it. Shortly before, a group with `keepLeader` does not become
   * quiescent early, because an outage would then count as time that has passed. Defaults to `nextTimerMs`.
   */
  nextLeaseEndMs?(): number | null;

  /**
   * Whether a client has to renew something by this cluster time. If it is defined, it decides in place of `nextLeaseEndMs`: a group with
   * `keepLeader` stays active for as long as a renewal is due soon, and otherwise becomes quiescent early.
   */
  needsRenewalBy?(timeMs: number): boolean;

  /**
   * Whether clients would be disconnected or interrupted if another node took over. The leader then puts off the transfers that can wait.
   * If this is defined, the followers of an idle group remember their leader even without `keepLeader`, so that it is elected again.
   */
  readonly needsLeader?: (() => boolean) | undefined;

  /** Called on the leader after each failed call to a node that has stopped responding. It must not write. */
  peerLost?(node: string): void;
}
