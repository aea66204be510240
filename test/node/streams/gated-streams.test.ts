/** Tests that chunks wait for commits, with streams that know no output gate. */

import { setImmediate as nextEvent } from "node:timers/promises";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { GatedStreams } from "../../../src/node/streams/gated-streams.ts";

let commits: PromiseWithResolvers<void>[];
let streams: GatedStreams;

beforeEach(() => {
  vi.stubGlobal("IdentityTransformStream", TransformStream);
  commits = [];
  streams = new GatedStreams({ sync: () => commits[commits.push(Promise.withResolvers()) - 1]!.promise });
});
afterEach(() => void vi.unstubAllGlobals());

function open() {
  const { readable, writer } = streams.open();
  const arrived: unknown[] = [];
  const sink = new WritableStream<Uint8Array>({ write: (chunk: Uint8Array) => void arrived.push(...chunk) });
  void readable.pipeTo(sink).then(
    () => arrived.push("end"),
    () => arrived.push("reset"),
  );
  return { arrived, writer, send: (byte: number) => void writer.write(Uint8Array.of(byte)).catch(() => {}) };
}

test("chunks leave in their order, each after its own commit", async () => {
  const { arrived, writer, send } = open();
  for (const byte of [1, 2, 3]) {
    send(byte);
    await nextEvent();
  }
  void writer.close();
  const seen = [];
  for (const position of [1, 0, 2]) {
    commits[position]!.resolve();
    await nextEvent();
    seen.push([...arrived]);
  }
  expect(seen).toEqual([[], [1, 2], [1, 2, 3, "end"]]);
});

test("the streams of a turn share one commit, and fail with it", async () => {
  const all = [open(), open()];
  for (const { send } of all) send(1);
  await nextEvent();
  expect(commits).toHaveLength(1);
  commits[0]!.reject(new Error("lost"));
  await nextEvent();
  expect(all.map(({ arrived }) => arrived)).toEqual([["reset"], ["reset"]]);
});
