/** Tests the memory of methods that write or read much. */

import { expect, test } from "vitest";
import { RunLock } from "../../src/classes/sandbox/run-lock.ts";
import { useBudget } from "../harness/use-budget.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";

function nextEvent(): Promise<boolean> {
  return new Promise((resolve) => {
    setImmediate(resolve, false);
  });
}

class Rows extends TestClass {
  create() {
    this.sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY)");
  }

  insert(count: number) {
    const numbers = "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < ?)";
    this.sql.exec(`${numbers} INSERT INTO t SELECT i FROM c`, count);
  }

  put(count: number) {
    for (let at = 0; at < count; at += 1) this.scope.parts.values.put([[`key ${at}`, at]]);
  }

  fail(count: number) {
    this.insert(count);
    throw new Error("no");
  }

  read(count: number) {
    let sum = 0;
    for (let at = 0; at < count; at += 1) sum += this.sql.exec("SELECT id FROM t").toArray().length;
    return [sum, (Reflect.get(Reflect.get(this.sql, "cursors") as object, "open") as Set<unknown>).size];
  }
}

/** Calls three objects at once. Returns how many of their methods were unfinished at the same time. */
async function mostAtOnce(method: string, count: number): Promise<number> {
  let [open, most] = [0, 0];
  const linger = async () => {
    open += 1;
    most = Math.max(most, open);
    await nextEvent();
    open -= 1;
  };
  const calls = [1, 2, 3].map(async () => {
    const [node, resumed] = [new ClassNode(new Rows()), Promise.withResolvers<void>()];
    const { machine, index } = node;
    const next = { index: index + 1, timeMs: 0, most: 1, rules: machine.rules, postpone: () => resumed.resolve };
    const commands = [write(method, count)];
    // As on the platform, each transaction begins in an event of its own.
    Object.assign(node.object, { linger, nextEvent, hasGoneOn: nextEvent });
    expect(machine.prepare(commands, next)).toEqual([]);
    await resumed.promise;
    expect(machine.prepare(commands, next)).toHaveLength(1);
  });
  await Promise.all(calls);
  return most;
}

test.each(["insert", "put", "read", "fail"])("objects take turns with methods that %s", async (method) => {
  useBudget();
  expect(await mostAtOnce(method, 10)).toBe(1);
  expect([...new RunLock().take(nextEvent)]).toEqual([]);
});

test("an object that was reset in its method holds up only the next one", async () => {
  useBudget();
  expect([...new RunLock().take(nextEvent)]).toEqual([]);
  expect(await mostAtOnce("insert", 10)).toBe(1);
  expect([...new RunLock().take(nextEvent)]).toEqual([]);
});

test("a loop of reads does not keep its finished cursors", () => {
  const node = new ClassNode(new Rows());
  node.apply(write("insert", 2));
  expect(node.apply(write("read", 2000))).toMatchObject({ value: [4000, 1000] });
  expect(node.apply(write("read", 9000))).toMatchObject({ value: [18_000, 1000] });
});
