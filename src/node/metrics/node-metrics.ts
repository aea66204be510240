/**
 * Counts the events of a node, logs those that an operator should see, and publishes its metrics (Prometheus text
 * 0.0.4).
 */

import type { Configuration } from "../../raft/configuration.ts";
import type { Entry, NodeId } from "../../raft/entry.ts";
import type { Message } from "../../raft/message.ts";
import type { Raft } from "../../raft/raft.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { messageOf } from "../base/refusals.ts";
import type { RoleChange, TransferCause } from "../base/role-change.ts";
import type { Comparison } from "../divergence/note.ts";
import type { ReplicaObserver } from "../divergence/replica.ts";
import type { FrameRefusal } from "../transport/frame.ts";
import type { CallFailure } from "../transport/transport.ts";
import type { Driver, DriverObserver } from "../turn/driver.ts";
import { type StoreStatus, stuckTimerReason } from "../protocol/calls.ts";
import { LeadershipCauses } from "./leadership-causes.ts";
import { log, type LogLine } from "./log-lines.ts";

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
  requests_refused_total: "Reads and writes of clients that this node refused for lack of time or space, by reason.",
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

type Labels = Readonly<Record<string, string>>;

interface Sample {
  /** Follows the name of the metric. */
  readonly suffix?: string;
  readonly labels?: Labels;
  readonly value: number;
}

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
  /** By their name and labels. */
  private readonly counters = new Map<string, { readonly name: string; readonly labels: Labels; value: number }>();
  /** Each histogram has one count for each of its bounds, and a last count for the values above all bounds. */
  private requestedMs: number | undefined;
  private readonly histograms = new Map<string, { readonly counts: number[]; sum: number }>();

  count(name: keyof typeof counted, labels: Labels = {}, amount = 1): void {
    const key = name + JSON.stringify(labels);
    const known = this.counters.get(key);
    if (known === undefined) this.counters.set(key, { name, labels, value: amount });
    else known.value += amount;
  }

  observe(name: keyof typeof histograms, value: number): void {
    const histogram = this.histograms.getOrInsertComputed(name, () => ({ counts: [], sum: 0 }));
    histogram.sum += value;
    if (name === "read_seconds" || name === "commit_seconds") this.requestedMs = Date.now();
    const bucket = histograms[name][1].findLastIndex((bound) => bound < value) + 1;
    histogram.counts[bucket] = (histogram.counts[bucket] ?? 0) + 1;
  }

  /** The time since this instance has served a read or a write. */
  get lastRequestMs(): number | undefined {
    return this.requestedMs === undefined ? undefined : Math.max(0, Date.now() - this.requestedMs);
  }

  /** The number of values that a histogram has. */
  observations(name: keyof typeof histograms): number {
    return this.histograms.get(name)?.counts.reduce((sum, count) => sum + count, 0) ?? 0;
  }

  /** @param base the labels that all samples carry */
  text(base: Labels, source: MetricsSource): string {
    const { raft } = source.driver;
    const counters = Map.groupBy(this.counters.values(), ({ name }) => name);
    return [
      ...Object.entries(counted).map(([name, help]) => family("counter", name, help, counters.get(name) ?? [], base)),
      ...Object.entries(histograms).map(([name, [help, bounds]]) =>
        family("histogram", name, help, this.histogramSamples(name, bounds), base),
      ),
      ...Object.entries(observed).map(([name, [help, read]]) => {
        const value = read({ ...source, raft, counters: raft.counters });
        const samples = Array.isArray(value) ? value : [{ value: Number(value) }];
        return family(name.endsWith("_total") ? "counter" : "gauge", name, help, samples, base);
      }),
    ].join("");
  }

  private histogramSamples(name: string, bounds: readonly number[]): Sample[] {
    const { counts = [], sum = 0 } = this.histograms.get(name) ?? {};
    let cumulative = 0;
    const buckets = [...bounds, "+Inf"].map((bound, at) => {
      cumulative += counts[at] ?? 0;
      return { suffix: "_bucket", labels: { le: String(bound) }, value: cumulative };
    });
    return [...buckets, { suffix: "_sum", value: sum }, { suffix: "_count", value: cumulative }];
  }
}

