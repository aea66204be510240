/** Tests that `live` reconnects and reports its state, whatever its WebSocket and its handlers do. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { live } from "../../src/classes/live/index.ts";

const sockets: Socket[] = [];

class Socket extends EventTarget {
  readyState = 0;
  readonly ids: number[] = [];
  readonly url: string;

  constructor(url: string) {
    super();
    this.url = url;
    sockets.push(this);
  }

  send(text: string): void {
    if (text !== "ping") this.ids.push((JSON.parse(text) as { id: number }).id);
  }

  /** A node begins with the state, unless the client continues from one. */
  open(): void {
    this.shakeHands();
    if (!this.url.includes("after=")) this.sendState();
  }

  shakeHands(): void {
    this.readyState = 1;
    this.dispatchEvent(new Event("open"));
  }

  sendState(): void {
    const data = JSON.stringify({ type: "state", number: 0, connected: {} });
    this.dispatchEvent(new MessageEvent("message", { data }));
  }

  close(): void {}
}

function fail(): never {
  throw new Error("mine");
}

beforeEach(() => {
  sockets.length = 0;
  vi.useFakeTimers();
  vi.stubGlobal("WebSocket", Socket);
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test.each([[["error"]], [["error", "close"]]])("it reconnects once after the events %j", (events) => {
  live("http://localhost");
  for (const event of events) sockets[0]?.dispatchEvent(new Event(event));
  vi.advanceTimersByTime(1000);
  expect(sockets).toHaveLength(2);
});

test("it replaces a connection that does not open", () => {
  live("http://localhost");
  vi.advanceTimersByTime(14_000);
  expect(sockets).toHaveLength(1);
  vi.advanceTimersByTime(17_000);
  expect(sockets).toHaveLength(2);
});

test("the error of a handler is reported, and stops neither the state nor the next connection", () => {
  const reported = vi.fn<() => void>();
  vi.stubGlobal("queueMicrotask", reported);
  const states: unknown[] = [];
  live("http://localhost", { onStatus: fail, onConnections: fail, onState: (state) => void states.push(state) });
  const data = JSON.stringify({ type: "state", number: 0, connected: { lines: [] }, state: 5 });
  sockets[0]?.dispatchEvent(new MessageEvent("message", { data }));
  sockets[0]?.dispatchEvent(new Event("close"));
  vi.advanceTimersByTime(1000);
  vi.unstubAllGlobals();
  expect([states, sockets.length, reported.mock.calls.length]).toEqual([[5], 2, 2]);
});

test("no message leaves before the first state has arrived, even if that takes a second connection", () => {
  const room = live("http://localhost");
  void room.send("before the handshake");
  sockets[0]?.shakeHands();
  void room.send("after it");
  sockets[0]?.dispatchEvent(new Event("close"));
  vi.advanceTimersByTime(1000);
  sockets[1]?.shakeHands();
  expect(sockets.map(({ ids }) => ids)).toEqual([[], []]);
  sockets[1]?.sendState();
  expect(sockets.map(({ ids }) => ids)).toEqual([[], [1, 2]]);
});

const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, at) => first + at);

test("a backlog leaves as fast as it is answered, over one connection while that gets responses", () => {
  const room = live("http://localhost");
  for (const id of range(1, 2000)) void room.send(id);
  sockets[0]?.open();
  expect(sockets[0]?.ids).toEqual(range(1, 500));
  for (const id of range(1, 8)) {
    vi.advanceTimersByTime(5000);
    const data = JSON.stringify({ type: "result", id });
    sockets[0]?.dispatchEvent(new MessageEvent("message", { data }));
  }
  expect(sockets.map(({ ids }) => ids)).toEqual([range(1, 508)]);
  sockets[0]?.dispatchEvent(new Event("close"));
  vi.advanceTimersByTime(1000);
  sockets[1]?.open();
  expect(sockets[1]?.ids).toEqual(range(9, 508));
});

test("after a long sleep of its machine it repeats no message", async () => {
  const sent = live("http://localhost").send("pay");
  sockets[0]?.open();
  vi.setSystemTime(Date.now() + 600_000);
  sockets[0]?.dispatchEvent(new Event("close"));
  vi.advanceTimersByTime(1000);
  sockets[1]?.open();
  expect(sockets.map(({ ids }) => ids)).toEqual([[1], []]);
  await expect(sent).rejects.toThrow("may have taken effect");
});

test("a message names the unanswered one before it, or waits for the answer if it has no space for that", () => {
  const room = live("http://localhost");
  const send = vi.spyOn(sockets[0]!, "send");
  sockets[0]?.open();
  for (const message of ["a", "b", "x".repeat(65_515), "d"]) void room.send(message);
  expect(sockets[0]?.ids).toEqual([1, 2]);
  for (const id of [1, 2]) {
    sockets[0]?.dispatchEvent(new MessageEvent("message", { data: JSON.stringify({ type: "result", id }) }));
  }
  const texts = send.mock.calls.flat().filter((text) => text !== "ping");
  expect(texts.map((text) => (JSON.parse(text) as { after?: number }).after)).toEqual([undefined, 1, undefined, 3]);
});
