/** The metrics that a node publishes, as Prometheus text (exposition format 0.0.4). */

import type { Raft } from "../../raft/raft.ts";
import type { Driver } from "../turn/driver.ts";
import type { StoreStatus } from "../../protocol/calls.ts";

const secondBounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10] as const;
const sizeBounds = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024] as const;

/** The values that are read when the metrics are requested. */
export interface MetricsSource {
  readonly driver: Driver;
  readonly rowsWritten: number;
  /** How often the alarm was set. */
  readonly alarmsSet: number;
  readonly incarnation: number;
  readonly store: StoreStatus;
  readonly isPaused: boolean;
}

const counted = {
  heartbeats_missed_total: "Heartbeats sent as leader whose call failed, by peer.",
  peer_calls_total: "Calls to peers, by peer and result.",
  configuration_changes_total: "Configurations that came into force at this node.",
  membership_changes_refused_total: "Changes of the members that this node did not make, by reason.",
  transfers_total: "Transfers of leadership that this leader began, by how they ended.",
  frames_refused_total: "Frames of peers that this node refused, by reason.",
  requests_refused_total: "Reads and writes of clients that this node refused for lack of time or room, by reason.",
  snapshots_sent_total:
    "Snapshots whose sending has ended, by peer and result. A failed one resumes at a later heartbeat.",
  snapshots_installed_total: "Snapshots that have replaced this node's state.",
  snapshot_bytes_total: "Bytes of pages of snapshots, by direction.",
  compacted_entries_total: "Log entries that were deleted because the state includes them.",
  state_checks_total: "Comparisons of a part of the members' states that this leader has made, by result.",
  rebuilds_total: "Snapshots that have replaced a state that differed from the majority's.",
};

const histograms = {
  commit_seconds: ["From the proposal at this leader until it was committed and applied.", secondBounds],
  read_seconds: ["From the arrival of a client's read at this node until its answer.", secondBounds],
  apply_delay_seconds: ["From the storing of an entry here until it was applied.", secondBounds],
  batch_entries: ["Entries written to the log in one transaction.", sizeBounds],
} as const;

const roles = ["follower", "preCandidate", "candidate", "leader"] as const;

type Read = (source: MetricsSource & { raft: Raft; counters: Raft["counters"] }) => number | boolean | Sample[];

/** Gauges, and counters if their names end with `_total`. */
const observed: Readonly<Record<string, readonly [help: string, read: Read]>> = {
  role: [
    "1 for the role that the node has, 0 for the others.",
    ({ raft }) => roles.map((role) => ({ labels: { role }, value: Number(raft.role === role) })),
  ],
  quiescent: [
    "1 while the group is idle. It may have no leader then, and elects one for the next request.",
    ({ raft }) => raft.quiescent,
  ],
  term: ["The node's term.", ({ raft }) => raft.term],
  log_first_index: ["The first entry in the log.", ({ raft }) => raft.log.firstIndex],
  log_last_index: ["The last entry in the log.", ({ raft }) => raft.log.lastIndex],
  commit_index: ["The last committed entry.", ({ raft }) => raft.log.commitIndex],
  applied_index: ["The last applied entry.", ({ raft }) => raft.log.appliedIndex],
  incarnation: ["How often the node has started.", ({ incarnation }) => incarnation],
  store_bytes: ["The used size of the node's storage.", ({ store }) => store.bytes],
  store_limit_bytes: ["What the node may store.", ({ store }) => store.limit],
  store_full_seconds: [
    "When writes will be refused at the present rate. Absent if the storage is not growing.",
    ({ store }) => (store.fullInMs === null ? [] : store.fullInMs / 1000),
  ],
  paused: ["1 while the node waits after repeated failures.", ({ isPaused }) => isPaused],
  divergent: ["1 while the node's state differs from the majority's.", ({ driver }) => driver.replica.isDivergent],
  disputed: [
    "1 while this leader finds different states, and none has a majority.",
    ({ driver }) => driver.replica.divergence?.state === "disputed",
  ],
  subscribers: ["Streams and WebSockets that this node serves.", ({ driver }) => driver.subscriptions.count],
  pre_votes_started_total: ["Pre-votes started since the node started.", ({ counters }) => counters.preVotesStarted],
  elections_started_total: ["Elections started since the node started.", ({ counters }) => counters.electionsStarted],
  elections_won_total: ["Elections won since the node started.", ({ counters }) => counters.electionsWon],
  heartbeats_sent_total: ["Heartbeats sent since the node started.", ({ counters }) => counters.heartbeatsSent],
  alarms_set_total: [
    "How often the alarm was set since the node started: each is a row written.",
    ({ alarmsSet }) => alarmsSet,
  ],
  rows_written_total: [
    "Rows written to storage since the node started, as Cloudflare bills them.",
    ({ rowsWritten }) => rowsWritten,
  ],
};

