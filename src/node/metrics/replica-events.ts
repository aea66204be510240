/** Counts and logs what a node finds when it compares states with its peers. */

import type { Comparison } from "../replica/check-rounds.ts";
import type { ReplicaObserver } from "../replica/replica.ts";
import type { NodeEvents } from "./node-events.ts";
import type { NodeMetrics } from "./node-metrics.ts";

export class ReplicaEvents implements ReplicaObserver {
  private readonly events: NodeEvents;
  private readonly metrics: NodeMetrics;
  /** A finding repeats with each check, and is logged once. */
  private lastFinding = "";
  private lastFailure = "";

  constructor(events: NodeEvents, metrics: NodeMetrics) {
    this.events = events;
    this.metrics = metrics;
  }

  compared(comparison: Comparison): void {
    const result = resultOf(comparison);
    this.metrics.stateChecks.add({ result });
    if (result === "incomplete") return;
    const nodes = comparison.different.join(" ");
    const finding = `${result} ${nodes}`;
    if (result !== "equal" && finding !== this.lastFinding) {
      this.events.log("divergence", { state: result, nodes, entry: comparison.check.index });
    }
    this.lastFinding = finding;
  }

  diverged(index: number): void {
    this.events.log("divergence", { state: "rebuilding", entry: index });
  }

  rebuilt(): void {
    this.metrics.rebuilds.add();
    this.events.log("divergence", { state: "rebuilt" });
  }

  digestFailed(error: unknown): void {
    const reason = error instanceof Error ? error.message : String(error);
    if (reason !== this.lastFailure) this.events.log("divergence", { state: "unknown", reason });
    this.lastFailure = reason;
  }

  skips(index: number): void {
    this.events.log("skip", { entry: index });
  }
}

function resultOf({ agreed, different }: Comparison): "equal" | "different" | "disputed" | "incomplete" {
  if (different.length === 0) return agreed === null ? "incomplete" : "equal";
  return agreed === null ? "disputed" : "different";
}
