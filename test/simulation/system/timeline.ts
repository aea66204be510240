/** Virtual time, in which one event happens after another, each with all of its promises. */

import { isAccountLimit, platformRefusalOf } from "../../../src/node/protocol/platform-refusals.ts";
import { AsyncLocalStorage } from "node:async_hooks";
import { type Event, EventQueue } from "../core/event-queue.ts";
import type { Invocation } from "./invocation.ts";
import type { NetworkClock, Stand } from "./network-clock.ts";

/** An instance of a program. Its timers and events end with it. */
export class Actor {
  readonly name: string;
  alive = true;
  /** The number of its running timers. */
  timers = 0;
  /** How far its clock is ahead of the true time. */
  skewMs = 0;
  /** The times in which its clock stands. */
  stands: Stand[] = [];
  /** Only an object under the rules of the network has these. */
  network: { readonly clock: NetworkClock; readonly invocation: Invocation } | null = null;

  constructor(name: string) {
    this.name = name;
  }
}

interface Timer {
  readonly actor: Actor;
  running: boolean;
  cancel?: () => void;
}

/** The rules of Cloudflare's network (`src/tools/emulator/network/rules.ts`) hold in a run that has these settings. */
export interface NetworkRules {
  /** How long the work of an object's timer takes. */
  readonly stepMs: number;
}

/** The wall clock at the start of a run. */
export const epochMs = Date.UTC(2026, 0, 1);

export class Timeline {
  /** Milliseconds since the start of the run. */
  nowMs = 0;
  events = 0;
  /** The actor of the current event. */
  current: Actor;
  /** The actor of events that belong to no program. */
  readonly self = new Actor("run");
  rules: NetworkRules | null = null;
  /** Under these rules, the request to the Worker for which code runs. */
  readonly request = new AsyncLocalStorage<Invocation | undefined>();
  private readonly whenSettled: (() => void)[] = [];
  private readonly queue = new EventQueue();
  private readonly timers = new Map<number, Timer>();
  private nextTimer = 1;
  private failure: { readonly error: unknown } | null = null;

  constructor() {
    this.current = this.self;
  }

  /** The wall clock of the current actor. */
  clockMs(): number {
    const { nowMs, current } = this;
    const stand = current.stands.find(({ fromMs, untilMs }) => fromMs <= nowMs && nowMs < untilMs);
    return epochMs + (current.network?.clock.nowMs() ?? Math.floor(stand?.fromMs ?? nowMs)) + current.skewMs;
  }

  /** Calls `run` when the current event has ended, with all of its promises. */
  afterEvent(run: () => void): void {
    this.whenSettled.push(run);
  }

  /** Ties work to the current request to the Worker. The result does nothing after the platform has ended that request. */
  forRequest<Inputs extends unknown[]>(run: (...inputs: Inputs) => void): (...inputs: Inputs) => void {
    const request = this.request.getStore();
    if (request === undefined) return run;
    return (...inputs) => {
      if (this.nowMs < request.endsAtMs) this.request.run(request, run, ...inputs);
    };
  }

  /** Schedules an event of an actor. It is skipped if the actor has ended, or if it is no longer needed. */
  at(atMs: number, actor: Actor, run: () => void, isNeeded?: () => boolean): void {
    this.queue.add(Math.max(atMs, this.nowMs), () => {
      if (!actor.alive || isNeeded?.() === false) return;
      this.current = actor;
      this.events += 1;
      run();
    });
  }

  after(delayMs: number, actor: Actor, run: () => void): void {
    this.at(this.nowMs + delayMs, actor, run);
  }

  /** Starts a timer of the current actor. */
  startTimer(delayMs: number, work: () => void, everyMs: number | null = null): number {
    const id = this.nextTimer;
    this.nextTimer += 1;
    const actor = this.current;
    const timer: Timer = { actor, running: true };
    this.timers.set(id, timer);
    actor.timers += 1;
    const run = this.forRequest(work);
    const request = this.request.getStore();
    if (actor.network !== null && everyMs === null) {
      const cancel = actor.network.clock.startTimer(Math.max(0, Math.floor(delayMs)), () => {
        delete timer.cancel;
        this.stopTimer(id);
        run();
      });
      timer.cancel = cancel;
      return id;
    }
    const fire = (): void => {
      if (!timer.running || !actor.alive) return;
      this.current = actor;
      this.events += 1;
      if (everyMs === null || this.nowMs >= (request?.endsAtMs ?? Number.POSITIVE_INFINITY)) this.stopTimer(id);
      else this.queue.add(this.nowMs + everyMs, fire);
      run();
    };
    // Timers have whole milliseconds, and at least one.
    this.queue.add(this.nowMs + Math.max(1, Math.floor(Number.isFinite(delayMs) ? delayMs : 1)), fire);
    return id;
  }

  stopTimer(id: number): void {
    const timer = this.timers.get(id);
    if (timer === undefined) return;
    this.timers.delete(id);
    timer.running = false;
    timer.cancel?.();
    timer.actor.timers -= 1;
  }

  /** Ends the run with an error. */
  fail(error: unknown): void {
    this.failure ??= { error };
  }

  /** Advances time to `untilMs`, or until `done` holds after an event. Returns whether it holds. */
  async run(untilMs: number, done: () => boolean = () => false): Promise<boolean> {
    await settled();
    while (!done()) {
      if (this.queue.nextMs > untilMs) {
        this.nowMs = untilMs;
        this.current = this.self;
        return done();
      }
      const event = this.queue.take();
      if (event === undefined) throw new Error("the queue was empty");
      this.nowMs = event.atMs;
      const before = this.events;
      this.happen(event);
      if (this.events !== before) await settled();
      for (const run of this.whenSettled.splice(0)) run();
      if (this.failure !== null) throw this.failure.error;
    }
    this.current = this.self;
    return true;
  }

  /** Ends the run for an uncaught error, unless its program has ended. */
  caught(error: unknown): void {
    // The platform only logs an uncaught refusal of its own.
    if (this.current.alive && !isAccountLimit(platformRefusalOf(String(error)))) this.fail(error);
  }

  private happen({ run }: Event): void {
    try {
      run();
    } catch (error) {
      this.caught(error);
    }
  }
}

const immediate = setImmediate;

/** Resolves after all pending promises, because immediates run after them. */
function settled(): Promise<void> {
  return new Promise((resolve) => void immediate(resolve));
}
