/** Mutants of the key-value store: its idempotency, its index and its transactions. */

import type { Sql } from "../../../src/support/sql/sql.ts";
import type { CommittedCommand } from "../../../src/node/state-machine.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import type { TxnOperation } from "../../../src/store/model/model.ts";
import { Authors } from "../../../src/store/machine/mvcc/authors.ts";
import { Commands } from "../../../src/store/machine/commands.ts";
import { HistoryCompaction } from "../../../src/store/machine/mvcc/compaction.ts";
import { History } from "../../../src/store/machine/mvcc/history.ts";
import { KeyIndex } from "../../../src/store/machine/mvcc/key-index.ts";
import {
  exists,
  type KeyState,
  keyStateOf,
  type KeyStateRow,
  type ScanOptions,
} from "../../../src/store/machine/mvcc/key-state.ts";
import { bytesFromLatin1 } from "../../../src/store/model/key-text.ts";
import { PastView } from "../../../src/store/machine/mvcc/past-view.ts";
import { PendingDeletions } from "../../../src/store/machine/mvcc/pending-deletions.ts";
import { IdempotencyTable } from "../../../src/store/machine/idempotency/idempotency-table.ts";
import type { Meta } from "../../../src/store/machine/schema.ts";
import type { StoreParts } from "../../../src/store/machine/store-parts.ts";
import { Usages } from "../../../src/store/machine/space/usage.ts";
import { Sessions } from "../../../src/store/machine/idempotency/sessions.ts";
import { SqlSnapshots } from "../../../src/node/snapshot/sql-snapshots.ts";
import { interceptStorage } from "./disk/recording-storage.ts";
import { withWholeStore } from "./draw-settings.ts";
import { type Mutant, withManyLeaders } from "./mutants.ts";
import { type Insides, patchMethod } from "./patch.ts";
import type { Settings, StoreSettings } from "./settings.ts";

