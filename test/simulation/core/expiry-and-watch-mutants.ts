/** Mutants of the store's leases, compactions and watches. */

import type { CommittedCommand } from "../../../src/node/state-machine.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { decodeCommand, encodeCommand } from "../../../src/store/model/command-codec.ts";
import type { QueryAnswer } from "../../../src/store/model/query-model.ts";
import { Leases } from "../../../src/store/machine/lease/leases.ts";
import type { Steps } from "../../../src/store/machine/steps.ts";
import { Queries } from "../../../src/store/machine/queries.ts";
import type { StoreParts } from "../../../src/store/machine/store-parts.ts";
import { WatchHub } from "../../../src/store/machine/watch/watch-hub.ts";
import { StateMachineTimerSource } from "../../../src/node/turn/state-machine-timer-source.ts";
import { Subscriptions } from "../../../src/node/turn/subscriptions.ts";
import { StateMachineTimer } from "../../../src/raft/state-machine-timer.ts";
import type { Mutant } from "./mutants.ts";
import { type Insides, patchMethod } from "./patch.ts";
import type { FaultKind, Settings } from "./settings.ts";
import { sqlOf, withBusyStores, withStore } from "./store-mutants.ts";

export const expiryAndWatchMutants: readonly Mutant[] = [
  {
    name: "a lease expires early",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () =>
      patchMethod(Leases.prototype, "expired", (_self, [nowMs, limit], original) =>
        original(Number(nowMs) + 300, limit),
      ),
  },
  {
    name: "a change of leader renews all leases",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () => atNewTerms((self, { timeMs }) => renewAll(self, timeMs)),
  },
  {
    name: "a change of leader deletes all leases and keeps their keys",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () =>
      atNewTerms((self) => {
        sqlOf(self).exec("DELETE FROM kv_leases WHERE own_key IS NULL");
        sqlOf(self).exec("DELETE FROM kv_lease_keys");
      }),
  },
  {
    name: "a keep-alive is acknowledged and does not renew the lease",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () => patchMethod(Leases.prototype, "renew", () => {}),
  },
  {
    name: "a revoked lease keeps its keys",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () => patchMethod(Leases.prototype, "keysOf", () => []),
  },
  {
    name: "a key is deleted with a lease that it was detached from",
    hazard: null,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () => patchMethod(Leases.prototype, "detach", () => {}),
  },
  {
    name: "a timer of the store is proposed again before it takes effect",
    hazard: 52,
    withinSeeds: 100,
    adjust: withBusyStores,
    install: () => patchMethod(StateMachineTimer.prototype, "proposed", () => {}),
  },
  {
    name: "a leader ignores new timers",
    hazard: 52,
    withinSeeds: 50,
    adjust: withBusyStores,
    install: () => patchMethod(StateMachineTimerSource.prototype, "changed", () => {}),
  },
  {
    name: "automatic compaction deletes history within the retention limit",
    hazard: null,
    withinSeeds: 50,
    adjust: withRetention,
    install: () =>
      patchMethod(KeyValueMachine.prototype, "timerCommand", (self, _inputs, original) => {
        const command = decodeCommand(original() as Uint8Array);
        const { meta } = self["parts"] as StoreParts;
        const isCompaction = command?.body.kind === "compact";
        return isCompaction ? compactionAt(meta.revision) : original();
      }),
  },
  {
    name: "automatic compaction does not run",
    hazard: null,
    withinSeeds: 50,
    adjust: withRetention,
    install: () =>
      patchMethod(KeyValueMachine.prototype, "nextTimerMs", (self) => (self as { ownTimerMs?: number }).ownTimerMs),
  },
  {
    name: "a checksum depends on the compact revision",
    hazard: null,
    withinSeeds: 50,
    adjust: (settings) => withStore(withBusyStores(settings), { compactionRate: 0.1 }),
    install: () =>
      patchMethod(Queries.prototype, "find", function* (_self, inputs, original) {
        const answer = yield* original(...inputs) as Steps<QueryAnswer>;
        return answer.status === "hash" ? { ...answer, hash: (answer.hash + answer.compactRevision) >>> 0 } : answer;
      }),
  },
  {
    name: "a watch misses its first revision",
    hazard: null,
    withinSeeds: 50,
    adjust: withWatchers,
    install: () =>
      patchMethod(WatchHub.prototype, "begin", (_self, [watcher, start, ...rest], original) =>
        original(watcher, Number(start) > 0 ? Number(start) + 1 : start, ...rest),
      ),
  },
  {
    name: "a watch repeats a revision when it resumes at another node",
    hazard: null,
    withinSeeds: 100,
    adjust: (settings) => withFaults(withWatchers(settings), { eviction: 3, isolation: 1 }),
    install: () =>
      patchMethod(WatchHub.prototype, "nextOf", (_self, inputs, original) => {
        const { revision } = original(...inputs) as { readonly revision: number };
        return { revision: Math.max(1, revision - 1), rows: 0 };
      }),
  },
  {
    name: "a watch loses the changes of a turn that compacts the history",
    hazard: null,
    withinSeeds: 100,
    adjust: (settings) => withStore(withWatchers(settings), { compactionRate: 0.15 }),
    install: () =>
      patchMethod(WatchHub.prototype, "hold", (self) => {
        const { meta } = self["parts"] as StoreParts;
        self["published"] = { revision: meta.revision, lastPosition: meta.lastPosition };
      }),
  },
  {
    name: "a watch of a compacted revision continues with the remaining history",
    hazard: null,
    withinSeeds: 300,
    adjust: (settings) => withStore(withWatchers(settings), { compactionRate: 0.15 }),
    install: () => patchMethod(WatchHub.prototype, "cancel", () => {}),
  },
  {
    name: "a watch follows the state machine that a snapshot has replaced",
    hazard: null,
    withinSeeds: 100,
    adjust: (settings) => {
      const busy = withWatchers(settings);
      return { ...busy, limits: { ...busy.limits, keepEntries: 1, keepBytes: 100, maxEntries: 12 } };
    },
    install: () =>
      patchMethod(Subscriptions.prototype, "published", (self, _inputs, original) => original(self["machine"])),
  },
  {
    name: "a watch receives changes before they are stored",
    hazard: 38,
    withinSeeds: 100,
    adjust: (settings) => ({ ...withWatchers(settings), disk: { flushMs: 20, slowRate: 0.1 } }),
    install: () =>
      patchMethod(KeyValueMachine.prototype, "apply", (self, inputs, original) => {
        const results = original(...inputs);
        (self as unknown as KeyValueMachine).publish();
        return results;
      }),
  },
];

