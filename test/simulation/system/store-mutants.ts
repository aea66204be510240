/** Deliberate bugs that only the limits of the store, or the creation of a group after its deletion, bring to light. */

import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { KeyIndex } from "../../../src/store/machine/mvcc/key-index.ts";
import type { KeyRange } from "../../../src/store/model/key-text.ts";
import { positionOf } from "../../../src/store/machine/watch/history-position.ts";
import { WatchHub } from "../../../src/store/machine/watch/watch-hub.ts";
import { LifecycleCalls } from "../../../src/node/calls/lifecycle-calls.ts";
import type { NodeName } from "../../../src/node/storage/storage.ts";
import { parseJson } from "../../../src/support/json/json.ts";
import type { FoundRequest } from "../../../src/node/protocol/membership.ts";
import { patchMethod } from "../core/patch.ts";
import type { Mutant } from "./mutants.ts";

export const storeMutants: readonly Mutant[] = [
  {
    name: "each founder begins a group alone, and the later one replaces the other",
    shape: "tenant-put tenant-delete tenant-late tenant-recreate tenant-keep pause tenant-recreate tenant-keep",
    withinSeeds: 10,
    breaks: "what was acknowledged is there",
    install: () =>
      patchMethod(LifecycleCalls.prototype, "found", (_, [name, body], original) => {
        const { epoch } = parseJson(body as Uint8Array) as FoundRequest;
        const startMs = Date.now();
        const founding = {
          generation: Math.floor(startMs / 1000),
          startMs,
          voters: [(name as NodeName).node],
          learners: [],
        };
        return original(name, new TextEncoder().encode(JSON.stringify({ epoch, founding })));
      }),
  },
  {
    name: "the work of a command is counted without the keys in memory, so its outcome depends on a merge",
    shape: "low-limits put-many put-many crash put-many read-past read-past",
    withinSeeds: 10,
    breaks: "replicas are equal",
    install: () =>
      patchMethod(KeyIndex.prototype, "countKnown", (self, [range, most]) =>
        (self as unknown as KeyIndex).countUpTo(range as KeyRange, Number(most)),
      ),
  },
  {
    name: "a command is judged by its length, and outgrows the disk",
    shape: "first-put small-disks copy-values",
    withinSeeds: 10,
    breaks: "a node stays whole",
    install: () =>
      patchMethod(KeyValueMachine.prototype, "addedBytes", (_, [command]) => (command as Uint8Array).length),
  },
  {
    name: "a watch looks up its position after a compaction, and skips changes",
    shape: "overtake-watch overtake-watch",
    withinSeeds: 10,
    breaks: "a watch misses nothing",
    install: () =>
      patchMethod(WatchHub.prototype, "continueAt", (self, [watcher, revision, rows]) => {
        const hub = self as unknown as WatchHub;
        const position = positionOf(hub["parts"].history, Number(revision), Number(rows), hub["published"]);
        hub["fallBehind"](watcher as Parameters<WatchHub["fallBehind"]>[0], position);
      }),
  },
];
