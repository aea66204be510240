/** The output gate of an instance, which holds its messages until its writes are confirmed. */

import type { Timeline } from "./timeline.ts";

export class OutputGate {
  /** When all writes so far are confirmed. */
  opensAtMs = 0;
  /** When the instance has ended. */
  endedAtMs = Number.POSITIVE_INFINITY;
  private readonly timeline: Timeline;

  constructor(timeline: Timeline) {
    this.timeline = timeline;
  }

  /** How long a message waits that is sent now. */
  waitMs(nowMs = this.timeline.nowMs): number {
    return Math.max(0, Math.min(this.opensAtMs, this.endedAtMs) - nowMs);
  }

  /** Call it when a message is sent. At its arrival, the result says whether the instance has ended before it could leave. */
  hold(): () => boolean {
    const { opensAtMs } = this;
    return () => this.endedAtMs < opensAtMs;
  }
}
