/** Tests the effects that methods ask for, from their call to their result. */

import { expect, test, vi } from "vitest";
import { ByteReader } from "../../../src/support/bytes/records.ts";
import { encodePartCommand, encodeResult } from "../../../src/classes/codec/call-codec.ts";
import { partNumbers } from "../../../src/classes/base/parts.ts";
import { Context } from "../../../src/classes/machine/command-context.ts";
import type { Effect, EffectResult } from "../../../src/classes/effects/effect.ts";
import type { Steered } from "../../../src/classes/effects/work-steering.ts";
import { asFailed, type Attempt, encodeAttempts } from "../../../src/classes/effects/attempts.ts";
import type { DueEffect } from "../../../src/classes/effects/effect-table.ts";
import type { EffectQueue } from "../../../src/classes/effects/effects.ts";
import { Runner } from "../../../src/classes/base/steps.ts";
import { encodeValue } from "../../../src/classes/codec/values.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { patience } from "../../harness/patience.ts";

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

class Shop extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE events (id INTEGER PRIMARY KEY, text TEXT NOT NULL)");
  }

  ask(effect: Effect): string {
    const { parts, command } = this.scope;
    if (command === undefined) throw new Error("no command");
    return parts.effects.add(effect, command);
  }

  /** Goes on without the effects that were refused. */
  askOften(effect: Effect, times: number): number {
    let refused = 0;
    for (let time = 0; time < times; time += 1) {
      try {
        this.ask(effect);
      } catch {
        refused += 1;
      }
    }
    return refused;
  }

  askAndFail(effect: Effect): void {
    this.ask(effect);
    throw new Error("no");
  }

  ended(result: EffectResult): void {
    this.sql.exec("INSERT INTO events (text) VALUES (?)", result.ok ? String(result.value) : result.error.message);
  }
}

const node = (): ClassNode => new ClassNode(new Shop());
const eventsOf = ({ sql }: ClassNode): string[] => {
  return sql
    .exec<{ text: string }>("SELECT text FROM events ORDER BY id")
    .toArray()
    .map(({ text }) => text);
};
const due = ({ effects }: ClassNode, target: string): DueEffect => {
  const found = effects.next(target, 0);
  if (found === null) throw new Error(`nothing for ${target}`);
  return found;
};
const report = (...attempts: readonly Attempt[]): Uint8Array => {
  return encodePartCommand(partNumbers.effects, encodeAttempts(attempts));
};
const attempt = ({ target, number, id }: DueEffect, kind: Attempt["kind"], value: unknown): Attempt => {
  return { target, number, id, kind, value: encodeValue(value, "") };
};
const message = (text: string, queue = "Q"): Effect => ({ queue, message: text, then: "ended" });

test("an effect is due after its call, and never if the call throws", () => {
  const one = node();
  one.apply(write("askAndFail", message("a")));
  expect(one.effects.targets()).toEqual([]);
  expect(one.machine.nextTimerMs()).toBeNull();
  const { value: id } = one.apply(write("ask", message("b"))) as { readonly value: string };
  expect(due(one, "queue Q")).toMatchObject({ id, effect: { queue: "Q", message: "b" } });
});

test("a result takes effect once, even if two leaders report it", () => {
  const one = node();
  one.apply(write("ask", message("a")));
  const effect = due(one, "queue Q");
  one.apply(report(attempt(effect, "returned", "first")));
  one.apply(report(attempt(effect, "returned", "second")));
  expect(eventsOf(one)).toEqual(["first"]);
  expect(one.machine.nextTimerMs()).toBeNull();
});

test("no result passes one that waits for space, however long", () => {
  const one = node();
  one.apply(write("askOften", message("a"), 29));
  const texts = Array.from({ length: 30 }, (_, at) => String(at).padEnd(at === 0 ? 200_000 : 0, "x"));
  const answer = (text: unknown, timeMs = 0) =>
    one.apply(report(attempt(due(one, "queue Q"), "returned", text)), { timeMs });
  const tick = (timeMs: number) => {
    one.nowMs = timeMs;
    one.apply(one.machine.timerCommand(), { timeMs });
  };
  one.space = { toFull: 0, forWrites: 50_000, forDeletions: 60_000, toLimit: 70_000, isDiskLimit: true };
  for (const text of texts.slice(0, -1)) answer(text);
  tick(2 * hourMs);
  expect(eventsOf(one)).toEqual([]);
  one.space = undefined;
  tick(3 * hourMs);
  one.apply(write("ask", message("b")), { timeMs: 3 * hourMs });
  answer(texts.at(-1), 3 * hourMs);
  for (const hours of [4, 5]) tick(hours * hourMs);
  expect(eventsOf(one)).toEqual(texts);
  expect(one.machine.nextTimerMs()).toBeNull();
});

