/** Estimates whether a call still waits for the six of its caller, which the platform does not tell. */

import { maxAttemptMs } from "../../protocol/calls.ts";
import { ageOf } from "./first-calls.ts";

/** The queue moves at least this often. A call that takes no longer shows no queue. */
const stepMs = 400;

/** The platform starts calls in their order. So while earlier calls to other groups are answered late, a node's silence proves nothing. */
export class Backlog {
  private latest = { group: "", beganMs: 0, endedMs: Number.NEGATIVE_INFINITY };
  private ofAnother = this.latest;

  answered(group: string, beganMs: number): void {
    if (ageOf(beganMs) <= stepMs) return;
    if (group !== this.latest.group) this.ofAnother = this.latest;
    this.latest = { group, beganMs, endedMs: Date.now() };
  }

  /** Whether a call to this group that began at that time may have spent most of it in the queue. */
  mayHold(group: string, sinceMs: number): boolean {
    const latest = group === this.latest.group ? this.ofAnother : this.latest;
    const isMoving = ageOf(latest.endedMs) <= stepMs;
    return isMoving && latest.beganMs < sinceMs + stepMs && ageOf(sinceMs) < maxAttemptMs;
  }
}
