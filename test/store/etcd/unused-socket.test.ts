/** Tests WebSockets whose client never sends a request. */

import { expect, onTestFinished, test, vi } from "vitest";
import { socketStream } from "../../../src/store/etcd/streams.ts";
import { maxWatchesBytes } from "../../../src/support/memory/memory.ts";
import { useBudget } from "../../harness/use-budget.ts";

function open() {
  const server = Object.assign(new EventTarget(), { accept() {}, close: vi.fn<() => void>() });
  vi.stubGlobal("WebSocketPair", Array.bind(null, null, server));
  vi.stubGlobal("Response", Object);
  socketStream(
    async (requests) => {
      for await (const _ of requests);
    },
    undefined,
    undefined,
  );
  vi.unstubAllGlobals();
  return server;
}

test("only such a socket is closed, and only when half of the watches are open", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [{ watches }, unused, used] = [useBudget(), open(), open()];
  used.dispatchEvent(Object.assign(new Event("message"), { data: "{}" }));
  await vi.advanceTimersByTimeAsync(60_000);
  expect(unused.close).not.toHaveBeenCalled();
  const both = watches.bytes;
  const crowd = watches.enter(maxWatchesBytes / 2);
  await vi.advanceTimersByTimeAsync(10_000);
  crowd!.release();
  expect([unused.close.mock.calls.length, used.close.mock.calls.length, watches.bytes]).toEqual([1, 0, both / 2]);
});