test("a target that fails is tried after growing pauses, and the others go on", () => {
  const one = node();
  for (const queue of ["Q", "R"]) one.apply(write("ask", message("a", queue)));
  const pauses: number[] = [];
  for (let nowMs = 0; pauses.length < 12;) {
    one.apply(report(attempt(due(one, "queue Q"), "failed", "busy")), { timeMs: nowMs });
    expect(one.effects.targets()).toEqual(["queue R"]);
    const [row] = one.sql
      .exec<{ due_ms: number }>("SELECT due_ms FROM replicated_targets WHERE target = 'queue Q'")
      .toArray();
    pauses.push((row?.due_ms ?? 0) - nowMs);
    nowMs = row?.due_ms ?? 0;
    one.apply(one.machine.timerCommand(), { timeMs: nowMs });
    expect(one.effects.targets()).toContain("queue Q");
  }
  expect(pauses.slice(0, 4)).toEqual([1000, 2000, 4000, 8000]);
  expect(Math.max(...pauses)).toBe(10 * minuteMs);
});

test("an effect that fails for an hour is given up, its method learns it, and the next one has its turn", () => {
  const one = node();
  one.apply(write("ask", message("a")));
  one.apply(write("ask", message("b")));
  const { id, endsMs } = due(one, "queue Q");
  one.apply(report(attempt(due(one, "queue Q"), "failed", "busy")));
  one.nowMs = endsMs - 1;
  one.apply(report(attempt(due(one, "queue Q"), "failed", "busy")));
  expect(due(one, "queue Q").id).toBe(id);
  one.nowMs = endsMs;
  one.apply(report(attempt(due(one, "queue Q"), "failed", "busy")));
  expect(eventsOf(one)).toEqual(["The effect was abandoned: busy."]);
  expect(due(one, "queue Q").effect).toEqual({ queue: "Q", message: "b" });
});

test("without any report the group wakes each minute, and gives the effect up in the end", () => {
  const one = node();
  one.apply(write("ask", { queue: "Q", message: "a", withinMs: 10 * minuteMs }));
  const { id, endsMs } = due(one, "queue Q");
  expect(one.machine.nextTimerMs()).toBe(minuteMs);
  one.apply(one.machine.timerCommand(), { timeMs: minuteMs });
  expect(one.machine.nextTimerMs()).toBe(2 * minuteMs);
  expect(one.effects.targets()).toEqual(["queue Q"]);
  one.nowMs = endsMs;
  one.apply(one.machine.timerCommand(), { timeMs: 2 * minuteMs });
  expect(one.machine.nextTimerMs()).toBeNull();
  expect(one.failures).toEqual([`${id} given_up: there was no answer`]);
});

test("beyond 1,000 effects that are set aside, a rejected one stays first in its queue until there is a place", () => {
  const one = node();
  one.apply(write("askOften", { queue: "Q", message: "a" }, 1002));
  const attempts: Attempt[] = [];
  for (let next = one.effects.next("queue Q", 0); next !== null; next = one.effects.next("queue Q", next.number)) {
    attempts.push(attempt(next, "failed", asFailed({ reason: "no", kind: "final" })));
  }
  one.apply(report(...attempts));
  expect(one.machine.failingWork).toMatchObject({ setAside: 1000, failing: 1, waiting: 1, error: "no" });
  const cancel = (after: unknown) =>
    one.apply(write("#work", { action: "cancel", failing: true, limit: 1000, after })) as { value: Steered };
  const { count, next } = cancel(null).value;
  expect([count, one.machine.failingWork]).toMatchObject([1000, { setAside: 0, failing: 1 }]);
  expect([cancel(next).value, one.machine.failingWork]).toEqual([{ count: 1, next: null }, undefined]);
  expect(due(one, "queue Q").id).toBe(attempts.at(-1)?.id);
});

