/** The names of the groups that `raftctl check` creates and deletes. */

export const scratchGroupPrefix = "raftctl-check-";