function withRetention(settings: Settings): Settings {
  const busy = withBusyStores(settings);
  const retention = { kind: "age", ageMs: 1000 } as const;
  return withStore(busy, { compactionRate: 0, options: { ...busy.store?.options, retention } });
}

function compactionAt(revision: number): Uint8Array {
  return encodeCommand({ body: { kind: "compact", revision }, idempotency: null });
}

function withWatchers(settings: Settings): Settings {
  return withStore(withBusyStores(settings), { watchers: 4 });
}

function withFaults(settings: Settings, weights: Partial<Record<FaultKind, number>>): Settings {
  return { ...settings, faults: { ...settings.faults, weights: { ...settings.faults.weights, ...weights } } };
}

/** Runs some work before the first command of each term. */
function atNewTerms(act: (self: Insides, command: CommittedCommand) => void): () => void {
  const terms = new WeakMap<Insides, number>();
  return patchMethod(KeyValueMachine.prototype, "applyOne", (self, [given], original) => {
    const command = given as CommittedCommand;
    const known = terms.get(self) ?? command.term;
    if (known !== command.term) act(self, command);
    terms.set(self, command.term);
    return original(command);
  });
}

function renewAll(self: Insides, timeMs: number): void {
  sqlOf(self).exec("UPDATE kv_leases SET expires_at_ms = ? + ttl_ms", timeMs);
  const { leases } = self["parts"] as { readonly leases: unknown };
  (leases as { earliest: unknown }).earliest = undefined;
}
