/** Answers to the messages of a stream of commands. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test, vi } from "vitest";
import { readLine } from "../../../src/store/http/operations.ts";
import { StreamReader } from "../../../src/store/http/streamed-commands.ts";
import { txnLineOf } from "../../../src/store/service/batch.ts";
import { decodeCommand } from "../../../src/store/model/command-codec.ts";
import type { CommandResult, Item } from "../../../src/store/model/model.ts";
import { encodeAnswer } from "../../../src/store/model/query-codec.ts";
import { encodeResult } from "../../../src/store/model/result-codec.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import type { StreamNode } from "../../../src/node/protocol/stream.ts";
import { isolate } from "../../../src/support/memory/memory.ts";
import { pause } from "../../../src/support/time/time.ts";

const revision = 7;
const done = (result: Uint8Array): CallOutcome => ({ done: true, index: 1, result });
const idleNode: StreamNode = {
  isStopped: false,
  proceed: () => undefined,
  propose: async () => [],
  confirm: async () => done(new Uint8Array(0)),
  takeRequest: () => true,
  query: async () => done(new Uint8Array(0)),
};

function found(value: Uint8Array, count = 1): CommandResult {
  const key = new TextEncoder().encode("a");
  const revisions = { createRevision: 1, modRevision: 1, version: 1, lease: "0" };
  const item: Item = { key, ...revisions, contentType: "", metadata: "", valueBytes: value.length, value };
  const range = { kind: "range", items: Array.from({ length: count }, () => item), count, more: false } as const;
  return { status: "txn", revision, txn: { kind: "txn", succeeded: true, results: [range] } };
}

test("a message of a WebSocket stays short, however long the JSON of its results would be", async () => {
  const result = found(new Uint8Array(3 * 1024 * 1024).fill(1));
  const results = [result, found(new Uint8Array([49])), result];
  const node: StreamNode = {
    ...idleNode,
    propose: async (commands) => commands.map(() => done(encodeResult(result))),
    query: async () => done(encodeAnswer({ status: "reads", revision, results })),
  };
  const get = '{"get":{"key":"a"}}';
  const commands = new StreamReader("").read(
    `${get}\n${get}\n${get}\n{"txn":{"then":[{"put":{"key":"b","value":"1"}},${get}]}}`,
  )!;
  await commands.start(node);
  const { text, count } = await commands.answer();
  const errors = text.split("\n").map((line) => (JSON.parse(line) as { error?: { ambiguous: boolean } }).error);
  expect(errors).toEqual([
    undefined,
    undefined,
    expect.objectContaining({ code: "answer_too_large", ambiguous: false }),
    expect.objectContaining({ code: "answer_too_large", ambiguous: true }),
  ]);
  expect(count).toBe(4);
  expect(text.length).toBeLessThan(24 * 1024 * 1024);
});

test.each([
  ["€", 0, false],
  ["é", 70, false],
  ["€", 70, true],
])("a long answer with %s beside %i MiB of other work is refused: %s", async (character, mebibytes, isRefused) => {
  const share = isolate.memory().share("bodies");
  share.hold(mebibytes * 1024 * 1024);
  onTestFinished(() => share.release());
  const results = [found(new TextEncoder().encode(character)), found(new Uint8Array(2_000_000).fill(1))];
  const commands = new StreamReader("").read('{"get":{"key":"a"}}\n{"get":{"key":"b"}}')!;
  await commands.start({ ...idleNode, query: async () => done(encodeAnswer({ status: "reads", revision, results })) });
  const lines = (await commands.answer()).text.split("\n");
  expect(lines.map((line) => line.includes("does not fit into memory"))).toEqual([false, isRefused]);
});

test("an answer that does not fit into memory is refused before the rest of it is written", async () => {
  const share = isolate.memory().share("bodies");
  share.hold(80 * 1024 * 1024);
  onTestFinished(() => share.release());
  const results = [found(new TextEncoder().encode("€".padEnd(1_000_000, "\u0001")), 6)];
  const commands = new StreamReader("").read('{"get":{"prefix":"a"}}')!;
  await commands.start({ ...idleNode, query: async () => done(encodeAnswer({ status: "reads", revision, results })) });
  // The whole answer would get the error for its length.
  expect((await commands.answer()).text).toContain("does not fit into memory");
});

test.for(["expires_at", "expires\\u005fat"])("a repeated write with %s has the same fingerprint", async (name) => {
  const fingerprintAt = async (now: string): Promise<Uint8Array | undefined> => {
    vi.setSystemTime(now);
    const propose = vi.fn<StreamNode["propose"]>(async (all) =>
      all.map(() => done(encodeResult(found(Uint8Array.of(49))))),
    );
    const line = `{"id":1,"put":{"key":"k","value":"1","${name}":"2030-01-01T00:00:00Z"}}`;
    await new StreamReader("1-1").read(line)!.start({ ...idleNode, propose });
    return decodeCommand(propose.mock.calls[0]?.[0][0] ?? new Uint8Array(0))?.idempotency?.fingerprint;
  };
  onTestFinished(() => void vi.useRealTimers());
  const first = await fingerprintAt("2029-01-01T00:00:00Z");
  expect(first).toHaveLength(32);
  expect(await fingerprintAt("2029-06-01T00:00:00Z")).toEqual(first);
  expect(await fingerprintAt("2031-01-01T00:00:00Z")).toEqual(first);
});

test.for(["2030", "2020"])("a line that expires in %s keeps no parsed JSON in memory", async (year) => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const text = `{"put":{"key":"k","value":"1","expires_at":"${year}-01-01T00:00:00Z","metadata":[{}]}}`;
  const read = (value: { put: object }) =>
    [new WeakRef(value.put), txnLineOf(readLine(value, text, "Line 1"), Date.UTC(2025, 0))] as const;
  const [parsed, line] = read(JSON.parse(text) as { put: object });
  // A weak reference holds until the end of its turn.
  await pause(0);
  collect();
  expect(parsed.deref()).toBeUndefined();
  expect(line.expired?.message).toBe(year === "2020" ? "Line 1.put.expires_at is in the past." : undefined);
});

test("a message is parsed only as far as it has memory", () => {
  const fits = vi.fn((builtBytes: number) => builtBytes < 3000);
  expect(new StreamReader("").read('{"get":{"key":"a"}}\n'.repeat(1000), fits)).toBeNull();
  expect(fits.mock.calls).toEqual([[1280], [2560], [3840]]);
});
