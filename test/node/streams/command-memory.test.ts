/** Tests that a stream of commands counts what it holds in the memory of its isolate. */

import { expect, onTestFinished, test, vi } from "vitest";
import type { Node } from "../../../src/node/node.ts";
import { CommandStream } from "../../../src/node/streams/command-stream.ts";
import type { MessageReader } from "../../../src/node/protocol/stream.ts";
import { maxCommandBytes } from "../../../src/support/memory/memory.ts";
import { useBudget } from "../../harness/use-budget.ts";

const mebibyte = 1024 * 1024;
const messageBytes = 2048;

/** A stream whose client reads nothing until `read` is called. Each message is a write with a result of this size. */
function unreadStream(resultBytes: number, builtBytes = 0) {
  const seen = { texts: 0, closed: [] as unknown[] };
  let proceed = (): void => undefined;
  const connection = {
    pendingBytes: 2 * mebibyte,
    write: () => undefined,
    onRoom: (onRoom: () => void) => void (proceed = onRoom),
    keep: () => undefined,
    close: (_: number, reason: string) => void seen.closed.push(reason && JSON.parse(reason)),
  };
  const outcomes = [{ done: true, index: 1, result: new Uint8Array(resultBytes) }];
  const node = { driver: { raft: { role: "leader", term: 1 } }, requests: { proposeAll: async () => outcomes } };
  const answers = {
    count: 1,
    lost: null,
    get text() {
      return String((seen.texts += 1));
    },
  };
  const reader: MessageReader = {
    read: () => ({
      count: 1,
      builtBytes,
      start: async (at) => void (await at.propose([new Uint8Array(1)])),
      answer: async () => answers,
    }),
  };
  const host = { connection, reader, running: () => node as unknown as Node, onClosed: vi.fn() };
  const stream = new CommandStream({ name: "", term: 1, answered: 0 }, host);
  onTestFinished(() => stream.leave());
  const send = async (messages: number): Promise<void> => {
    for (let count = 0; count < messages; count += 1) void stream.receive("");
    await new Promise(setImmediate);
  };
  const read = async (): Promise<void> => {
    connection.pendingBytes = 0;
    proceed();
    await new Promise(setImmediate);
  };
  return { seen, send, read };
}

test("results count while they wait for the client, and become text only when they are sent", async () => {
  const budget = useBudget();
  const { seen, send, read } = unreadStream(mebibyte + 1024);
  await send(3);
  expect([budget.usedBytes("commands"), seen.texts]).toEqual([3 * (mebibyte + messageBytes), 0]);
  await read();
  expect([budget.usedBytes("commands"), seen]).toEqual([0, { texts: 3, closed: [] }]);
});

test("a stream with too many waiting results is closed, and says that its writes may have taken effect", async () => {
  const budget = useBudget();
  const { seen, send } = unreadStream(8 * mebibyte);
  await send(4);
  expect(seen.closed).toEqual([]);
  await send(1);
  expect(seen.closed).toEqual([{ code: "overloaded", ambiguous: true, answered: 0 }]);
  expect([budget.usedBytes("commands"), budget.usedBytes("bodies")]).toEqual([0, 0]);
});

test("while others fill the memory, only short results may wait", async () => {
  const budget = useBudget();
  budget.share("commands").hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const [short, long] = [unreadStream(1024), unreadStream(100_000)];
  await Promise.all([short.send(32), long.send(1)]);
  expect([short.seen.closed, long.seen.closed]).toMatchObject([[], [{ code: "overloaded" }]]);
});

test("the largest message and the largest batch are not in memory together", async () => {
  const budget = useBudget();
  const batch = budget.share("bodies");
  batch.hold(30 * mebibyte, Number.POSITIVE_INFINITY);
  const [beside, alone] = [unreadStream(0, 50 * mebibyte), unreadStream(0, 50 * mebibyte)];
  await beside.send(1);
  expect(beside.seen.closed).toEqual([{ code: "overloaded", ambiguous: false, answered: 0 }]);
  batch.release();
  await alone.send(1);
  expect([budget.usedBytes("bodies"), batch.fits(30 * mebibyte)]).toEqual([
    50 * mebibyte + messageBytes - maxCommandBytes,
    false,
  ]);
  await alone.read();
  expect([alone.seen, budget.usedBytes("bodies")]).toEqual([{ texts: 1, closed: [] }, 0]);
});

test("many streams with a few commands each share one part of the memory", async () => {
  const budget = useBudget();
  const streams = Array.from({ length: 400 }, () => unreadStream(0));
  await Promise.all(streams.map(({ send }) => send(32)));
  expect(budget.usedBytes("fewCommands")).toBe(20 * mebibyte);
  expect(streams.at(-1)?.seen.closed).toEqual([{ code: "overloaded", ambiguous: false, answered: 0 }]);
  await Promise.all(streams.map(({ read }) => read()));
  expect(budget.usedBytes("fewCommands")).toBe(0);
});

test("a large message is refused beside many watches, like a batch of its size", async () => {
  const budget = useBudget();
  expect(budget.watches.enter(60 * mebibyte)).not.toBeNull();
  const [large, small] = [unreadStream(0, 30 * mebibyte), unreadStream(0, mebibyte)];
  await large.send(1);
  await small.send(1);
  expect([large.seen.closed, small.seen.closed]).toEqual([[{ code: "overloaded", ambiguous: false, answered: 0 }], []]);
});