/** The names of all metrics begin with `durable_raft_`. */
export class NodeMetrics {
  private readonly registry = new MetricsRegistry();
  private readonly counters = new Map<string, Counter>();
  private readonly histograms = new Map<string, Histogram>();

  constructor(source: () => MetricsSource) {
    const { registry } = this;
    for (const [name, help] of Object.entries(counted)) {
      this.counters.set(name, registry.counter(`durable_raft_${name}`, help));
    }
    for (const [name, [help, bounds]] of Object.entries(histograms)) {
      this.histograms.set(name, registry.histogram(`durable_raft_${name}`, help, bounds));
    }
    for (const [name, [help, read]] of Object.entries(observed)) {
      registry.observed(name.endsWith("_total") ? "counter" : "gauge", `durable_raft_${name}`, help, () => {
        const now = source();
        const value = read({ ...now, raft: now.driver.raft, counters: now.driver.raft.counters });
        return Array.isArray(value) ? value : [{ value: Number(value) }];
      });
    }
  }

  count(name: keyof typeof counted, labels?: Labels, amount?: number): void {
    this.counters.get(name)?.add(labels, amount);
  }

  observe(name: keyof typeof histograms, value: number): void {
    this.histograms.get(name)?.observe(value);
  }

  text(base: Labels): string {
    return this.registry.text(base);
  }
}

export type Labels = Readonly<Record<string, string>>;

/** Returns the lines of the samples of one metric. */
interface Family {
  lines(name: string, base: Labels): string[];
}

/** A set of metrics; all its samples carry the same base labels. */
export class MetricsRegistry {
  private readonly families: ((base: Labels) => string[])[] = [];

  counter(name: string, help: string): Counter {
    return this.add("counter", name, help, new Counter());
  }

  histogram(name: string, help: string, bounds: readonly number[]): Histogram {
    return this.add("histogram", name, help, new Histogram(bounds));
  }

  /** Adds a value that is read when the metrics are requested. */
  observed(type: "counter" | "gauge", name: string, help: string, read: () => readonly Sample[]): void {
    this.add(type, name, help, { lines: (_, base) => read().map((sample) => line(name, base, sample)) });
  }

  text(base: Labels): string {
    return `${this.families.flatMap((lines) => lines(base)).join("\n")}\n`;
  }

  private add<F extends Family>(type: string, name: string, help: string, family: F): F {
    this.families.push((base) => [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`, ...family.lines(name, base)]);
    return family;
  }
}

export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
}

export class Counter implements Family {
  private readonly values = new Map<string, { readonly labels: Labels; value: number }>();

  add(labels: Labels = {}, amount = 1): void {
    const key = JSON.stringify(labels);
    const known = this.values.get(key);
    if (known === undefined) this.values.set(key, { labels, value: amount });
    else known.value += amount;
  }

  lines(name: string, base: Labels): string[] {
    return [...this.values.values()].map((sample) => line(name, base, sample));
  }
}

export class Histogram implements Family {
  private readonly bounds: readonly number[];
  /** The last one is that of the values beyond all bounds. */
  private readonly counts: number[] = [];
  private sum = 0;

  /** @param bounds the upper bounds of the buckets, in increasing order */
  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
  }

  observe(value: number): void {
    this.sum += value;
    const bucket = this.bounds.findLastIndex((bound) => bound < value) + 1;
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1;
  }

  lines(name: string, base: Labels): string[] {
    let cumulative = 0;
    const buckets = [...this.bounds, "+Inf"].map((bound, at) => {
      cumulative += this.counts[at] ?? 0;
      return line(`${name}_bucket`, base, { labels: { le: String(bound) }, value: cumulative });
    });
    return [
      ...buckets,
      line(`${name}_sum`, base, { value: this.sum }),
      line(`${name}_count`, base, { value: cumulative }),
    ];
  }
}

function line(name: string, base: Labels, { labels, value }: Sample): string {
  const pairs = Object.entries({ ...base, ...labels }).map(([label, text]) => `${label}="${escape(text)}"`);
  return `${name}{${pairs.join(",")}} ${value}`;
}

function escape(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}
