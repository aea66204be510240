/** Tests that connections of limited clients end, so that the Worker judges them again, and never by a timer. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Node } from "../../../src/node/node.ts";
import { CommandStream } from "../../../src/node/streams/command-stream.ts";
import { Pacer } from "../../../src/node/streams/pacer.ts";
import { SocketConnection } from "../../../src/node/streams/socket-connection.ts";
import { SocketDrain } from "../../../src/node/streams/socket-drain.ts";
import { withoutCredit } from "./without-credit.ts";
import { patience } from "../../harness/patience.ts";

const endsAtMs = 1_800_000_000_000;

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date", "setTimeout"], now: endsAtMs - 1 }));
afterEach(() => void vi.useRealTimers());

test("a watch over a WebSocket ends in place of its first message after that time", async () => {
  const [sent, closed]: [unknown[], number[]] = [[], []];
  const socket = {
    send: (message: unknown) => void sent.push(message),
    close: (code: number) => void closed.push(code),
    serializeAttachment: () => undefined,
    deserializeAttachment: () => null,
  };
  const clock = { nowMs: () => 0, schedule: () => undefined };
  const onGone = vi.fn<() => void>();
  const host = { unread: withoutCredit(), drain: new SocketDrain(clock, new Pacer(clock)), onGone, endsAtMs };
  const connection = new SocketConnection(socket, () => null, host);
  connection.write("one");
  expect(vi.getTimerCount()).toBe(0);
  vi.setSystemTime(endsAtMs);
  expect(closed).toEqual([]);
  connection.write("two");
  connection.write("three");
  await Promise.resolve();
  expect([sent, closed, onGone.mock.calls.length]).toEqual([["one"], [1012], 1]);
});

test("a stream of commands takes no message after that time, and says that the client may continue", async () => {
  const closed: unknown[] = [];
  const connection = {
    pendingBytes: 0,
    write: () => undefined,
    onRoom: (proceed: () => void) => proceed(),
    keep: () => undefined,
    close: (code: number, reason: string) => void closed.push(code, JSON.parse(reason)),
  };
  const read = vi.fn<() => never>();
  const kept = { name: "", term: 1, answered: 3 };
  const stream = new CommandStream(kept, {
    connection,
    reader: { endsAtMs, read },
    running: () => null,
    onClosed: vi.fn(),
  });
  vi.setSystemTime(endsAtMs);
  expect(closed).toEqual([]);
  await stream.receive("{}");
  expect(closed).toEqual([1012, { code: "expired", ambiguous: false, answered: 3 }]);
  expect(read).not.toHaveBeenCalled();
});

test("an expired stream that is then replaced starts none of its waiting messages", async () => {
  const connection = { pendingBytes: 0, write: vi.fn(), onRoom: vi.fn(), keep: vi.fn(), close: vi.fn() };
  const { promise, resolve } = Promise.withResolvers<void>();
  const start = vi.fn<() => Promise<void>>(() => promise);
  const read = () => ({ count: 1, start, answer: () => Promise.resolve({ count: 1, text: "{}", lost: null }) });
  const leader = { driver: { raft: { role: "leader", term: 1 } } } as Node;
  const host = { connection, reader: { read }, running: () => leader, onClosed: vi.fn() };
  const stream = new CommandStream({ name: "session", term: 1, answered: 0 }, host);
  const received = Promise.all([stream.receive("{}"), stream.receive("{}")]);
  await vi.waitFor(() => expect(start).toHaveBeenCalled(), patience);
  stream.finish("expired");
  stream.finish("replaced");
  resolve();
  await received;
  expect(start).toHaveBeenCalledOnce();
});
