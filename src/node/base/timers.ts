/**
 * The time of an object: a clock that never goes back, its alarm, and short timers that leave the clock running.
 *
 * Time behaves unusually in a Durable Object. The system's clock can be set back, while Raft needs a time that never
 * decreases (`MonotonicClock`). Only the alarm can wake an object that has left memory, but each change of it is a
 * billed write (`AlarmTimer`). And on Cloudflare's network the clock never passes a pending `setTimeout`, so a chain of
 * short timers stops it (`ObjectTimers`).
 */

import { nextEvent, type ObjectEvents } from "../../support/platform/observed.ts";

/**
 * The wall clock, in milliseconds since the epoch. When the system's clock is set back, this clock continues and stays
 * ahead by the difference, so timers neither stop nor jump. On Cloudflare `Date.now()` does not advance within an
 * event, and in a busy object it can stand still for seconds (`OtherClocks`). Alarms still fire meanwhile, and each
 * alarm advances this clock to the time for which it was set.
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

  /**
   * Called when an alarm that was set for `timeMs` has fired, which shows that this time has come. From then on,
   * `nowMs` returns no earlier time.
   */
  reached(timeMs: number): void {
    this.reachedMs = Math.max(this.reachedMs, timeMs);
  }

  /** Called when a test has set the system's clock forward. This clock continues, and stays behind by the difference. */
  ignoreJump(byMs: number): void {
    this.lastReadMs += byMs;
    this.aheadMs -= byMs;
  }

  /** How far the system's clock is behind a time of this clock. */
  lagMs(timeMs: number): number {
    return Math.max(0, Math.ceil(this.toSystemMs(timeMs) - this.read()));
  }

  fromSystemMs(systemMs: number): number {
    return systemMs + this.aheadMs;
  }

  toSystemMs(timeMs: number): number {
    return timeMs - this.aheadMs;
  }
}

export interface AlarmStorage {
  setAlarm(scheduledTime: number, options: { allowUnconfirmed: boolean }): Promise<void>;
  getAlarm(): Promise<number | null>;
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
  /** The time of the alarm that an earlier instance has set. Undefined until it is needed, and a promise while it is read. */
  private inheritedMs: number | Promise<number> | undefined;

  constructor(storage: AlarmStorage, clock: MonotonicClock) {
    this.storage = storage;
    this.clock = clock;
  }

  /** Called when the alarm has fired, at whatever time. */
  fired(): void {
    this.pendingMs = Number.POSITIVE_INFINITY;
    this.inheritedMs = Number.POSITIVE_INFINITY;
  }

  /**
   * Like `arm`, for a deadline that is days away. Each start of an idle node names it again, so this reads the stored alarm
   * first, which costs a thousandth of setting it.
   */
  keep(deadlineMs: number): void {
    if (deadlineMs >= this.pendingMs) return;
    this.inheritedMs ??= this.storage.getAlarm().then(
      (atMs) => this.inherit(atMs === null ? Number.POSITIVE_INFINITY : this.clock.fromSystemMs(atMs)),
      () => this.inherit(Number.POSITIVE_INFINITY),
    );
    if (typeof this.inheritedMs !== "number") return void this.inheritedMs.then(() => this.keep(deadlineMs));
    const isSet = this.inheritedMs > this.clock.nowMs() && this.inheritedMs <= deadlineMs + sameAlarmMs;
    if (!isSet || this.armed > 0) this.arm(deadlineMs);
  }

  private inherit(atMs: number): number {
    // The alarm may have fired meanwhile.
    if (typeof this.inheritedMs !== "number") this.inheritedMs = atMs;
    return atMs;
  }

