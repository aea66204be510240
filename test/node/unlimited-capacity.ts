/** The capacity of a node whose storage, like those of its peers, is never short of room. */

import type { Capacity } from "../../src/node/capacity/capacity-keeper.ts";

export const unlimitedCapacity: Capacity = {
  hasAmpleSpace: () => true,
  begin: () => {},
  check: () => 0,
  proposed: () => {},
  whenFull: () => undefined,
  freeSpace: () => undefined,
  limitBytes: () => Number.POSITIVE_INFINITY,
  logBytes: () => Number.POSITIVE_INFINITY,
  shrank: () => {},
  freeBytesWhenFull: () => Number.POSITIVE_INFINITY,
  freeBytes: () => Number.POSITIVE_INFINITY,
  fitsAlone: () => true,
  snapshotRefusal: () => null,
  stagingRefusal: () => null,
};