export const storeMutants: readonly Mutant[] = [
  {
    name: "a snapshot lacks the idempotency keys",
    hazard: 31,
    withinSeeds: 50,
    adjust: withSentStores,
    install: () => leaveOutOfSnapshots("kv_remembered"),
  },
  {
    name: "a snapshot lacks the keys of leases",
    hazard: 31,
    withinSeeds: 50,
    adjust: withSentStores,
    install: () => leaveOutOfSnapshots("kv_lease_keys"),
  },
  {
    name: "a crash leaves half of a large deletion",
    hazard: null,
    withinSeeds: 100,
    adjust: withLargeDeletions,
    install: () => patchMethod(PendingDeletions.prototype, "read", () => []),
  },
  {
    name: "a snapshot lacks the rest of a large deletion",
    hazard: 31,
    withinSeeds: 200,
    adjust: (settings) => withLargeDeletions(withSentStores(settings)),
    install: () => leaveOutOfSnapshots("kv_deletions"),
  },
  {
    name: "a retry with the same idempotency key takes effect again",
    hazard: 31,
    withinSeeds: 50,
    adjust: withRepetitions,
    install: () => patchMethod(IdempotencyTable.prototype, "lookup", () => undefined),
  },
  {
    name: "a retry in a session takes effect again",
    hazard: 31,
    withinSeeds: 100,
    adjust: withRepetitions,
    install: () => patchMethod(Sessions.prototype, "findCommand", () => undefined),
  },
  {
    name: "a restarted node loses its sessions",
    hazard: 31,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () =>
      patchMethod(Sessions.prototype, "open", (self, inputs, original) => {
        const isOpen = original(...inputs);
        sqlOf(self).exec("DELETE FROM kv_sessions WHERE id = ?", String(inputs[0]));
        return isOpen;
      }),
  },
  {
    name: "a command does not extend its session",
    hazard: 31,
    withinSeeds: 200,
    adjust: withBusyStores,
    install: () =>
      patchMethod(Sessions.prototype, "use", (self, [id, nowMs]) => {
        const session = (self["sessions"] as Map<unknown, { usedMs: number; ttlMs: number }>).get(id);
        return session !== undefined && Number(nowMs) < session.usedMs + session.ttlMs;
      }),
  },
  {
    name: "a restarted node applies its last commands again",
    hazard: 30,
    withinSeeds: 50,
    adjust: withBusyStores,
    tampering: {
      storage: (storage) =>
        interceptStorage(storage, {
          saveAppliedIndex: (index) => storage.saveAppliedIndex(Math.max(0, index - 1)),
        }),
    },
  },
  {
    name: "the index table is marked as complete before it is",
    hazard: 30,
    withinSeeds: 50,
    adjust: withSmallIndexes,
    install: () =>
      patchMethod(KeyIndex.prototype, "mark", (self) => {
        const meta = self["meta"] as Meta;
        meta.mergedPosition = meta.lastPosition;
      }),
  },
  {
    name: "a range contains deleted keys of the index table",
    hazard: null,
    withinSeeds: 50,
    adjust: withSmallIndexes,
    install: () => patchMethod(KeyIndex.prototype, "scan", showDeleted),
  },
  {
    name: "a range counts only the keys of the index table",
    hazard: null,
    withinSeeds: 50,
    adjust: withSmallIndexes,
    install: () =>
      patchMethod(KeyIndex.prototype, "count", (self, inputs, original) => {
        const recent = self["recent"];
        self["recent"] = { placedRange: () => [] };
        const count = original(...inputs);
        self["recent"] = recent;
        return count;
      }),
  },
  {
    name: "a read at a past revision returns the present state",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () =>
      patchMethod(PastView.prototype, "lookUp", (_self, [states]) => (states as readonly KeyState[]).filter(exists)),
  },
  {
    name: "a compaction deletes the newest version of a key",
    hazard: null,
    withinSeeds: 50,
    adjust: withCompactions,
    install: () =>
      patchMethod(History.prototype, "delete", (self, [positions], original) => {
        const [newest] = sqlOf(self).exec<{ last: number }>("SELECT max(position) AS last FROM kv_revisions").toArray();
        return original([...(positions as readonly number[]), newest?.last ?? 0]);
      }),
  },
  {
    name: "a compaction deletes versions that were replaced after its revision",
    hazard: null,
    withinSeeds: 100,
    adjust: withCompactions,
    install: () =>
      patchMethod(HistoryCompaction.prototype, "lastPosition", (self, _inputs, original) => {
        const { meta } = self["parts"] as { readonly meta: Meta };
        return meta.compactRevision === 0 ? original() : meta.lastPosition;
      }),
  },
  {
    name: "a compaction deletes rows that the index table does not include yet",
    hazard: null,
    withinSeeds: 50,
    adjust: (settings) => withStore(withSmallIndexes(settings), { compactionRate: 0.1 }),
    install: () =>
      patchMethod(HistoryCompaction.prototype, "step", (_self, inputs, original) => {
        const undo = patchMethod(KeyIndex.prototype, "mergeUpTo", () => {});
        try {
          return original(...inputs);
        } finally {
          undo();
        }
      }),
  },
  {
    name: "a refused transaction takes effect in part",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () =>
      patchMethod(Commands.prototype, "txn", (_self, [given, ...rest], original) => {
        const outcome = original(given, ...rest);
        const { success } = given as TxnOperation;
        const isRefused = statusOf(outcome) === "refused";
        if (isRefused) original({ ...(given as TxnOperation), success: success.slice(0, 1) }, ...rest);
        return outcome;
      }),
  },
  {
    name: "a nested transaction sees the writes of the outer one in its comparisons",
    hazard: null,
    withinSeeds: 100,
    adjust: withBusyStores,
    install: () => patchMethod(Commands.prototype, "txn", compareLate),
  },
  {
    name: "a transaction takes the wrong branch when a comparison with a missing key holds",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () =>
      patchMethod(Commands.prototype, "txn", (_self, [given, ...rest], original) => {
        const txn = given as TxnOperation;
        const isOfMissing = txn.compares.some((compare) => compare.target === "mod" && compare.operand === 0);
        return original(isOfMissing ? { ...txn, success: txn.failure } : txn, ...rest);
      }),
  },
  {
    name: "a quota is judged when a command is proposed",
    hazard: null,
    withinSeeds: 50,
    adjust: withOrigins,
    install: () => {
      // Commands that are proposed together are applied together.
      const known = new WeakMap<object, Map<unknown, unknown>>();
      const undo = patchMethod(Usages.prototype, "ofPrefix", (self, [prefix], original) => {
        const before = known.get(self) ?? new Map<unknown, unknown>();
        known.set(self, before.set(prefix, before.get(prefix) ?? original(prefix)));
        return before.get(prefix);
      });
      const undoApply = patchMethod(KeyValueMachine.prototype, "apply", (self, inputs, original) => {
        known.delete((self["parts"] as StoreParts).usages);
        return original(...inputs);
      });
      return () => {
        undoApply();
        undo();
      };
    },
  },
  {
    name: "a compaction forgets an author whose rows remain",
    hazard: null,
    withinSeeds: 50,
    adjust: (settings) => withStore(withOrigins(settings), { compactionRate: 0.1 }),
    install: () =>
      patchMethod(Authors.prototype, "compact", (self, [deleted]) => {
        const run = "SELECT max(position) AS first FROM kv_authors WHERE position <= ?";
        for (const position of deleted as readonly number[]) {
          const [found] = sqlOf(self).exec<{ first: number | null }>(run, position).toArray();
          if (typeof found?.first === "number") (self as { delete?: Delete }).delete?.([found.first]);
        }
      }),
  },
  {
    name: "a snapshot lacks the authors",
    hazard: 31,
    withinSeeds: 50,
    adjust: (settings) => withStore(withSentStores(settings), { originRate: 0.5 }),
    install: () => leaveOutOfSnapshots("kv_authors"),
  },
  {
    name: "a batch's counters are not stored",
    hazard: 38,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () =>
      patchMethod(KeyValueMachine.prototype, "apply", (self, [given], original) => {
        const results = original(given);
        const last = (given as readonly CommittedCommand[]).at(-1);
        // Only some batches are affected. Otherwise the first one would reveal the bug.
        const isChosen = (last?.index ?? 0) % 5 === 0;
        if (isChosen) sqlOf(self).exec("UPDATE kv_meta SET revision = revision - 1 WHERE revision > 1");
        return results;
      }),
  },
];

