/** Tests the order in which a leader makes effects, and what it reports. */

import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { EffectRunner } from "../../../src/classes/effects/effect-runner.ts";
import type { Attempt } from "../../../src/classes/effects/attempts.ts";
import type { DueEffect } from "../../../src/classes/effects/effect-table.ts";
import type { EffectQueue } from "../../../src/classes/effects/effects.ts";
import { isolate, memoryLimitBytes } from "../../../src/support/memory/memory.ts";
import { patience } from "../../harness/patience.ts";

/** Effects by their numbers, in the order of their targets, and the calls that wait for an answer. */
class World implements EffectQueue {
  readonly effects = new Map<string, number[]>();
  readonly paused = new Set<string>();
  readonly calls: { readonly effect: DueEffect; readonly done: (attempt: Attempt) => void }[] = [];
  readonly reports: { readonly attempts: readonly Attempt[]; readonly done: (isStored: boolean) => void }[] = [];
  leads = true;
  readonly runner = new EffectRunner({
    leads: () => this.leads,
    maxTargets: () => 4,
    make: (effect, done) => this.calls.push({ effect, done }),
    report: (attempts, done) => this.reports.push({ attempts, done }),
  });

  targets(): string[] {
    return [...this.effects.keys()].filter((target) => !this.paused.has(target));
  }

  next(target: string, after: number): DueEffect | null {
    const number = this.effects.get(target)?.find((found) => found > after);
    const effect = { queue: target, message: target === "large" ? "x".repeat(100_000) : number };
    return number === undefined
      ? null
      : { target, number, id: String(number), effect, endsMs: 0, tries: 1, terms: {}, method: null };
  }

  add(target: string, ...numbers: number[]): void {
    this.effects.set(target, [...(this.effects.get(target) ?? []), ...numbers]);
    this.runner.check(this);
  }

  /** Answers the oldest call. */
  answer(kind: Attempt["kind"] = "returned", bytes = 0): number {
    const call = this.calls.shift();
    if (call === undefined) throw new Error("no call");
    const { target, number, id } = call.effect;
    call.done({ target, number, id, kind, value: new Uint8Array(bytes) });
    return number;
  }

  /** Applies the oldest report, and then tells the runner that it was stored, or not. */
  store(isStored = true): number[] {
    const report = this.reports.shift();
    if (report === undefined) throw new Error("no report");
    for (const { target, number, kind } of isStored ? report.attempts : []) {
      const rest = (this.effects.get(target) ?? []).filter((other) => other !== number);
      if (kind === "failed") this.paused.add(target);
      else this.effects.set(target, rest);
    }
    this.runner.check(this);
    report.done(isStored);
    return report.attempts.map(({ number }) => number);
  }

  get called(): number[] {
    return this.calls.map(({ effect }) => effect.number);
  }
}

let world: World;
beforeEach(() => {
  world = new World();
});

test("effects for one target follow each other, without waiting for the log", () => {
  world.add("a", 1, 2, 3);
  world.add("b", 4);
  expect(world.called).toEqual([1, 4]);
  world.answer();
  expect(world.called).toEqual([4, 2]);
  while (world.called.length > 0) world.answer();
  expect(world.store()).toEqual([1]);
  expect(world.store()).toEqual([4, 2, 3]);
  expect([world.called, world.reports]).toEqual([[], []]);
});

test("a target that fails waits until the state says so, and others go on", () => {
  world.add("a", 1, 2);
  world.add("b", 3, 4);
  world.answer("failed");
  world.answer();
  expect(world.called).toEqual([4]);
  world.store();
  world.paused.delete("a");
  world.runner.check();
  expect(world.called).toEqual([4, 1]);
});

test("an effect whose result was not stored happens again", () => {
  world.add("a", 1);
  world.answer();
  world.store(false);
  expect(world.called).toEqual([1]);
});

