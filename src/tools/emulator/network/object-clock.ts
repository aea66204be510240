/**
 * The clock and the timers of one object on the network: time stands, lags and then jumps.
 *
 * On Cloudflare, `Date.now()` does not advance while an object's code runs. It also never passes the earliest pending
 * timer, and falls behind real time while the object is busy. Raft's timeouts must work with such a clock, so the local
 * emulation of the network gives each node this one. A turn here includes all its microtasks.
 */

import type { RealTime } from "./real-time.ts";
import { clock, type Draw } from "./rules.ts";

interface Timer {
  readonly dueMs: number;
  readonly work: () => void;
  /**
   * How many timers in a row, up to this one, were each set by the previous timer for a real time that had already
   * passed. Such a chain keeps the clock behind real time.
   */
  readonly chain: number;
}

export interface ClockObserver {
  lagged(lagMs: number): void;
  /** Called for a timer that keeps the clock behind, with the length of its chain. */
  delayed(chain: number): void;
}

/** JavaScript cannot see the end of a turn. It is taken to be over after this many microtasks in a row. */
const turnMicrotasks = 40;

export class ObjectClock {
  private readonly real: RealTime;
  private readonly draw: Draw;
  private readonly observer: ClockObserver;
  /** The earliest first. A timer stays here until the end of its turn. */
  private readonly timers: Timer[] = [];
  private running: Timer | null = null;
  private wake: unknown;
  private shownMs = 0;
  private jumpedAtMs = 0;
  private standsUntilMs = 0;
  private isInTurn = false;
  private turns = 0;

  constructor(real: RealTime, draw: Draw, observer: ClockObserver) {
    this.real = real;
    this.draw = draw;
    this.observer = observer;
  }

  /** The number of the present turn. */
  get turn(): number {
    this.beginTurn();
    return this.turns;
  }

  nowMs(): number {
    this.beginTurn();
    return this.shownMs;
  }

  /** Returns the function that cancels the timer. */
  setTimer(work: () => void, afterMs: number): () => void {
    const dueMs = this.nowMs() + Math.max(0, Math.floor(afterMs));
    const chain = this.running !== null && dueMs <= this.real.nowMs() ? this.running.chain + 1 : 0;
    if (chain > 0) this.observer.delayed(chain);
    const timer = { dueMs, work, chain };
    const position = this.timers.findLastIndex((other) => other.dueMs <= dueMs) + 1;
    this.timers.splice(position, 0, timer);
    if (position === 0) this.arm();
    return () => {
      if (timer !== this.running) this.remove(timer);
    };
  }

  private beginTurn(): void {
    if (this.isInTurn) return;
    this.isInTurn = true;
    this.turns += 1;
    const startMs = this.real.nowMs();
    if (startMs >= this.standsUntilMs) this.jumpedAtMs = startMs;
    const laggingMs = Math.max(this.jumpedAtMs - clock.idleLagMs.value, this.running?.dueMs ?? 0);
    this.shownMs = Math.max(this.shownMs, Math.min(laggingMs, this.timers[0]?.dueMs ?? Number.POSITIVE_INFINITY));
    this.observer.lagged(startMs - this.shownMs);
    void this.endTurn(startMs);
  }

  private async endTurn(startMs: number): Promise<void> {
    for (let count = 0; count < turnMicrotasks; count += 1) await Promise.resolve();
    const { least, most } = clock.lagPerTurn.value;
    const lagMs = (this.real.nowMs() - startMs) * (least + this.draw() * (most - least));
    this.standsUntilMs = Math.max(this.standsUntilMs, this.jumpedAtMs + lagMs);
    this.isInTurn = false;
    const { running } = this;
    this.running = null;
    if (running !== null) this.remove(running);
  }

  private remove(timer: Timer): void {
    const position = this.timers.indexOf(timer);
    if (position >= 0) this.timers.splice(position, 1);
    if (position === 0) this.arm();
  }

  private arm(): void {
    this.real.clearTimeout(this.wake);
    const [first] = this.timers;
    if (first === undefined) return;
    const fire = (): void => {
      this.running = first;
      this.beginTurn();
      first.work();
    };
    this.wake = this.real.setTimeout(fire, Math.max(0, first.dueMs - this.real.nowMs()));
  }
}
