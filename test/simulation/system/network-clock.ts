/** The clock and the timers of an object on Cloudflare's network: time stands at pending timers, lags, and jumps. */

import { Breach } from "./breach.ts";
import type { Actor, Timeline } from "./timeline.ts";

/** A time in which a clock stands. At its end the clock jumps to the true time. */
export interface Stand {
  readonly fromMs: number;
  readonly untilMs: number;
}

interface Timer {
  readonly dueMs: number;
  readonly run: () => void;
}

/** A timer may be late by this many steps. More shows that a chain of timers has held the clock. */
const maxLateSteps = 25;

export class NetworkClock {
  private readonly timeline: Timeline;
  private readonly actor: Actor;
  /** The earliest first. A timer stays here until the end of its event. */
  private readonly timers: Timer[] = [];
  private shownMs = 0;
  /** The work of the last timer takes until then. */
  private busyUntilMs = 0;

  constructor(timeline: Timeline, actor: Actor) {
    this.timeline = timeline;
    this.actor = actor;
  }

  /** Milliseconds since the start of the run. */
  nowMs(): number {
    const { nowMs } = this.timeline;
    const stand = this.actor.stands.find(({ fromMs, untilMs }) => fromMs <= nowMs && nowMs < untilMs);
    const earliestMs = this.timers[0]?.dueMs ?? Number.POSITIVE_INFINITY;
    this.shownMs = Math.max(this.shownMs, Math.min(Math.floor(stand?.fromMs ?? nowMs), earliestMs));
    return this.shownMs;
  }

  /** Returns a function that cancels the timer. */
  startTimer(delayMs: number, run: () => void): () => void {
    const timer = { dueMs: this.nowMs() + delayMs, run };
    const position = this.timers.findLastIndex(({ dueMs }) => dueMs <= timer.dueMs) + 1;
    this.timers.splice(position, 0, timer);
    if (position === 0) this.arm();
    return () => this.remove(timer);
  }

  private remove(timer: Timer): void {
    const position = this.timers.indexOf(timer);
    if (position >= 0) this.timers.splice(position, 1);
    if (position === 0) this.arm();
  }

  private arm(): void {
    const { timeline, actor } = this;
    const [first] = this.timers;
    if (first === undefined) return;
    const isDue = (): boolean => this.timers[0] === first && timeline.nowMs >= this.busyUntilMs;
    timeline.at(Math.max(first.dueMs, this.busyUntilMs), actor, () => this.fire(first), isDue);
  }

  private fire(timer: Timer): void {
    const { timeline, actor } = this;
    const stepMs = timeline.rules?.stepMs ?? 1;
    const ends = actor.stands.filter(({ fromMs }) => fromMs <= timeline.nowMs).map(({ untilMs }) => untilMs);
    const lateMs = timeline.nowMs - Math.max(timer.dueMs, ...ends);
    if (lateMs > maxLateSteps * stepMs) {
      timeline.fail(new Breach("work leaves the clock running", `timers hold ${actor.name} ${lateMs} ms behind`));
    }
    this.shownMs = Math.max(this.shownMs, timer.dueMs);
    this.busyUntilMs = timeline.nowMs + stepMs;
    timeline.afterEvent(() => this.remove(timer));
    timer.run();
  }
}
