/** Wakes a node at its earliest deadline, by a clock that never goes back. */

/**
 * The wall clock, in milliseconds since the epoch. When the system's clock is set back, this clock continues and stays
 * ahead by the difference, so timers neither stop nor jump. On Cloudflare `Date.now()` stands within an event, and in a
 * busy object for seconds (`OtherClocks`). Alarms still fire, and each one advances this clock to its time.
 */
export class MonotonicClock {
  private readonly read: () => number;
  private lastReadMs: number;
  private aheadMs = 0;
  private reachedMs = Number.NEGATIVE_INFINITY;

  constructor(read: () => number = Date.now) {
    this.read = read;
    this.lastReadMs = read();
  }

  nowMs(): number {
    const readMs = this.read();
    if (readMs < this.lastReadMs) this.aheadMs += this.lastReadMs - readMs;
    this.lastReadMs = readMs;
    return Math.max(readMs + this.aheadMs, this.reachedMs);
  }

  /** Called when the platform has shown that this time of this clock has come. */
  reached(timeMs: number): void {
    this.reachedMs = Math.max(this.reachedMs, timeMs);
  }

  /** Converts a time of the system's clock to this clock. */
  fromSystemMs(systemMs: number): number {
    return systemMs + this.aheadMs;
  }

  /** Converts a time of this clock to the system's clock. */
  toSystemMs(timeMs: number): number {
    return timeMs - this.aheadMs;
  }
}

/** The part of `DurableObjectStorage` that the timer uses. */
export interface AlarmStorage {
  setAlarm(scheduledTime: number, options: { allowUnconfirmed: boolean }): Promise<void>;
}

/**
 * Each `setAlarm` is a billed row and a commit. Moving an alarm later on each heartbeat has brought production to a
 * halt (workerd pull requests 6371 and 6383, 2026). So an alarm that is too early stays where it is: when it fires,
 * nothing is due, and it is set again for the remaining time.
 */
export class AlarmTimer {
  /** How often the alarm was set. Each time writes a row. */
  armed = 0;
  private readonly storage: AlarmStorage;
  private readonly clock: MonotonicClock;
  private pendingMs = Number.POSITIVE_INFINITY;

  constructor(storage: AlarmStorage, clock: MonotonicClock) {
    this.storage = storage;
    this.clock = clock;
  }

  /** Called when the alarm has fired, at whatever time. */
  fired(): void {
    this.pendingMs = Number.POSITIVE_INFINITY;
  }

  /** Ensures that the alarm fires by the deadline. An infinite deadline needs no alarm. */
  arm(deadlineMs: number): void {
    const nowMs = this.clock.nowMs();
    // An alarm set without waiting for its commit can be lost. One that is long overdue was.
    const overdue = this.pendingMs < nowMs - lostAfterMs;
    // An alarm set for the present or the past can stall for tens of seconds (workerd issue 6866, 2026).
    const atMs = Math.max(Math.ceil(deadlineMs), nowMs + 1);
    if (atMs >= this.pendingMs && !overdue) return;
    if (deadlineMs === Number.POSITIVE_INFINITY) return;
    this.pendingMs = atMs;
    this.armed += 1;
    // A lost alarm costs time, never safety, so no message waits for its commit. A failed write resets the object
    // anyway.
    void this.storage.setAlarm(Math.ceil(this.clock.toSystemMs(atMs)), { allowUnconfirmed: true });
  }
}

const lostAfterMs = 5000;
