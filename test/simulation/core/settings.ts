/** The settings of a simulated world: its members, its speeds and its faults. */

import type { StoreOptions } from "../../../src/store/machine/machine.ts";
import type { NodeId } from "../../../src/raft/entry.ts";
import { defaultSnapshotLimits, type SnapshotLimits } from "../../../src/node/snapshot/snapshots.ts";
import { defaultOptions, type RaftOptions } from "../../../src/raft/options.ts";

/** The state machine and its disk: a small one in memory, or the key-value store on SQLite. */
export type StorageKind = "memory" | "sqlite";

/** Rates are probabilities from 0 to 1; times are milliseconds. */
export interface NetworkSettings {
  /** The minimum latency in one direction, and the mean of the random part. */
  readonly latencyMs: number;
  readonly jitterMs: number;
  readonly lossRate: number;
  /** The probability that a call arrives twice. */
  readonly duplicateRate: number;
  /** The probability of an extra delay, and its mean. */
  readonly strayRate: number;
  readonly strayMs: number;
  /** The probability that a caller learns of a failed call at once, and that it treats silence as a response. */
  readonly errorRate: number;
  readonly silenceRate: number;
  readonly callTimeoutMs: number;
}

export interface DiskSettings {
  /** The mean time until a write is durable. */
  readonly flushMs: number;
  /** The probability that a write takes ten times as long. */
  readonly slowRate: number;
}

export interface ClockSettings {
  /** The maximum offset of a clock. */
  readonly skewMs: number;
  /** The maximum drift of a clock, as a fraction. */
  readonly driftRate: number;
}

export interface AlarmSettings {
  /** The mean delay. */
  readonly lateMs: number;
  readonly veryLateRate: number;
  readonly veryLateMs: number;
  readonly twiceRate: number;
  /** The probability that a crash loses the alarm. */
  readonly lossRate: number;
}

export interface ClientSettings {
  readonly count: number;
  /** The mean time between two operations of one client. */
  readonly thinkMs: number;
  readonly keys: number;
  readonly valueBytes: number;
  /** The timeout of one attempt. */
  readonly patienceMs: number;
  /** The probability that a write is safe to repeat. */
  readonly idempotentRate: number;
  /** The probability that a client asks a random node instead of the leader that it knows. */
  readonly strayRate: number;
}

/** Clients of the whole key-value store. They replace those that read and write single keys. */
export interface StoreSettings {
  readonly options: StoreOptions;
  readonly watchers: number;
  /** The maximum time to live of leases and sessions. */
  readonly maxTtlMs: number;
  /** The probability that a client compacts the history. */
  readonly compactionRate: number;
  /** The probability that a command fills a folder with many keys, or deletes it. Missing: none does. */
  readonly folderRate?: number;
  /** The probability that a command has an origin. Drawn for each world if it is missing. */
  readonly originRate?: number;
  /** Nodes that start before this time agree only to the rules of the previous format. Missing: none do. */
  readonly raisedAtMs?: number;
}

export const faultKinds = [
  "crash",
  "crash in a turn",
  "deploy",
  "eviction",
  "twin",
  "pause",
  "partition",
  "isolation",
  "one-way cut",
  "clogged link",
  "loss storm",
  "slow disk",
  "clock jump",
  "transfer",
  "healing",
  "member change",
  "removal",
  "wipe",
  "version change",
  "desertion",
] as const;
export type FaultKind = (typeof faultKinds)[number];

export interface FaultSettings {
  /** The cluster time that a fault may lose beyond its duration. Only for worlds in which each fault has a duration. */
  readonly maxLossMs?: number;
  /** The mean time between two faults; infinite if there are none. */
  readonly everyMs: number;
  /** The relative frequency of each kind. */
  readonly weights: Readonly<Record<FaultKind, number>>;
  /** The mean duration of a fault. */
  readonly lastsMs: number;
  /** Whether followers also take their leader for failed at random times, with or without a reason. */
  readonly suspicions?: boolean;
}

/** The settings of a search, as `Priorities` uses them. Times are milliseconds. */
export interface SearchSettings {
  /** The mean time between two changes of the priorities. */
  readonly everyMs: number;
  /** The mean length of the times with requests, and of those without; 0 if there are no times without. */
  readonly busyMs: number;
  readonly quietMs: number;
  /** The number of clients that watch the small store. */
  readonly watchers: number;
}

export interface Settings {
  readonly seed: number;
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
  readonly storage: StorageKind;
  /** On SQLite only; null for clients that read and write single keys. */
  readonly store: StoreSettings | null;
  /** Whether writes set timers, for the small store in memory. */
  readonly timers: boolean;
  readonly options: RaftOptions;
  /** How much of the log is kept, and how snapshots are sent. */
  readonly limits: SnapshotLimits;
  readonly network: NetworkSettings;
  readonly disk: DiskSettings;
  readonly clocks: ClockSettings;
  readonly alarms: AlarmSettings;
  readonly clients: ClientSettings;
  readonly faults: FaultSettings;
  /** The duration of the phase with faults. */
  readonly faultyMs: number;
  /** Null if only chance decides the order of events. */
  readonly search: SearchSettings | null;
}

export const noFaults = Object.fromEntries(faultKinds.map((kind) => [kind, 0])) as Record<FaultKind, number>;

/** Returns the names of `count` nodes, starting at `n<first>`. */
export function nodeIds(count: number, first = 1): NodeId[] {
  return Array.from({ length: count }, (_, position) => `n${first + position}`);
}

/** Settings for one machine without random faults and without clients. */
export function calmSettings(voters: number, changes: Partial<Settings> = {}): Settings {
  return {
    seed: 1,
    voters: nodeIds(voters),
    learners: [],
    storage: "memory",
    store: null,
    timers: false,
    limits: defaultSnapshotLimits,
    options: { ...defaultOptions, heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 },
    network: calmNetwork,
    disk: { flushMs: 0.5, slowRate: 0 },
    clocks: { skewMs: 0, driftRate: 0 },
    alarms: { lateMs: 0.5, veryLateRate: 0, veryLateMs: 0, twiceRate: 0, lossRate: 0 },
    clients: { count: 0, thinkMs: 20, keys: 3, valueBytes: 16, patienceMs: 1000, idempotentRate: 1, strayRate: 0 },
    faults: { everyMs: Number.POSITIVE_INFINITY, weights: noFaults, lastsMs: 0 },
    faultyMs: 0,
    search: null,
    ...changes,
  };
}

const calmNetwork: NetworkSettings = {
  latencyMs: 0.5,
  jitterMs: 0.5,
  lossRate: 0,
  duplicateRate: 0,
  strayRate: 0,
  strayMs: 0,
  errorRate: 1,
  silenceRate: 0,
  callTimeoutMs: 1000,
};
