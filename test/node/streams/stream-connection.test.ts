/** Tests connections over streamed responses. */

import { beforeEach, expect, test, vi } from "vitest";
import { keepAliveMs, StreamConnection } from "../../../src/node/streams/stream-connection.ts";
import { Pacer, type PacerClock } from "../../../src/node/streams/pacer.ts";
import { SocketDrain } from "../../../src/node/streams/socket-drain.ts";
import { withoutCredit } from "./without-credit.ts";
import { congestedBytes, UnreadBytes } from "../../../src/node/streams/unread-bytes.ts";
import { MemoryBudget } from "../../../src/support/memory/memory.ts";
import { PartsReader } from "../../../src/support/bytes/parts.ts";
import { patience } from "../../harness/patience.ts";

const clock: PacerClock = {
  nowMs: () => performance.now(),
  schedule: (work, afterMs) => void setTimeout(work, afterMs),
};
const host = { drain: new SocketDrain(clock, new Pacer(clock)), unread: withoutCredit() };

let reader: ReadableStreamDefaultReader<Uint8Array>;
let connection: StreamConnection;
let ends: number;

beforeEach(() => {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  reader = readable.getReader();
  ends = 0;
  connection = new StreamConnection(writable.getWriter(), 0, { ...host, onGone: () => void (ends += 1) });
});

/** Returns the messages in each chunk of a stream, and whether the stream was complete. */
async function readAll(): Promise<{ chunks: string[][]; complete: boolean }> {
  const parts = new PartsReader(1e6);
  const chunks: string[][] = [];
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return { chunks, complete: parts.ended };
    chunks.push(parts.take(value).map((part) => new TextDecoder().decode(part)));
  }
}

test("a chunk has all messages that were waiting, texts and bytes alike, and the end is marked", async () => {
  connection.write("one");
  connection.write(new TextEncoder().encode("two"));
  connection.write("three");
  connection.end();
  expect(await readAll()).toEqual({ chunks: [["one"], ["two", "three"]], complete: true });
  await new Promise(setImmediate);
  expect(ends).toBe(1);
});

test("a stream that the node breaks off has no such mark", async () => {
  connection.write("one");
  connection.breakOff();
  expect(await readAll()).toEqual({ chunks: [["one"]], complete: false });
});

test("what the reader has not taken is pending", async () => {
  connection.write("x".repeat(96));
  connection.write("x".repeat(196));
  expect(connection.pendingBytes).toBe(300);
  await reader.read();
  await new Promise(setImmediate);
  expect(connection.pendingBytes).toBeLessThanOrEqual(200);
  await reader.read();
  await new Promise(setImmediate);
  expect(connection.pendingBytes).toBe(0);
});

test("streams with the same messages share their chunks", async () => {
  const other = new TransformStream<Uint8Array, Uint8Array>();
  const second = new StreamConnection(other.writable.getWriter(), 0, { ...host, onGone: () => undefined });
  const [first, next, last] = [new Uint8Array([1]), new Uint8Array([2]), new Uint8Array([3])];
  for (const message of [first, next, last]) for (const to of [connection, second]) to.write(message);
  const otherReader = other.readable.getReader();
  for (const size of [5, 10]) {
    const [one, same] = [(await reader.read()).value, (await otherReader.read()).value];
    expect(one).toHaveLength(size);
    expect(one).toBe(same);
  }
});

test("a subscriber continues when its reader has taken what waits", async () => {
  let continued = 0;
  connection.write("x".repeat(300_000));
  connection.onRoom(() => void (continued += 1));
  await new Promise((resolve) => setTimeout(resolve, 5));
  expect(continued).toBe(0);
  await reader.read();
  await vi.waitFor(() => expect(continued).toBe(1), patience);
});

test("a disconnected reader is reported once, and later writes are harmless", async () => {
  await reader.cancel();
  await new Promise(setImmediate);
  expect(ends).toBe(1);
  connection.write("one");
  connection.end();
  await new Promise(setImmediate);
  expect(ends).toBe(1);
});

test("a stream that has been silent for long says that it is there, and no message", async () => {
  const seconds = (count: number): void => {
    for (let second = 0; second < count; second += 1) connection.tick((nowMs += 1000));
  };
  let nowMs = 0;
  seconds(keepAliveMs / 1000 - 1);
  connection.write("one");
  seconds(keepAliveMs / 1000);
  connection.write("");
  seconds(2 * (keepAliveMs / 1000) + 2);
  connection.breakOff();
  expect((await readAll()).chunks).toEqual([["one"], ["", ""]]);
});

test("streams of large messages leave the last of the memory to streams of short ones", async () => {
  const budget = new MemoryBudget(1_000_000);
  const unread = new UnreadBytes("node", undefined, budget);
  const sent = new StreamConnection(new WritableStream<Uint8Array>().getWriter(), 0, {
    ...host,
    unread,
    onGone: () => undefined,
  });
  budget.share("unread").hold(700_000);
  const pendingAfter = async (bytes: number): Promise<number> => {
    sent.write(new Uint8Array(bytes));
    await new Promise(setImmediate);
    return sent.pendingBytes;
  };
  expect([await pendingAfter(100), await pendingAfter(100_000)]).toEqual([0, congestedBytes]);
});
