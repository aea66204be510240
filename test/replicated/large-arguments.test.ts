/** Tests arguments that would fill the memory when they are encoded or decoded. */

import { expect, test } from "vitest";
import { encodeArguments, encodeResult } from "../../src/replicated/call-codec.ts";
import { useBudget } from "../support/use-budget.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";

const text = "x".repeat(100_000);

test.each([
  ["one text many times", Array.from({ length: 100_000 }, () => text)],
  ["a list of holes", Array(4e9)],
  ["one large buffer", new ArrayBuffer(50e6)],
])("%s is refused early", (_, argument) => {
  expect(() => encodeArguments({ method: "add", args: [argument] })).toThrow("The arguments of add() are too large");
  expect(() => encodeResult({ kind: "returned", value: argument }, "add", 1e6)).toThrow("add() returned more than");
});

test("a buffer that a result has twice counts once", () => {
  const buffer = new Uint8Array(900);
  expect(encodeResult({ kind: "returned", value: [buffer, buffer] }, "add", 1000).length).toBeLessThan(1000);
});

class Lengths extends TestClass {
  readonly seen: number[] = [];

  create() {}

  later() {
    this.scope.parts.schedules.add(0, "add", [text], this.scope.command!);
  }

  add(given: string) {
    this.seen.push(given.length);
  }
}

test.each(["call", "schedule"])(
  "a large %s waits while other objects run theirs, and a short call does not",
  async (kind) => {
    const [budget, instance, resumed] = [useBudget(), new Lengths(), Promise.withResolvers<void>()];
    const [node, others] = [new ClassNode(instance), budget.share("decoded")];
    const large = kind === "call" ? write("add", text) : node.machine.timerCommand();
    node.apply(write("later"));
    others.hold(budget.allowedBytes("decoded"), Number.POSITIVE_INFINITY);
    node.apply(write("add", "short"));
    const next = {
      index: node.index + 1,
      timeMs: 1000,
      most: 1,
      rules: node.machine.rules,
      postpone: () => resumed.resolve,
    };
    expect([node.machine.prepare([large], next), instance.seen]).toEqual([[], [5]]);
    others.release();
    await resumed.promise;
    // Its caller may have given up.
    expect(budget.usedBytes("decoded")).toBe(0);
    node.apply(large, { timeMs: 1000 });
    expect([instance.seen, budget.usedBytes("decoded")]).toEqual([[5, text.length], 0]);
  },
);
