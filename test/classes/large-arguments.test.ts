/** Tests arguments that would fill the memory when they are encoded or decoded. */

import { expect, test } from "vitest";
import { encodeArguments, encodeResult } from "../../src/classes/codec/call-codec.ts";
import { tryEffect } from "../../src/classes/effects/effect-maker.ts";
import { decodeValue, encodeForPut } from "../../src/classes/codec/values.ts";
import { useBudget } from "../harness/use-budget.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";

const text = "x".repeat(100_000);

test.each([
  ["one text many times", Array.from({ length: 100_000 }, () => text)],
  ["a list of holes", Array(4e9)],
  ["one large buffer", new ArrayBuffer(50e6)],
])("%s is refused early", async (_, argument) => {
  expect(() => encodeArguments({ method: "add", args: [argument] })).toThrow("The arguments of add() are too large");
  expect(() => encodeResult({ kind: "returned", value: argument }, "add", 1e6)).toThrow("add() returned more than");
  expect(() => encodeResult({ kind: "threw", error: argument }, "add", 1e6)).toThrow("add() threw more than");
  expect(() => encodeForPut(argument)).toThrow("more bytes than a row can have");
  const effect = { service: "OTHER", call: "get" };
  const due = { target: "", number: 1, id: "", effect, endsMs: 0, tries: 1, terms: {}, method: "got" };
  const { value } = await tryEffect(due, { OTHER: { get: () => argument } });
  expect(decodeValue(value)).toEqual(new RangeError("The response has more than 1000000 bytes."));
  class Keeper extends TestClass {
    create() {}

    later() {
      this.scope.parts.schedules.add(0, "later", [argument], this.scope.command!);
    }

    fail() {
      throw [argument] as unknown;
    }

    after() {
      this.scope.parts.effects.add({ ...effect, args: [argument] }, this.scope.command!);
    }
  }
  const node = new ClassNode(new Keeper());
  expect(node.apply(write("later"))).toMatchObject({
    error: { message: "The arguments of later() have more than 1500000 bytes." },
  });
  expect(node.apply(write("after"))).toMatchObject({ error: { message: "The effect has more than 1000000 bytes." } });
  expect(node.apply(write("fail"))).toMatchObject({ error: { message: "A list of 1 values." } });
});

test("a value that repeats a text is neither cloned nor given to a queue", async () => {
  class Texts {
    readonly all = new Map([[1, Array.from({ length: 100_000 }, () => text)]]);
  }
  expect(() => encodeForPut(new Texts())).toThrow("more bytes than a row can have");
  const effect = { queue: "JOBS", message: new Texts().all };
  const due = { target: "", number: 1, id: "", effect, endsMs: 0, tries: 1, terms: {}, method: "got" };
  const { value } = await tryEffect(due, { JOBS: { send: () => Promise.resolve() } });
  expect(decodeValue(value)).toMatchObject({ kind: "final", message: "the message is too large for a queue" });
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
  "a large %s waits while other objects run theirs, unlike a short call before it",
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

test("a long script is refused before it is read, and a loop that writes too much is stopped", () => {
  class Writer extends Lengths {
    script() {
      this.sql.exec("SELECT 1;".repeat(5_000_000));
    }

    loop() {
      for (;;) this.later();
    }
  }
  const node = new ClassNode(new Writer());
  const [script, loop] = ["script", "loop"].map((method) => node.apply(write(method)));
  expect(script?.kind === "threw" && String(script.error)).toContain("250000 characters: SQLITE_TOOBIG");
  expect(loop?.kind === "threw" && String(loop.error)).toContain("loop() wrote more than 8000000 bytes");
});
