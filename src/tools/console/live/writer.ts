/** A client that writes one value after another, and notes how long each took. */

export interface Write {
  readonly atMs: number;
  /** Null for one that failed. */
  readonly tookMs: number | null;
  /** The additional pause that follows it in slow mode, which is not part of a gap. */
  readonly idleMs: number;
}

/** Deleting a key that does not exist is replicated like any write, and leaves the user's keys, history and watches alone. */
export const absentKey = `live/absent-${Math.random()}`;

const pauseMs = 40;
/** Slow enough to follow each entry through the logs. */
const slowPauseMs = 1000;
const keptMs = 30_000;

export class Writer {
  readonly writes: Write[] = [];
  /** The longest time without an acknowledged write that has ended. */
  maxGapMs = 0;
  /** The last acknowledgement before `writes`, or else the writer's start. */
  beforeWritesMs = 0;
  isSlow = false;
  private readonly write: (signal: AbortSignal) => Promise<unknown>;
  /** The time of the last acknowledgement, plus the additional pauses of a slow writer since then. */
  private acknowledgedMs = 0;
  /** The writer's time at its last stop. */
  private stoppedMs = 0;
  /** The page's time minus the writer's. Null while it is stopped. */
  private offsetMs: number | null = null;

  constructor(write: (signal: AbortSignal) => Promise<unknown>) {
    this.write = write;
  }

  /** The time for which the writer has run. A stop therefore keeps its timeline, and is not a gap. */
  get nowMs(): number {
    return this.offsetMs === null ? this.stoppedMs : performance.now() - this.offsetMs;
  }

  get isRunning(): boolean {
    return this.offsetMs !== null;
  }

  get gapMs(): number {
    return Math.max(0, this.nowMs - this.acknowledgedMs);
  }

  /** Starts or continues to write. Returns the function that stops it. */
  start(): () => void {
    const end = new AbortController();
    this.offsetMs = performance.now() - this.stoppedMs;
    void this.run(end.signal);
    return () => {
      end.abort();
      this.stoppedMs = this.nowMs;
      this.offsetMs = null;
    };
  }

  resetGaps(): void {
    this.maxGapMs = 0;
  }

  private async run(signal: AbortSignal): Promise<void> {
    const isStopped = (): boolean => signal.aborted;
    while (!isStopped()) {
      const startMs = this.nowMs;
      const isDone = await this.write(signal).then(
        () => true,
        () => false,
      );
      if (isStopped()) return;
      const { nowMs } = this;
      if (isDone) {
        this.maxGapMs = Math.max(this.maxGapMs, nowMs - this.acknowledgedMs);
        this.acknowledgedMs = nowMs;
      }
      const idleMs = this.isSlow ? slowPauseMs - pauseMs : 0;
      this.writes.push({ atMs: nowMs, tookMs: isDone ? nowMs - startMs : null, idleMs });
      while ((this.writes[0]?.atMs ?? nowMs) < nowMs - keptMs) {
        const dropped = this.writes.shift();
        if (typeof dropped?.tookMs === "number") this.beforeWritesMs = dropped.atMs + dropped.idleMs;
      }
      this.acknowledgedMs += idleMs;
      await new Promise((resolve) => setTimeout(resolve, pauseMs + idleMs));
    }
  }
}