function family(type: string, name: string, help: string, samples: readonly Sample[], base: Labels): string {
  const escape = (text: string): string => text.replaceAll(/["\\]/g, "\\$&").replaceAll("\n", "\\n");
  const lines = samples.map(({ suffix = "", labels, value }) => {
    const pairs = Object.entries({ ...base, ...labels }).map(([label, text]) => `${label}="${escape(text)}"`);
    return `durable_raft_${name}${suffix}{${pairs.join(",")}} ${value}\n`;
  });
  return `# HELP durable_raft_${name} ${help}\n# TYPE durable_raft_${name} ${type}\n${lines.join("")}`;
}

export class NodeEvents implements DriverObserver, ReplicaObserver {
  readonly causes = new LeadershipCauses();
  private readonly metrics: NodeMetrics;
  private readonly source: { readonly group: string; readonly node: string };
  /** The number of failed calls in a row, for each peer that does not respond. */
  private readonly failing = new Map<NodeId, number>();
  private readonly refusedFrames = new BoundedMap<string, true>(maxRefusalsRemembered);
  private readonly delays = new ApplyDelays();
  private lastConfiguration: string | null = null;
  /** A finding repeats with each check, and is logged once. */
  private lastFinding = "";
  private lastFailure = "";

  constructor(metrics: NodeMetrics, { group, node }: { readonly group: string; readonly node: string }) {
    this.metrics = metrics;
    this.source = { group, node };
  }

  log(event: LogLine["event"], fields: Readonly<Record<string, string | number | null>>): void {
    log({ event, ...this.source, ...fields });
  }

  saved(entries: readonly Entry[], nowMs: number): void {
    this.delays.saved(entries, nowMs);
    this.metrics.observe("batch_entries", entries.length);
  }

  applied(index: number, nowMs: number): void {
    const delayMs = this.delays.applied(index, nowMs);
    if (delayMs !== null) this.metrics.observe("apply_delay_seconds", delayMs / 1000);
  }

  committed(latencyMs: number): void {
    this.metrics.observe("commit_seconds", latencyMs / 1000);
  }

  compacted(count: number): void {
    this.metrics.count("compacted_entries_total", {}, count);
  }

  called(peer: NodeId, answer: { readonly result: "ok" } | CallFailure, messages: readonly Message[]): void {
    this.metrics.count("peer_calls_total", { peer, result: answer.result });
    const failures = this.failing.get(peer) ?? 0;
    if (answer.result === "ok") {
      this.failing.delete(peer);
      if (failures > 0) this.log("peer", { peer, result: "ok", failures });
      return;
    }
    if (messages.some(({ type }) => type === "heartbeat")) this.metrics.count("heartbeats_missed_total", { peer });
    this.failing.set(peer, failures + 1);
    // An unreachable peer fails at every heartbeat. Log only the first failure and the recovery.
    if (failures === 0) this.log("peer", { peer, result: answer.result, detail: answer.detail });
  }

  frameRefused({ code, message }: FrameRefusal): void {
    this.metrics.count("frames_refused_total", { reason: code });
    // A removed or misconfigured node returns at every election timeout. Each reason is logged once.
    if (this.refusedFrames.has(message)) return;
    this.refusedFrames.set(message, true);
    this.log("refused", { code, message });
  }

  configured({ voters, outgoing, learners, promoting }: Configuration, standing: string): void {
    const lists = { voters, outgoing, learners, promoting };
    const texts = Object.entries(lists).map(([name, ids]) => [name, ids.join(" ")]);
    const change = JSON.stringify([texts, standing]);
    // Every start has a configuration. Only a different one is a change.
    if (this.lastConfiguration !== null && this.lastConfiguration !== change) {
      this.metrics.count("configuration_changes_total");
      this.log("configuration", { ...(Object.fromEntries(texts) as Record<string, string>), standing });
    }
    this.lastConfiguration = change;
  }

  roleChanged(change: RoleChange, nowMs: number): void {
    this.causes.roleChanged(change, nowMs);
    this.log("role", { ...change });
  }

  transferStarted(to: NodeId, cause: TransferCause, term: number): void {
    this.causes.transferStarted(to, cause, term);
    this.log("transfer", { to, result: "started", cause });
  }

  transferEnded(to: NodeId, moved: boolean, cause: TransferCause): void {
    const result = moved ? "moved" : "failed";
    this.metrics.count("transfers_total", { result });
    this.log("transfer", { to, result, cause });
  }

  timerStuck(timerMs: number): void {
    this.log("timer_stuck", { timer_ms: timerMs, reason: stuckTimerReason });
  }

  snapshotSent(peer: NodeId, delivered: boolean): void {
    const result = delivered ? "delivered" : "failed";
    this.metrics.count("snapshots_sent_total", { peer, result });
    // A failed one is retried at each heartbeat.
    if (delivered) this.log("snapshot", { peer, result });
  }

  snapshotInstalled(index: number): void {
    this.metrics.count("snapshots_installed_total");
    this.log("snapshot", { result: "installed", index });
  }

  compared({ check, agreed, different }: Comparison): void {
    const [withoutMajority, withMajority] =
      different.length === 0 ? ["incomplete", "equal"] : ["disputed", "different"];
    const result = agreed === null ? withoutMajority : withMajority;
    this.metrics.count("state_checks_total", { result });
    if (result === "incomplete") return;
    const nodes = different.join(" ");
    const finding = `${result} ${nodes}`;
    if (result !== "equal" && finding !== this.lastFinding) {
      this.log("divergence", { state: result, nodes, entry: check.index });
    }
    this.lastFinding = finding;
  }

  diverged(index: number): void {
    this.log("divergence", { state: "rebuilding", entry: index });
  }

  rebuilt(): void {
    this.metrics.count("rebuilds_total");
    this.log("divergence", { state: "rebuilt" });
  }

  digestFailed(error: unknown): void {
    const reason = messageOf(error);
    if (reason !== this.lastFailure) this.log("divergence", { state: "unknown", reason });
    this.lastFailure = reason;
  }

  skips(index: number): void {
    this.log("skip", { entry: index });
  }
}

/** More than the misconfigured nodes that can be expected. */
const maxRefusalsRemembered = 100;

export class ApplyDelays {
  /** Batches that are not completely applied, in the order of the log. */
  private readonly batches: { readonly firstIndex: number; readonly atMs: number }[] = [];

  /** Called when entries are being stored. They replace all entries from the first one's index on. */
  saved(entries: readonly Entry[], nowMs: number): void {
    const first = entries[0];
    if (first === undefined) return;
    while ((this.batches.at(-1)?.firstIndex ?? 0) >= first.index) this.batches.pop();
    this.batches.push({ firstIndex: first.index, atMs: nowMs });
  }

  /** Called for each applied entry in order. Returns how long it has waited, or null if it was stored before the start. */
  applied(index: number, nowMs: number): number | null {
    while ((this.batches[1]?.firstIndex ?? Number.POSITIVE_INFINITY) <= index) this.batches.shift();
    const batch = this.batches[0];
    return batch === undefined || batch.firstIndex > index ? null : nowMs - batch.atMs;
  }
}
