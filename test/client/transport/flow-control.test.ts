/** Tests the pings of the client and of `live` against a node's own measure of unread data, in simulated time. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { connect } from "../../../src/client/index.ts";
import { live } from "../../../src/classes/live/index.ts";
import { Pacer } from "../../../src/node/streams/pacer.ts";
import { SocketConnection } from "../../../src/node/streams/socket-connection.ts";
import { SocketDrain } from "../../../src/node/streams/socket-drain.ts";
import { withoutCredit } from "../../node/streams/without-credit.ts";

const windowBytes = 1024 * 1024;
const wayMs = 1;

/** A WebSocket whose other end is a node that sends while its client has room. */
class Line extends EventTarget {
  static last: Line;
  readonly readyState = 1;
  pings = 0;
  sentBytes = 0;
  isCut = false;
  private lastPingMs: number | null = null;
  private readonly due: string[] = [];
  private readonly connection: SocketConnection;

  constructor() {
    super();
    Line.last = this;
    const clock = { nowMs: () => Date.now(), schedule: (work: () => void, ms: number) => void setTimeout(work, ms) };
    const end = {
      send: (text: string) => this.deliver(text),
      close() {},
      serializeAttachment() {},
      deserializeAttachment: () => null,
    };
    const host = { unread: withoutCredit(), drain: new SocketDrain(clock, new Pacer(clock)), onGone() {} };
    this.connection = new SocketConnection(end, () => this.lastPingMs, host);
    setTimeout(() => {
      this.dispatchEvent(new Event("open"));
      this.publish([JSON.stringify({ type: "created", revision: 1 })]);
    });
  }

  send(): void {
    this.pings += 1;
    setTimeout(() => {
      this.lastPingMs = Date.now();
      this.deliver("pong");
    }, wayMs);
  }

  close(): void {}

  publish(messages: readonly string[]): void {
    this.due.push(...messages);
    while (this.due.length > 0 && this.connection.pendingBytes <= windowBytes) {
      this.connection.write(this.due.shift() ?? "");
    }
    if (this.due.length > 0) this.connection.onRoom(() => this.publish([]));
  }

  private deliver(data: string): void {
    this.sentBytes += data.length;
    if (!this.isCut) setTimeout(() => this.dispatchEvent(new MessageEvent("message", { data })), wayMs);
  }
}

/** Each is a change for a watch, or a message for `live`. */
function messagesOf(type: "events" | "message", count: number, chars: number): string[] {
  const text = JSON.stringify({ type, events: [{ key: "a", mod_revision: 2 }], message: "x".repeat(chars) });
  return Array.from({ length: count }, () => text);
}

interface Reader {
  count: number;
  close(): void;
}

async function watching(start: Promise<void> = Promise.resolve()): Promise<Reader> {
  const opened = connect().watch({ all: true });
  await vi.advanceTimersByTimeAsync(10);
  const watch = await opened;
  const reader = { count: 0, close: () => watch.close() };
  void start.then(async () => {
    while ((await watch.next()) !== null) reader.count += 1;
  });
  return reader;
}

async function following(): Promise<Reader> {
  const connection = live("http://localhost", { onMessage: () => void (reader.count += 1) });
  const reader = { count: 0, close: () => connection.close() };
  await vi.advanceTimersByTimeAsync(10);
  return reader;
}

beforeEach(() => {
  vi.useFakeTimers();
  vi.stubGlobal("WebSocket", Line);
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

describe.each([
  ["a watch", "events", watching],
  ["live", "message", following],
] as const)("%s", (_, type, open) => {
  test.each([0, 300, 1000, 19_000, 45_000])(
    "receives 10 MB within a second, after %d ms without data",
    async (idleMs) => {
      const reader = await open();
      for (const round of [1, 2]) {
        await vi.advanceTimersByTimeAsync(idleMs);
        Line.last.publish(messagesOf(type, 100, 100_000));
        await vi.advanceTimersByTimeAsync(1000);
        expect(reader.count).toBe(100 * round);
      }
      reader.close();
    },
  );

  test.each([50, 700, 30_000])("gets a message that comes %d ms after one beyond the window", async (idleMs) => {
    const reader = await open();
    Line.last.publish(messagesOf(type, 1, 3 * windowBytes));
    await vi.advanceTimersByTimeAsync(idleMs);
    Line.last.publish(messagesOf(type, 1, 10));
    await vi.advanceTimersByTimeAsync(200);
    expect(reader.count).toBe(2);
    reader.close();
  });

  test("sends three pings a minute while it is idle, and replaces a connection that is lost", async () => {
    const reader = await open();
    const line = Line.last;
    await vi.advanceTimersByTimeAsync(60_000);
    line.pings = 0;
    await vi.advanceTimersByTimeAsync(60_000);
    expect([line.pings, Line.last === line]).toEqual([3, true]);
    line.isCut = true;
    await vi.advanceTimersByTimeAsync(36_000);
    expect(Line.last).not.toBe(line);
    reader.close();
  });
});

test("a reader that pauses holds up its node, and then continues", async () => {
  const pause = Promise.withResolvers<void>();
  const reader = await watching(pause.promise);
  const line = Line.last;
  line.publish(messagesOf("events", 100, 100_000));
  await vi.advanceTimersByTimeAsync(50_000);
  expect(line.sentBytes).toBeLessThan(2.5 * windowBytes);
  pause.resolve();
  await vi.advanceTimersByTimeAsync(2000);
  expect([reader.count, Line.last === line]).toEqual([100, true]);
  reader.close();
});

test("live refuses an unknown option before it connects, and reports a server that is no object", async () => {
  const before = Line.last;
  for (const [name, value] of Object.entries({ onmessage() {}, onOpen: undefined, topics: ["a"], token: "t" })) {
    expect(() => live("http://localhost", { [name]: value })).toThrow(`Unknown option \`${name}\`. Use onState,`);
  }
  expect(Line.last).toBe(before);
  const onError = vi.fn<(error: Error) => void>();
  const connection = live("http://localhost", { onError });
  Line.last.publish(["<html>"]);
  await vi.advanceTimersByTimeAsync(10);
  expect(onError.mock.calls).toMatchObject([[{ name: "LiveError" }]]);
  connection.close();
});

test("live passes on each line of a message, also after a handler has thrown, until it is closed", async () => {
  const reported = vi.spyOn(globalThis, "queueMicrotask").mockImplementation(() => {});
  const seen: unknown[] = [];
  const connection = live("http://localhost", {
    onMessage: (message) => {
      seen.push(message);
      if (message === 1) throw new Error("mine");
      if (message === 3) connection.close();
    },
  });
  await vi.advanceTimersByTimeAsync(10);
  const data = [1, 2, 3, 4].map((number) => JSON.stringify({ type: "message", number, message: number })).join("\n");
  Line.last.dispatchEvent(new MessageEvent("message", { data }));
  const [rethrow] = reported.mock.calls.flat();
  reported.mockRestore();
  expect(seen).toEqual([1, 2, 3]);
  expect(rethrow).toThrow("mine");
});