test("an effect's time for retries begins with its first attempt", () => {
  const one = node();
  one.apply(write("askOften", message("a"), 2));
  for (const hours of [0, 1, 1.5, 2.4]) {
    one.nowMs = hours * hourMs;
    one.apply(report(attempt(due(one, "queue Q"), "failed", "busy")));
  }
  expect(eventsOf(one)).toHaveLength(1);
  one.nowMs = 2.5 * hourMs;
  one.apply(report(attempt(due(one, "queue Q"), "failed", "busy")));
  expect(one.failures.map((line) => line.split(" ")[1])).toEqual(["retried:", "given_up:", "retried:", "given_up:"]);
});

test("an effect that was refused leaves nothing behind, even if its method goes on", () => {
  const one = node();
  expect(one.apply(write("askOften", { queue: "Q", message: "a" }, 10_003))).toMatchObject({ value: 3 });
  const attempts: Attempt[] = [];
  for (let next = one.effects.next("queue Q", 0); next !== null; next = one.effects.next("queue Q", next.number)) {
    attempts.push(attempt(next, "returned", null));
  }
  one.apply(report(...attempts));
  expect(one.machine.nextTimerMs()).toBeNull();
});

test("a request that could never be sent is refused, and does not hold up those behind it", () => {
  const one = node();
  const circumstances = one.object.circumstances();
  one.object.circumstances = () => ({ ...circumstances, hosts: ["example.com"] });
  const fetch = "https://example.com/";
  for (const wrong of [
    { body: "without a method" },
    { method: "NO METHOD" },
    { headers: { note: "two\nlines" } },
    { secretHeaders: { "no name": "KEY" } },
  ]) {
    expect(one.apply(write("ask", { fetch, ...wrong }))).toMatchObject({
      error: { message: expect.stringContaining("This request can't be sent") as string },
    });
  }
  one.apply(write("ask", { fetch, method: "POST", body: "good" }));
  expect(due(one, "fetch https://example.com").effect).toMatchObject({ body: "good" });
});

test("refuses what can't be an effect", () => {
  const one = node();
  const refused = (effect: unknown, text: string): void => {
    expect(one.apply(write("ask", effect))).toMatchObject({
      error: { message: expect.stringContaining(text) as string },
    });
  };
  refused({}, "one of the fields");
  refused({ object: "CART", name: 7, call: "add" }, "name of an object");
  refused({ fetch: "https://example.com/" }, "RAFT_EFFECT_HOSTS");
  refused({ ...message("a"), lane: {} }, "lane of an effect");
  refused({ ...message("a"), lane: "x".repeat(201) }, "lane of an effect");
  refused({ ...message("a"), withinMs: 8 * 24 * hourMs }, "withinMs");
  refused({ ...message("a".repeat(1_000_001)) }, "more than 1000000 bytes");
  expect(one.effects.targets()).toEqual([]);
});

test("a command whose methods may await takes no further results when it is full", () => {
  const shop = node();
  shop.apply(write("askOften", { queue: "ORDERS", message: 1, then: "ended" }, 3));
  const [target = ""] = shop.effects.targets();
  const attempts: Attempt[] = [];
  for (let next = shop.effects.next(target, 0); next !== null; next = shop.effects.next(target, next.number)) {
    attempts.push({ ...next, kind: "returned", value: encodeValue(1, "") });
  }
  const runner = new Runner(
    shop.object,
    () => () => {},
    () => false,
  );
  runner.canAwait = true;
  let runs = 0;
  function* run(): Generator<never, Uint8Array> {
    runs += 1;
    yield* [];
    return encodeResult({ kind: "returned", value: undefined }, "");
  }
  const host = {
    sql: shop.sql,
    runner,
    run,
    spaceRefusals: () => 0,
    hasMethod: () => true,
    isUnready: () => false,
    changedBytes: () => runs * 3_000_000,
    failed: () => {},
  };
  const context = new Context(host, shop.object.circumstances(), { index: 9, timeMs: 0, most: 100, rules: 6 }, 0);
  shop.effects.apply(new ByteReader(encodeAttempts(attempts)), context);
  runner.now(context.finish());
  expect([runs, shop.effects.next(target, 0)?.id]).toEqual([2, attempts[2]?.id]);
});