  /** Ensures that the alarm fires by the deadline. An infinite deadline needs no alarm. */
  arm(deadlineMs: number): void {
    const nowMs = this.clock.nowMs();
    // An alarm that was set without waiting for its commit can be lost. One that is long overdue counts as lost.
    const overdue = this.pendingMs < nowMs - lostAfterMs;
    // An alarm set for the present or the past can stall for tens of seconds (workerd issue 6866, 2026).
    const atMs = Math.max(Math.min(Math.ceil(deadlineMs), nowMs + maxAheadMs), nowMs + 1);
    if (atMs >= this.pendingMs && !overdue) return;
    if (deadlineMs === Number.POSITIVE_INFINITY) return;
    this.pendingMs = atMs;
    this.armed += 1;
    // A lost alarm costs time, never safety, so no message waits for its commit.
    this.storage.setAlarm(Math.ceil(this.clock.toSystemMs(atMs)), { allowUnconfirmed: true }).catch(() => {
      // A failed write resets the object, but a refusal for a quota does not.
      setTimeout(() => {
        if (this.pendingMs !== atMs) return;
        this.pendingMs = Number.POSITIVE_INFINITY;
        this.arm(deadlineMs);
      }, lostAfterMs);
    });
  }
}

const lostAfterMs = 5000;
/** Two instances can compute a distant deadline this differently. */
const sameAlarmMs = 120_000;
/** The platform refuses an alarm after the year 2189, and each refusal is retried. So a later deadline takes several alarms. */
const maxAheadMs = 3650 * 86_400_000;

export interface Timers {
  /** Returns a function that cancels the timer. A timer of 0 ms fires after all events that are already queued. */
  start(work: () => void, afterMs: number): () => void;
}

/**
 * Starts timers in a way that lets the clock advance.
 *
 * On Cloudflare's network the clock never passes the earliest pending timer (`nextEvent`). Work in steps sets one timer
 * after another, so it would stop the clock. It is not enough that each chain waits for another event between its
 * timers: with two chains, one of their timers is always pending. On a busy node, timers of a few milliseconds form
 * such chains too. So once a timer has fired, all new timers of the object are delayed until another event at which no
 * timer is due.
 */
export class ObjectTimers implements Timers {
  /** The timers that have to wait. Null: timers start at once. */
  private delayed: Set<() => void> | null = null;
  /** When each started timer is due. */
  private readonly dueMs = new Map<() => void, number>();
  private isReleasing = false;
  private readonly ctx: ObjectEvents;

  constructor(ctx: ObjectEvents) {
    this.ctx = ctx;
  }

  start(work: () => void, afterMs: number): () => void {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const end = (): void => {
      timer = undefined;
      this.dueMs.delete(end);
      this.releaseIfDone();
    };
    const begin = (): void => {
      this.dueMs.set(end, Date.now() + Math.floor(afterMs));
      timer = setTimeout(() => {
        this.delayed ??= new Set();
        end();
        work();
      }, afterMs);
    };
    if (this.delayed === null) begin();
    else this.delayed.add(begin);
    this.releaseIfDone();
    return () => {
      this.delayed?.delete(begin);
      if (timer === undefined) return;
      clearTimeout(timer);
      end();
    };
  }

  /** Called when a request arrives. That is another event, so the next timer need not wait for one. */
  requestArrived(): void {
    if (this.delayed?.size === 0 && !this.isReleasing && !this.isAnyDue()) this.delayed = null;
  }

  private isAnyDue(): boolean {
    const nowMs = Date.now();
    for (const dueMs of this.dueMs.values()) if (dueMs <= nowMs) return true;
    return false;
  }

  private nextEvent(): Promise<unknown> {
    return nextEvent(this.ctx);
  }

  private releaseIfDone(): void {
    if (this.delayed === null || this.delayed.size === 0 || this.isReleasing || this.isAnyDue()) return;
    this.isReleasing = true;
    void this.nextEvent().then(() => {
      this.isReleasing = false;
      // Another timer may have come due meanwhile, and the clock does not pass it. When that timer ends, it calls this
      // method again.
      if (this.isAnyDue()) return;
      const delayed = this.delayed ?? [];
      this.delayed = null;
      for (const begin of delayed) begin();
    });
  }
}