test("when results are lost, all that followed happens again, in the same order", () => {
  world.add("a", 1, 2, 3, 4);
  for (const _ of [1, 2, 3]) world.answer();
  expect(world.called).toEqual([4]);
  expect(world.store(false)).toEqual([1]);
  expect(world.reports).toEqual([]);
  world.answer();
  const again = [1, 2, 3, 4].map(() => world.answer());
  expect(again).toEqual([1, 2, 3, 4]);
  while (world.reports.length > 0) world.store();
  expect([world.called, world.effects.get("a")]).toEqual([[], []]);
});

test("a failure whose result was lost does not hold up its target", () => {
  world.add("a", 1);
  world.add("b", 2);
  world.answer("failed");
  world.answer("failed");
  world.store(false);
  expect(world.called).toEqual([1, 2]);
});

test("failing lanes take no call while their failures are stored, so these share few commands", () => {
  const numbers = Array.from({ length: 300 }, (_, place) => place + 1);
  for (const number of numbers) world.add(`lane ${number}`, number);
  const [made, commands] = [[] as number[], [] as number[][]];
  while (world.reports.length > 0 || world.called.length > 0) {
    if (world.called.length > 0) made.push(world.answer("failed"));
    else commands.push(world.store());
  }
  expect([made, commands.flat()]).toEqual([numbers, numbers]);
  expect(commands.length).toBeLessThan(20);
});

test("while the log takes no results, few further effects begin", () => {
  world.add("a", ...Array.from({ length: 300 }, (_, place) => place + 1));
  let made = 0;
  for (; world.called.length > 0; made += 1) world.answer();
  expect(made).toBeLessThan(150);
  while (world.reports.length > 0 || world.called.length > 0) {
    if (world.called.length > 0) world.answer();
    else world.store();
  }
  expect(world.effects.get("a")).toEqual([]);
});

test("a node that does not lead makes no effects, and a new leader makes those of the old one", () => {
  world.leads = false;
  world.add("a", 1, 2);
  expect(world.called).toEqual([]);
  world.leads = true;
  world.runner.check();
  expect(world.called).toEqual([1]);
  world.leads = false;
  world.answer();
  expect(world.called).toEqual([]);
});

test("few targets are called at the same time, and all have their turn", () => {
  for (let number = 1; number <= 10; number += 1) world.add(`target ${number}`, number);
  expect(world.called).toHaveLength(4);
  const answered = Array.from({ length: 10 }, () => world.answer());
  expect(answered).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
});

test.each([true, false])("a large effect waits for memory, and begins if its node still leads: %s", async (leads) => {
  const others = isolate.memory().share("effects");
  others.hold(memoryLimitBytes);
  world.add("large", 1);
  world.add("small", 2);
  expect(world.called).toEqual([2]);
  world.leads = leads;
  others.release();
  await expect.poll(() => others.isWanted, patience).toBe(false);
  expect(world.called).toEqual(leads ? [2, 1] : [2]);
  expect(isolate.memory().usedBytes("effects") > 100_000).toBe(leads);
  while (world.called.length > 0) world.answer();
  expect(isolate.memory().usedBytes("effects")).toBe(0);
});

test("while results fill the memory, the next effect waits until a large result is stored", () => {
  isolate.memory().share("effectResults").hold(memoryLimitBytes);
  world.add("a", 1, 2);
  world.answer("returned", 100_000);
  expect(world.called).toEqual([]);
  expect(isolate.memory().usedBytes("effectResults")).toBeGreaterThan(memoryLimitBytes);
  world.store();
  expect(world.called).toEqual([2]);
  expect(isolate.memory().usedBytes("effectResults")).toBe(memoryLimitBytes);
});

test("effects go on after the platform has refused reads", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  world.add("a", 1, 2);
  const reads = (["next", "targets"] as const).map((name) =>
    vi.spyOn(world, name).mockImplementation(() => {
      throw new Error("quota");
    }),
  );
  world.answer();
  expect([world.store(), world.called]).toEqual([[1], []]);
  for (const read of reads) read.mockRestore();
  vi.advanceTimersByTime(1000);
  expect(world.called).toEqual([2]);
});
