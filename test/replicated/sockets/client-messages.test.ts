/** Tests the order in which the messages of a client become calls. */

import { expect, test } from "vitest";
import type { WriteCall } from "../../../src/replicated/call-codec.ts";
import { ClientCalls } from "../../../src/replicated/sockets/client-messages.ts";
import { type Live, Viewer } from "../../../src/replicated/sockets/live.ts";

const request = { id: "a", key: "k", data: "null", topics: [], isPresent: false, state: null, after: null };

test("what a client has sent behind a message that failed is not called before it", async () => {
  const called: unknown[] = [];
  const calls = new ClientCalls({
    callAll: (made: readonly WriteCall[]) => {
      called.push(...made.map(({ args }) => args[1]));
      return Promise.resolve(false);
    },
  });
  const ended: Viewer[] = [];
  const live = { await: () => {}, end: (one: Viewer) => ended.push(one) } as unknown as Live;
  const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
  const send = (id: number): Promise<void> => calls.receive(live, viewer, JSON.stringify({ id, message: `m${id}` }));
  await Promise.all([send(1), send(2)]);
  // The client does not know yet that its connection has ended.
  await send(3);
  expect([called, ended]).toEqual([["m1"], [viewer]]);
});

test("a client whose answers a snapshot has taken sends its messages again, in their order", async () => {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const calls = new ClientCalls({ callAll: () => promise });
  const ended: string[] = [];
  const [before, after] = ["before", "after"].map((name) => {
    const live = { await: () => {}, end: () => ended.push(name) } as unknown as Live;
    const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
    return (id: number): Promise<void> => calls.receive(live, viewer, JSON.stringify({ id, message: id }));
  });
  const first = before?.(1);
  await after?.(2);
  expect(ended).toEqual(["after"]);
  resolve(true);
  await first;
  expect(ended).toEqual(["after"]);
});
