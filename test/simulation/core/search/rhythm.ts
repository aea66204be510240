/** Alternates times with and without client requests, so that groups become quiescent. */

import type { Random } from "../random.ts";
import type { SearchSettings } from "../settings.ts";

export class Rhythm {
  private readonly random: Random;
  private readonly settings: SearchSettings;
  /** The end of the present busy time, and the start of the next one. */
  private quietFromMs: number;
  private quietUntilMs: number;

  constructor(random: Random, settings: SearchSettings) {
    this.random = random;
    this.settings = settings;
    this.quietFromMs = random.exponential(settings.busyMs);
    this.quietUntilMs = this.quietFromMs + random.exponential(settings.quietMs);
  }

  /** Ends the quiet times. */
  end(): void {
    this.quietFromMs = Number.POSITIVE_INFINITY;
    this.quietUntilMs = Number.POSITIVE_INFINITY;
  }

  /** Returns the time at which a client may do its next work. */
  awake(nowMs: number): number {
    if (this.settings.quietMs === 0) return nowMs;
    while (nowMs >= this.quietUntilMs) {
      this.quietFromMs = this.quietUntilMs + this.random.exponential(this.settings.busyMs);
      this.quietUntilMs = this.quietFromMs + this.random.exponential(this.settings.quietMs);
    }
    return nowMs < this.quietFromMs ? nowMs : this.quietUntilMs;
  }
}