/** Three voters with constant faults, under clients and watchers of the whole store. */
export function withBusyStores(settings: Settings): Settings {
  const whole = withWholeStore(withManyLeaders(settings));
  return withStore(whole, { watchers: 2, compactionRate: 0.03 });
}

export function withStore(settings: Settings, changes: Partial<StoreSettings>): Settings {
  return settings.store === null ? settings : { ...settings, store: { ...settings.store, ...changes } };
}

/** Many small quotas, and as many authors. */
function withOrigins(settings: Settings): Settings {
  return withStore(withBusyStores(settings), { originRate: 0.7 });
}

type Delete = (positions: readonly number[]) => void;

function withRepetitions(settings: Settings): Settings {
  const busy = withBusyStores(settings);
  return { ...busy, clients: { ...busy.clients, idempotentRate: 1 } };
}

function withSmallIndexes(settings: Settings): Settings {
  const busy = withBusyStores(settings);
  const index = { maxRecentKeys: 3, mergedKeys: 2, maxRecentRows: 6, eraRows: 4, deletedRows: 2 };
  return withStore(busy, { options: { ...busy.store?.options, index } });
}

/** Every deletion of more than one key is large. */
function withLargeDeletions(settings: Settings): Settings {
  const small = withSmallIndexes(settings);
  const index = { maxRecentKeys: 3, mergedKeys: 2, maxRecentRows: 6, eraRows: 4, deletedRows: 1 };
  return withStore(small, { folderRate: 0.3, options: { ...small.store?.options, index } });
}

function withCompactions(settings: Settings): Settings {
  return withStore(withBusyStores(settings), { compactionRate: 0.1 });
}

function withSentStores(settings: Settings): Settings {
  const busy = withRepetitions(settings);
  return { ...busy, limits: { ...busy.limits, keepEntries: 1, keepBytes: 100, maxEntries: 12, maxPageBytes: 1000 } };
}

export function sqlOf(self: Insides): Sql {
  return self["sql"] as Sql;
}

function leaveOutOfSnapshots(table: string): () => void {
  return patchMethod(SqlSnapshots.prototype, "installStaging", (self, inputs, original) => {
    original(...inputs);
    sqlOf(self).exec(`DELETE FROM ${table}`);
  });
}

function statusOf(outcome: unknown): string {
  return (outcome as { readonly result: { readonly status: string } }).result.status;
}

/** Simulates an index in memory without deletions. */
function* showDeleted(
  self: Insides,
  [range, given]: readonly unknown[],
  original: (...inputs: readonly unknown[]) => unknown,
): Generator<KeyState> {
  const options = given as ScanOptions | undefined;
  const states = original(range, { ...options, withDeleted: true }) as Iterable<KeyState>;
  for (const state of states) {
    const { key } = state;
    const isShown = exists(state) || options?.withDeleted === true;
    const indexed = "SELECT * FROM kv_keys WHERE key = ? AND version > 0";
    const rows = isShown ? [] : sqlOf(self).exec<KeyStateRow>(indexed, bytesFromLatin1(key)).toArray();
    yield* isShown ? [state] : rows.map((row) => keyStateOf(row));
  }
}

/** Runs the outer transaction first and the nested ones after it, at the same revision. */
function compareLate(
  self: Insides,
  [given, ...rest]: readonly unknown[],
  original: (...inputs: readonly unknown[]) => unknown,
): unknown {
  const txn = given as TxnOperation;
  const without = (branch: TxnOperation["success"]): TxnOperation["success"] =>
    branch.filter(({ kind }) => kind !== "txn");
  const nested = txn.success.filter((operation) => operation.kind === "txn");
  if (nested.length === 0) return original(given, ...rest);
  const { meta } = self["parts"] as { readonly meta: Meta };
  const before = meta.revision;
  const outcome = original({ ...txn, success: without(txn.success) }, ...rest);
  if (statusOf(outcome) === "refused" || meta.revision === before) return outcome;
  for (const inner of nested) {
    meta.revision = before;
    original(inner, ...rest);
    meta.revision = before + 1;
  }
  return outcome;
}
