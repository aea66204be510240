/** The metrics that a node publishes. */

import type { Driver } from "../turn/driver.ts";
import type { StoreStatus } from "../../protocol/calls.ts";
import { type Labels, MetricsRegistry } from "./metrics.ts";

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

export class NodeMetrics {
  private readonly registry = new MetricsRegistry();
  readonly heartbeatsMissed = this.registry.counter(
    "durable_raft_heartbeats_missed_total",
    "Heartbeats sent as leader whose call failed, by peer.",
  );
  readonly peerCalls = this.registry.counter("durable_raft_peer_calls_total", "Calls to peers, by peer and result.");
  readonly configurationChanges = this.registry.counter(
    "durable_raft_configuration_changes_total",
    "Configurations that came into force at this node.",
  );
  readonly changesRefused = this.registry.counter(
    "durable_raft_membership_changes_refused_total",
    "Changes of the members that this node did not make, by reason.",
  );
  readonly transfers = this.registry.counter(
    "durable_raft_transfers_total",
    "Transfers of leadership that this leader began, by how they ended.",
  );
  readonly framesRefused = this.registry.counter(
    "durable_raft_frames_refused_total",
    "Frames of peers that this node refused, by reason.",
  );
  readonly requestsRefused = this.registry.counter(
    "durable_raft_requests_refused_total",
    "Reads and writes of clients that this node refused for lack of time or room, by reason.",
  );
  readonly snapshotsSent = this.registry.counter(
    "durable_raft_snapshots_sent_total",
    "Snapshots whose sending has ended, by peer and result. A failed one resumes at a later heartbeat.",
  );
  readonly snapshotsInstalled = this.registry.counter(
    "durable_raft_snapshots_installed_total",
    "Snapshots that have replaced this node's state.",
  );
  readonly snapshotBytes = this.registry.counter(
    "durable_raft_snapshot_bytes_total",
    "Bytes of pages of snapshots, by direction.",
  );
  readonly compactedEntries = this.registry.counter(
    "durable_raft_compacted_entries_total",
    "Log entries that were deleted because the state includes them.",
  );
  readonly stateChecks = this.registry.counter(
    "durable_raft_state_checks_total",
    "Comparisons of a part of the members' states that this leader has made, by result.",
  );
  readonly rebuilds = this.registry.counter(
    "durable_raft_rebuilds_total",
    "Snapshots that have replaced a state that differed from the majority's.",
  );
  readonly commitSeconds = this.registry.histogram(
    "durable_raft_commit_seconds",
    "From the proposal at this leader until it was committed and applied.",
    secondBounds,
  );
  readonly readSeconds = this.registry.histogram(
    "durable_raft_read_seconds",
    "From the arrival of a client's read at this node until its answer.",
    secondBounds,
  );
  readonly applyDelaySeconds = this.registry.histogram(
    "durable_raft_apply_delay_seconds",
    "From the storing of an entry here until it was applied.",
    secondBounds,
  );
  readonly batchEntries = this.registry.histogram(
    "durable_raft_batch_entries",
    "Entries written to the log in one transaction.",
    sizeBounds,
  );

  constructor(source: () => MetricsSource) {
    registerRaft(this.registry, source);
  }

  text(base: Labels): string {
    return this.registry.text(base);
  }
}

const roles = ["follower", "preCandidate", "candidate", "leader"] as const;

function registerRaft(registry: MetricsRegistry, source: () => MetricsSource): void {
  const gauge = (name: string, help: string, read: (source: MetricsSource) => number): void => {
    registry.observed("gauge", name, help, () => [{ value: read(source()) }]);
  };
  const counter = (name: string, help: string, read: (source: MetricsSource) => number): void => {
    registry.observed("counter", name, help, () => [{ value: read(source()) }]);
  };
  registry.observed("gauge", "durable_raft_role", "1 for the role that the node has, 0 for the others.", () =>
    roles.map((role) => ({ labels: { role }, value: Number(source().driver.raft.role === role) })),
  );
  gauge(
    "durable_raft_quiescent",
    "1 while the group is idle. It may have no leader then, and elects one for the next request.",
    ({ driver }) => Number(driver.raft.quiescent),
  );
  gauge("durable_raft_term", "The node's term.", ({ driver }) => driver.raft.term);
  gauge("durable_raft_log_first_index", "The first entry in the log.", ({ driver }) => driver.raft.log.firstIndex);
  gauge("durable_raft_log_last_index", "The last entry in the log.", ({ driver }) => driver.raft.log.lastIndex);
  gauge("durable_raft_commit_index", "The last committed entry.", ({ driver }) => driver.raft.log.commitIndex);
  gauge("durable_raft_applied_index", "The last applied entry.", ({ driver }) => driver.raft.log.appliedIndex);
  gauge("durable_raft_incarnation", "How often the node has started.", ({ incarnation }) => incarnation);
  gauge("durable_raft_store_bytes", "The used size of the node's storage.", ({ store }) => store.bytes);
  gauge("durable_raft_store_limit_bytes", "What the node may store.", ({ store }) => store.limit);
  registry.observed(
    "gauge",
    "durable_raft_store_full_seconds",
    "When writes will be refused at the present rate. Absent if the storage is not growing.",
    () => {
      const { fullInMs } = source().store;
      return fullInMs === null ? [] : [{ value: fullInMs / 1000 }];
    },
  );
  gauge("durable_raft_paused", "1 while the node waits after repeated failures.", ({ isPaused }) => Number(isPaused));
  gauge("durable_raft_divergent", "1 while the node's state differs from the majority's.", ({ driver }) =>
    Number(driver.replica.isDivergent),
  );
  gauge("durable_raft_disputed", "1 while this leader finds different states, and none has a majority.", ({ driver }) =>
    Number(driver.replica.divergence?.state === "disputed"),
  );
  gauge(
    "durable_raft_subscribers",
    "Streams and WebSockets that this node serves.",
    ({ driver }) => driver.subscriptions.count,
  );
  counter(
    "durable_raft_pre_votes_started_total",
    "Pre-votes started since the node started.",
    ({ driver }) => driver.raft.counters.preVotesStarted,
  );
  counter(
    "durable_raft_elections_started_total",
    "Elections started since the node started.",
    ({ driver }) => driver.raft.counters.electionsStarted,
  );
  counter(
    "durable_raft_elections_won_total",
    "Elections won since the node started.",
    ({ driver }) => driver.raft.counters.electionsWon,
  );
  counter(
    "durable_raft_heartbeats_sent_total",
    "Heartbeats sent since the node started.",
    ({ driver }) => driver.raft.counters.heartbeatsSent,
  );
  counter(
    "durable_raft_alarms_set_total",
    "How often the alarm was set since the node started: each is a row written.",
    ({ alarmsSet }) => alarmsSet,
  );
  counter(
    "durable_raft_rows_written_total",
    "Rows written to storage since the node started, as Cloudflare bills them.",
    ({ rowsWritten }) => rowsWritten,
  );
}