test("effects wait while a migration fails, because their results could not be stored", () => {
  class Mistaken extends Shop {
    override migrate(): void {
      throw new Error("a typo");
    }
  }
  const { sql, index } = new ClassNode(new Shop());
  const targets: (readonly string[])[] = [];
  for (const version of [1, 2]) {
    const leader = Object.assign(new ClassNode(new Mistaken(), { sql, version }), { index: index + version });
    leader.object.makeEffects = (queue: EffectQueue) => void targets.push(queue.targets());
    leader.apply(write("ask", { queue: "ORDERS", message: 1 }));
    leader.machine.publish();
  }
  expect(targets).toEqual([["queue ORDERS"], []]);
});

test.each([
  [{ object: "O", name: "a", call: 7 }, "call of an effect must be a string"],
  [{ object: "O", name: "a", call: "add", args: 5 }, "args of an effect must be an array"],
  [{ object: 1, name: "a", call: "add" }, "object of an effect must be a string"],
  [{ service: {}, call: "add" }, "service of an effect must be a string"],
  [{ service: "S" }, "call of an effect must be a string"],
  [{ queue: null, message: 1 }, "queue of an effect must be a string"],
])("the effect %j is refused in its call", (effect, reason) => {
  const one = node();
  expect(one.apply(write("ask", effect))).toMatchObject({ error: { message: `The field ${reason}.` } });
  expect(one.effects.targets()).toEqual([]);
});

test("a stored effect whose method is not a text can't spoil the records that follow it", () => {
  expect(() => write(7 as never)).toThrow("The name of a method is a string.");
  expect(node().apply(write("ask", message("a")))).toMatchObject({ kind: "returned" });
});

/** Gives the command to a new instance, which stores that it runs. Returns the instance after that one. */
async function afterWatched(
  { sql, index }: ClassNode,
  command: Uint8Array,
  timeMs: number,
  isFatal: boolean,
): Promise<ClassNode> {
  const heir = Object.assign(new ClassNode(new Shop(), { sql }), { nowMs: timeMs });
  Object.assign(heir.object, { sync: () => Promise.resolve() });
  const resume = vi.fn<() => void>();
  const next = { index: index + 1, timeMs, most: 8, rules: heir.machine.rules, postpone: () => resume };
  expect(heir.machine.prepare([command], next)).toEqual([]);
  await vi.waitFor(() => expect(resume).toHaveBeenCalledOnce(), patience);
  // A node that ends stores nothing of this turn.
  if (!isFatal) heir.machine.prepare([command], next);
  return Object.assign(new ClassNode(new Shop(), { sql }), { index });
}

test.each([true, false])("effects pause only after the method for a result has ended its node: %s", async (isFatal) => {
  const one = node();
  one.apply(write("ask", message("a")));
  const next = await afterWatched(one, report(attempt(due(one, "queue Q"), "returned", 1)), 0, isFatal);
  const offered: (readonly string[])[] = [];
  Object.assign(next.object, { makeEffects: (queue: EffectQueue) => offered.push(queue.targets()) });
  for (const timeMs of [minuteMs - 1, minuteMs]) {
    next.apply(next.machine.timerCommand(), { timeMs });
    next.machine.publish();
  }
  expect(offered).toEqual([isFatal ? [] : ["queue Q"], ["queue Q"]]);
});

test("timers pause after the method of an effect that was given up has ended its node", async () => {
  const one = node();
  one.apply(write("ask", message("a")));
  one.apply(one.machine.timerCommand(), { timeMs: minuteMs });
  const next = await afterWatched(one, one.machine.timerCommand(), hourMs + minuteMs, true);
  expect(next.machine.nextTimerMs()).toBe(hourMs + 2 * minuteMs);
});

test("the result of an effect that this instance has asked for needs no commit before it", () => {
  const one = node();
  Object.assign(one.object, { sync: () => Promise.resolve() });
  one.apply(write("ask", message("a")));
  one.apply(report(attempt(due(one, "queue Q"), "returned", 1)));
  expect(eventsOf(one)).toEqual(["1"]);
});
