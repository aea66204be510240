/** Tests connections whose first message comes with their opening. */

import { afterEach, expect, test, vi } from "vitest";
import { openSocket } from "../../../src/client/transport/socket.ts";

afterEach(() => vi.unstubAllGlobals());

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
  const server = { url: "http://localhost", token: () => "", group: undefined, timeoutMs: 1000, attempts: 1 };
  const end = new AbortController();
  const socket = await openSocket({ ...server, fetch, hasOwnFetch: false }, { path: "/watch" }, end.signal);
  expect(await socket?.next()).toBe("first");
  end.abort();
});
