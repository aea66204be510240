/** Mutants of sending and installing snapshots. */

import type { EncodedPage } from "../../../src/node/snapshot/snapshot-store.ts";
import { TableCut } from "../../../src/support/sql/table-cut.ts";
import type { RaftLog } from "../../../src/raft/log.ts";
import type { Snapshot } from "../../../src/raft/message.ts";
import { Raft } from "../../../src/raft/raft.ts";
import { MemorySnapshots } from "./disk/memory-snapshots.ts";
import { type Mutant, withManyLeaders } from "./mutants.ts";
import { patchMethod } from "./patch.ts";
import type { Settings } from "./settings.ts";

export const snapshotMutants: readonly Mutant[] = [
  {
    name: "a snapshot changes while it is being sent",
    hazard: 18,
    withinSeeds: 100,
    adjust: (settings) => ({ ...withSnapshots(settings), storage: "sqlite" }),
    install: () => patchMethod(TableCut.prototype, "saveRow", () => "SELECT 1;"),
  },
  {
    name: "an incomplete snapshot is installed",
    hazard: 18,
    withinSeeds: 100,
    adjust: withSnapshots,
    install: () =>
      patchMethod(MemorySnapshots.prototype, "readCut", (_self, [maxBytes], read) => {
        return { ...(read(maxBytes) as EncodedPage), done: true };
      }),
  },
  {
    name: "a snapshot has the index of the last entry instead of the applied index",
    hazard: 42,
    withinSeeds: 100,
    adjust: withSnapshots,
    install: () =>
      patchMethod(Raft.prototype, "snapshot", (self, _inputs, snapshot) => {
        const { lastIndex } = self["log"] as RaftLog;
        return { ...(snapshot() as Snapshot), index: lastIndex };
      }),
  },
  {
    name: "a leader waits forever for a lost snapshot response",
    hazard: 20,
    withinSeeds: 100,
    adjust: withSnapshots,
    install: () => patchMethod(Raft.prototype, "reportSnapshot", () => {}),
  },
];

/** Logs and pages so small that a node that was away receives a snapshot in many pages. */
function withSnapshots(settings: Settings): Settings {
  const limits = { ...settings.limits, keepEntries: 1, keepBytes: 100, maxPageBytes: 100 };
  return { ...withManyLeaders(settings), limits };
}
