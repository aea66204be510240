/** Tests that what the library remembers of a call keeps nothing larger in memory. */

import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { inSection } from "../../src/classes/sandbox/sections.ts";
import { plainGroupOf } from "../../src/classes/calls/object-names.ts";
import { readStatements } from "../../src/support/sql/statement.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";

function heapBytes(): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  return process.memoryUsage().heapUsed;
}

test.each([
  ["the name of an object", plainGroupOf],
  ["a statement", readStatements],
])("%s", (_, read) => {
  const before = heapBytes();
  const kept = Array.from({ length: 100 }, (__, at) => read(`n${at}`.padEnd(1e6, "x").slice(0, 30)));
  expect(heapBytes() - before).toBeLessThan(20e6);
  expect(kept).not.toContain(null);
});

test.each([
  ["one long statement", () => `UPDATE t SET a = '${"x".repeat(90_000)}'`],
  ["short writes in long scripts", (at: number) => `UPDATE t SET a = ${at}; SELECT length('${"x".repeat(90_000)}')`],
])("a loop of %s", (_, textAt) => {
  let grownBytes = Infinity;
  class Loop extends TestClass {
    create() {
      this.sql.exec("CREATE TABLE t (a)");
    }

    run() {
      const before = heapBytes();
      for (let at = 0; at < 300; at += 1) this.sql.exec(textAt(at));
      grownBytes = heapBytes() - before;
    }
  }
  new ClassNode(new Loop()).apply(write("run"));
  expect(grownBytes).toBeLessThan(10e6);
});

test("code that outlives its method keeps nothing of the call", async () => {
  const seen: WeakRef<object>[] = [];
  const binding = Promise.withResolvers<void>();
  const leave = () => Promise.resolve(void binding.promise.catch(String));
  class Echo extends TestClass {
    create() {}

    echo(given: object) {
      const result = { ...given };
      seen.push(new WeakRef(given), new WeakRef(result), new WeakRef(this.sql));
      void inSection(this.scope, leave);
      return Promise.resolve(result);
    }
  }
  const instance = new Echo();
  const { machine, index } = new ClassNode(instance);
  await new Promise<void>((resolve) => {
    machine.prepare(
      Array.from({ length: 20 }, () => write("echo", {})),
      {
        index: index + 1,
        timeMs: 0,
        most: 1,
        rules: machine.rules,
        postpone: () => resolve,
      },
    );
  });
  Reflect.deleteProperty(instance, "scope");
  await setImmediate();
  heapBytes();
  expect(seen.length).toBeGreaterThanOrEqual(60);
  // A leak keeps something of each call. V8 can keep a single closure, such as one that it is compiling.
  expect(seen.filter((one) => one.deref() !== undefined).length).toBeLessThan(10);
  binding.resolve();
});
