/** Counts the events of a node in its metrics, and logs those that an operator should see. */

import type { Configuration } from "../../raft/configuration.ts";
import type { Entry, NodeId } from "../../raft/entry.ts";
import type { Message } from "../../raft/message.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import { messageOf } from "../refusals.ts";
import type { Comparison } from "../replica/check-rounds.ts";
import type { ReplicaObserver } from "../replica/replica.ts";
import type { FrameRefusal } from "../transport/frame.ts";
import type { CallFailure } from "../transport/transport.ts";
import type { DriverObserver } from "../turn/driver-host.ts";
import { log, type LogLine } from "./log-lines.ts";
import type { NodeMetrics } from "./node-metrics.ts";

export class NodeEvents implements DriverObserver, ReplicaObserver {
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

  transferEnded(to: NodeId, moved: boolean): void {
    const result = moved ? "moved" : "failed";
    this.metrics.count("transfers_total", { result });
    this.log("transfer", { to, result });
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

interface Stored {
  readonly firstIndex: number;
  readonly atMs: number;
}

export class ApplyDelays {
  /** Batches that are not completely applied, in the order of the log. */
  private readonly batches: Stored[] = [];

  /** Called when entries are being stored. They replace all entries from the first one's index on. */
  saved(entries: readonly Entry[], nowMs: number): void {
    const first = entries[0];
    if (first === undefined) return;
    while ((this.batches.at(-1)?.firstIndex ?? 0) >= first.index) this.batches.pop();
    this.batches.push({ firstIndex: first.index, atMs: nowMs });
  }

  /**
   * Called for each applied entry in order. Returns how long it has waited, or null if it was stored before the start.
   */
  applied(index: number, nowMs: number): number | null {
    while ((this.batches[1]?.firstIndex ?? Number.POSITIVE_INFINITY) <= index) this.batches.shift();
    const batch = this.batches[0];
    return batch === undefined || batch.firstIndex > index ? null : nowMs - batch.atMs;
  }
}
