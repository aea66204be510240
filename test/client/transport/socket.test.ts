/** Tests when a WebSocket counts as open, and as lost. */

import { afterEach, expect, test, vi } from "vitest";
import { openSocket } from "../../../src/client/transport/socket.ts";

afterEach(() => vi.useRealTimers().unstubAllGlobals());

const server = {
  url: "http://localhost",
  token: () => "",
  group: undefined,
  timeoutMs: 1000,
  attempts: 1,
  fetch,
  hasOwnFetch: false,
};

class EagerSocket extends EventTarget {
  constructor() {
    super();
    queueMicrotask(() => {
      this.dispatchEvent(new Event("open"));
      this.dispatchEvent(new MessageEvent("message", { data: "first" }));
    });
  }

  send(): void {}
  close(): void {}
}

test("a message that follows the opening at once is read", async () => {
  vi.stubGlobal("WebSocket", EagerSocket);
  const end = new AbortController();
  const socket = await openSocket(server, { path: "/watch" }, end.signal);
  expect(await socket?.next()).toBe("first");
  end.abort();
});

test.each([true, false])(
  "a request without a reply ends its connection unless a pong arrives (pong: %s)",
  async (hasPong) => {
    let isWorking = true;
    class PongingSocket extends EagerSocket {
      override send(text?: string): void {
        if (isWorking && text === "ping") {
          queueMicrotask(() => this.dispatchEvent(new MessageEvent("message", { data: "pong" })));
        }
      }
    }
    vi.useFakeTimers().stubGlobal("WebSocket", PongingSocket);
    const socket = (await openSocket(server, { path: "/stream" }, new AbortController().signal))!;
    await socket.next();
    await vi.advanceTimersByTimeAsync(60_000);
    isWorking = hasPong;
    socket.request("{}", server);
    await vi.advanceTimersByTimeAsync(5100);
    expect(socket.hasEnded).toBe(!hasPong);
    socket.close();
  },
);
