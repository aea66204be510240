/** The virtual clock of a scenario, with the times at which its messages arrive. */

import type { Message } from "../../../raft/message.ts";
import { randomOf } from "./random.ts";

export interface Flight {
  /** Counts the messages of the run, from 1. */
  readonly number: number;
  readonly message: Message;
  readonly sentMs: number;
  dueMs: number;
}

/** A heartbeat takes a second, so messages are slow enough to watch. */
const minDelayMs = 300;
const maxDelayMs = 480;

export class RealTime {
  /** Whole milliseconds, so that a run does not depend on how its time was divided into commands. */
  nowMs = 0;
  readonly random: () => number;
  private readonly flights = new WeakMap<Message, Flight>();
  /** Each link has one delay, so its messages stay in order unless a command delays one. */
  private readonly delays = new Map<string, number>();
  private count = 0;

  constructor(seed: number) {
    this.random = randomOf(seed);
  }

  launch(message: Message): void {
    const link = `${message.from}>${message.to}`;
    const delayMs = this.delays.get(link) ?? Math.round(minDelayMs + this.random() * (maxDelayMs - minDelayMs));
    this.delays.set(link, delayMs);
    this.count += 1;
    this.flights.set(message, { number: this.count, message, sentMs: this.nowMs, dueMs: this.nowMs + delayMs });
  }

  flightOf(message: Message): Flight {
    const flight = this.flights.get(message);
    if (flight === undefined) throw new Error("the message was never launched");
    return flight;
  }
}
