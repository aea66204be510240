/** Tests how a node notices that its WebSockets have room for more messages. */

import { beforeEach, expect, test } from "vitest";
import { Pacer, type PacerClock } from "../../../src/node/streams/pacer.ts";
import { SocketDrain } from "../../../src/node/streams/socket-drain.ts";

/** Timers in virtual time. */
class TestClock implements PacerClock {
  ms = 0;
  events = 0;
  private readonly due: { readonly atMs: number; readonly work: () => void }[] = [];

  nowMs(): number {
    return this.ms;
  }

  schedule(work: () => void, afterMs: number): void {
    this.due.push({ atMs: this.ms + afterMs, work });
  }

  runTo(ms: number, mostEvents: number): void {
    for (; this.events < mostEvents; this.events += 1) {
      this.due.sort((one, other) => one.atMs - other.atMs);
      if (this.due[0] === undefined || this.due[0].atMs > ms) break;
      const { atMs, work } = this.due.shift()!;
      this.ms = atMs;
      work();
    }
    this.ms = ms;
  }
}

let clock: TestClock;
let drain: SocketDrain;

beforeEach(() => {
  clock = new TestClock();
  drain = new SocketDrain(clock, new Pacer(clock));
});

test("a socket that has to wait for the readers of others is looked at from time to time, not all the time", () => {
  const socket = { pendingBytes: 1 };
  const awaitAgain = (): void => drain.await(socket, awaitAgain);
  awaitAgain();
  clock.runTo(1000, 10_000);
  expect(clock.events).toBeLessThan(1000);
});

test("a socket whose reader is fast does not wait for a slow one", () => {
  drain.await({ pendingBytes: 10 ** 7 }, () => undefined);
  clock.runTo(60_000, 10_000);
  const times: number[] = [];
  const reader = { pendingBytes: 0 };
  drain.await(reader, () => times.push(clock.ms));
  clock.runTo(60_001, 10_000);
  reader.pendingBytes = 10 ** 6;
  drain.await(reader, () => times.push(clock.ms));
  reader.pendingBytes = 0;
  clock.runTo(70_000, 10_000);
  expect(times).toEqual([60_000, 60_006]);
});
