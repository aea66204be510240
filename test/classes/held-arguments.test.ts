/** Tests that a call which is held back gets its arguments as they were. */

import { expect, test } from "vitest";
import { deferCalls, type DeferredCall } from "../../src/classes/sandbox/deferred-calls.ts";

class Queue {
  readonly sent: unknown[] = [];

  send(message: unknown): void {
    this.sent.push(message);
  }
}

test("a method can reuse what it has passed to a binding", () => {
  const [env, calls] = [{ QUEUE: new Queue() }, [] as DeferredCall[]];
  const message = { batch: [{ id: 1 }], bytes: Uint8Array.of(1), tags: new Map([["a", new Set([1])]]), self: {} };
  message.self = message;
  const before = structuredClone(message);
  const stop = deferCalls(calls, env, {});
  env.QUEUE.send(message);
  message.batch.pop()!.id = 2;
  message.bytes.fill(2);
  message.tags.get("a")!.clear();
  stop();
  for (const call of calls) call.make();
  expect(env.QUEUE.sent).toEqual([before]);
});
