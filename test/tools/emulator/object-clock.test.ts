/** Tests the clock of an object on the network against what was seen in workerd and on the network. */

import { setImmediate as endOfTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { ObjectClock } from "../../../src/tools/emulator/network/object-clock.ts";

class Machine {
  nowMs = 1000;
  longestChain = 0;
  private wake: { readonly atMs: number; readonly work: () => void } | null = null;
  readonly clock = new ObjectClock(
    {
      nowMs: () => this.nowMs,
      setTimeout: (work, afterMs) => (this.wake = { atMs: this.nowMs + afterMs, work }),
      clearTimeout: () => (this.wake = null),
    },
    () => 0,
    { lagged: () => {}, delayed: (chain) => (this.longestChain = Math.max(this.longestChain, chain)) },
  );

  /** Lets time pass, and gives the earliest timer a turn in each millisecond. */
  async pass(durationMs: number): Promise<void> {
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs; this.nowMs += 1) {
      await endOfTurn();
      const { wake } = this;
      if (wake === null || wake.atMs > this.nowMs) continue;
      this.wake = null;
      wake.work();
      await endOfTurn();
    }
  }

  pause(): Promise<void> {
    return new Promise((resolve) => void this.clock.setTimer(resolve, 0));
  }
}

/** Works in steps for 100 ms, beside a timer of 20 ms. */
async function inSteps(between: (machine: Machine) => Promise<unknown>) {
  const machine = new Machine();
  const startMs = machine.clock.nowMs();
  let hasFired = false;
  machine.clock.setTimer(() => (hasFired = true), 20);
  void (async () => {
    for (;;) await between(machine);
  })();
  await machine.pass(100);
  return { passedMs: machine.clock.nowMs() - startMs, hasFired, chain: machine.longestChain };
}

test("a chain of timers holds the clock and all later timers", async () => {
  expect(await inSteps((machine) => machine.pause())).toEqual({ passedMs: 0, hasFired: false, chain: 100 });
});

test("with I/O between two timers the clock goes on", async () => {
  const { passedMs, ...others } = await inSteps((machine) => machine.pause().then(() => endOfTurn()));
  expect(passedMs).toBeGreaterThan(90);
  expect(others).toEqual({ hasFired: true, chain: 0 });
});

test("the clock stands during a long turn, lags after it, and then jumps", async () => {
  const machine = new Machine();
  const startMs = machine.clock.nowMs();
  machine.nowMs += 400;
  expect(machine.clock.nowMs()).toBe(startMs);
  await machine.pass(200);
  expect(machine.clock.nowMs()).toBe(startMs);
  await machine.pass(100);
  expect(machine.clock.nowMs()).toBe(startMs + 700);
});

test("a canceled timer neither fires nor holds the clock", async () => {
  const machine = new Machine();
  const startMs = machine.clock.nowMs();
  const fired: string[] = [];
  machine.clock.setTimer(() => fired.push("kept"), 30);
  machine.clock.setTimer(() => fired.push("canceled"), 10)();
  await machine.pass(50);
  expect([fired, machine.clock.nowMs() - startMs]).toEqual([["kept"], 50]);
});
