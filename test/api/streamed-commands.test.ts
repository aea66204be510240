/** Answers to the messages of a stream of commands. */

import { expect, test } from "vitest";
import { StreamReader } from "../../src/api/streamed-commands.ts";
import type { CommandResult, Item } from "../../src/kv/model.ts";
import { encodeAnswer } from "../../src/kv/query-codec.ts";
import { encodeResult } from "../../src/kv/result-codec.ts";
import type { CallOutcome } from "../../src/protocol/calls.ts";
import type { StreamNode } from "../../src/protocol/stream.ts";

const revision = 7;

function found(value: Uint8Array): CommandResult {
  const key = new TextEncoder().encode("a");
  const revisions = { createRevision: 1, modRevision: 1, version: 1, lease: "0" };
  const item: Item = { key, ...revisions, contentType: "", metadata: "", valueBytes: value.length, value };
  const range = { kind: "range", items: [item], count: 1, more: false } as const;
  return { status: "txn", revision, txn: { kind: "txn", succeeded: true, results: [range] } };
}

test("a message of a WebSocket stays short, however long the JSON of its results would be", async () => {
  const done = (result: Uint8Array): CallOutcome => ({ done: true, index: 1, result });
  const result = found(new Uint8Array(3 * 1024 * 1024).fill(1));
  const results = [result, found(new Uint8Array([49])), result];
  const node: StreamNode = {
    rules: 0,
    isStopped: false,
    proceed: () => undefined,
    propose: async (commands) => commands.map(() => done(encodeResult(result))),
    confirm: async () => done(new Uint8Array(0)),
    takeRequest: () => true,
    query: async () => done(encodeAnswer({ status: "reads", revision, results })),
  };
  const get = '{"get":{"key":"a"}}';
  const commands = new StreamReader("").read(
    `${get}\n${get}\n${get}\n{"txn":{"then":[{"put":{"key":"b","value":"1"}},${get}]}}`,
  );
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
