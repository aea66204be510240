/** Runs that have broken a promise, which `npm run simulate -- system --known` repeats. */

export interface KnownSeed {
  readonly seed: number;
  readonly plot: string;
  /** The effect for a user. */
  readonly says: string;
}

export const knownSeeds: readonly KnownSeed[] = [
  {
    seed: 11,
    plot: "demote.7018 demote.6973 rest.7616",
    says: "a new isolate finds no leader of a quiescent group while learners respond before the voters: it asks none of the voters to start an election",
  },
  {
    seed: 104030,
    plot: "watch.2249 first-put.6551 watch.4100 recover.7313 rest.5880 acquire.2399 recover.2989",
    says: "two groups that were recovered from different survivors, one after the other, give the same revisions and fencing tokens to their clients",
  },
  {
    seed: 106863,
    plot: "grant.7409 ambush.7546 put.8550 put-if-unchanged.754 put-if-unchanged.2121 recover.9265 recover.2690 put-if-unchanged.6951 put.6460",
    says: "of two recoveries within a second, the earlier one wins",
  },
  {
    seed: 300019,
    plot: "small-disks.2680 fill.6041 cut-off.2879 overwrite.6306",
    says: "a node has no room for the snapshot that it needs, and no status says so",
  },
  {
    seed: 67003028,
    plot: "grant.212 first-acquire.3163 first-acquire.8809 rest.9583 ambush.1763 rush.5954 rest.1961 get.3848 rest.3069",
    says: "a node that hears its leader, but is not heard by it, keeps clients waiting that are next in line",
  },
  {
    seed: 82003166,
    plot: "first-acquire.3592 watch.9900 first-acquire.6601 rest.1138 cut-off.2391 revoke.1516 heal.3172 put.6184 crash.9838 cut-off.1719 put.3328",
    says: "the next in line learns of its turn a minute late, because the second of two lost reads may take all of its time",
  },
  {
    seed: 83007187,
    plot: "watch.6913 watch.9962 watch.19 rest.1918 wipe.3499",
    says: "a new isolate finds no leader of a quiescent group whose leader has lost its storage, while a learner responds before the voters",
  },
  {
    seed: 956791,
    plot: "on-network.0 first-acquire.714 recover.1928 put-and-get.3185 other-side.1786 count-keyless.3425 remove.134 revoke.3787",
    says: "the former majority removes the survivor of a recovery, and neither group learns of the other",
  },
  {
    seed: 2100447,
    plot: "on-network.0 watch.3648 watch.4705 recover.1702 put-if-unchanged.9919 pause.438 put.4432 recover.5420 delete.5904 large-numbers.0",
    says: "a second recovery, seconds after the first, loses a write that a watch has received: the check must allow that",
  },
  {
    seed: 7261,
    plot: "repairing.4741 first-put.7433 strike-step.2099 return.7006 wait.946 lose-region.8756 strike-step.3774 lose-node.940 ambush.3614 wait.6545",
    says: "a leader that has lost its storage to another instance takes a step of a repair, and ends: the check must allow that",
  },
  {
    seed: 8194880,
    plot: "tenant-recover.3541 tenant-cut.4681 tenant-delete.4091",
    says: "a deletion reaches only a node that a recovery has excluded, and needs its repetition: the check must allow that",
  },
  {
    seed: 8182538,
    plot: "on-network.0 repairing.8472 rest.4381 lose-node.8113 ambush.9254 return.9436 wait.4163 cut-off.1368 lose-node.3663 lag.8842 meddle.2187 settle.5215",
    says: "a leader whose clock jumps after it has woken rests again before it has examined a lost member",
  },
  {
    seed: 8171220,
    plot: "on-network.0 first-acquire.986 recover.1065 recover.2428 pause.9140 acquire.9483 acquire.2302",
    says: "a recovery from a deposed leader commits a lease whose id its successor has given away: the check must allow that",
  },
  {
    seed: 850153,
    plot: "on-network.0 first-acquire.2805 first-acquire.9078 recover.2451 rush.9043 rest.8184 large-numbers.0",
    says: "a recovery from a deposed leader commits a write whose condition has failed at its successor: the check must allow that",
  },
  {
    seed: 8130753,
    plot: "wipe.4187 recover.6146 large-numbers.0",
    says: "an emptied node of a group that was created again is recovered without its epoch, and Workers then ignore the nodes that replace it",
  },
  {
    seed: 8195904,
    plot: "on-network.6272 far.7975 nine-voters.585 get.9906 read-behind.5830 hang.5876 hang-and-lose.7642 world-routing.0 keep-leader.0 large-numbers.0",
    says: "the probes of a follower that was cut off wait behind its lost calls, so it takes over from a healthy leader",
  },
  {
    seed: 8240312,
    plot: "far.1338 slow-steps.2101 lag.632 replace.1093 read-long.3517 keep-leader.0",
    says: "followers whose clocks lag give their probes no time, so a long read costs a healthy leader its term",
  },
];
