/** Tests that the watches of one stream take turns with their large messages. */

import { expect, onTestFinished, test, vi } from "vitest";
import { encodeLengthPrefixed } from "../../../src/support/bytes/parts.ts";
import { NodeStream } from "../../../src/group/streams/node-stream.ts";
import { ResumingStream, type SubscribeOptions } from "../../../src/group/streams/subscription.ts";
import type { StreamMethod } from "../../../src/store/etcd/method.ts";
import { methods } from "../../../src/store/etcd/methods.ts";
import type { WatchMessage } from "../../../src/store/model/watch-model.ts";
import { encodeWatchMessage } from "../../../src/store/model/watch-codec.ts";
import { patience } from "../../harness/patience.ts";
import { useBudget } from "../../harness/use-budget.ts";
import { FakeWatches, putEvent } from "./fake-watches.ts";

const partOf = (message: WatchMessage): Uint8Array => encodeLengthPrefixed(encodeWatchMessage(message));

/** The stream of a node with one large event, which arrives in two chunks. */
function subscribe(_: unknown, options: SubscribeOptions): Promise<ResumingStream> {
  const event = putEvent("a", 6);
  const item = { ...event.item, value: new Uint8Array(100_000), valueBytes: 100_000 };
  const large = partOf({ type: "events", revision: 6, fragment: false, events: [{ ...event, item }] });
  const chunks = [partOf({ type: "created", revision: 5 }), large.slice(0, 100), large.slice(100)];
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      for (const chunk of chunks) controller.enqueue(chunk);
    },
  });
  const position = { node: "n2", term: "7", index: "9", leader: "n1", generation: 0 };
  const opened = { kind: "open", opened: new NodeStream(body, new AbortController()), position } as const;
  return Promise.resolve(new ResumingStream(opened, options, () => Promise.reject(new Error("unexpected"))));
}

/** Opens 20 watches on a stream whose client reads no large message until `read` is called. */
async function openWatches(): Promise<{ lines: { large: number }; read: () => void; end: AbortController }> {
  const end = new AbortController();
  onTestFinished(() => end.abort());
  const { call } = new FakeWatches(end.signal);
  Object.assign(call.cluster, { subscribe });
  const { promise: reading, resolve: read } = Promise.withResolvers<void>();
  const lines = { created: 0, large: 0 };
  const send = async (line: string): Promise<void> => {
    lines[line.length > 1000 ? "large" : "created"] += 1;
    if (line.length > 1000) await reading;
  };
  async function* requests(): AsyncGenerator {
    for (let count = 0; count < 20; count += 1) yield { create_request: { key: "YQ==" } };
  }
  void (methods.get("watch") as StreamMethod).serve(call, requests(), send);
  await vi.waitUntil(() => lines.created === 20, patience);
  await new Promise(setImmediate);
  return { lines, read, end };
}

test("while the client does not read, only four of its watches read a large message from their node", async () => {
  const { lines, read } = await openWatches();
  expect(lines.large).toBe(4);
  read();
  await vi.waitUntil(() => lines.large === 20, patience);
});

test("a large message stays at its node until the isolate has memory for it", async () => {
  const budget = useBudget(1_000_000);
  const other = budget.share("events");
  other.hold(300_000, 60_000);
  const { lines, read } = await openWatches();
  expect([lines.large, other.isWanted]).toEqual([0, true]);
  read();
  other.release();
  await vi.waitUntil(() => lines.large === 20, patience);
  expect(budget.usedBytes("events")).toBe(0);
});

test("watches that are closed stop waiting for memory", async () => {
  const other = useBudget(1_000_000).share("events");
  other.hold(300_000, 60_000);
  const { end } = await openWatches();
  expect(other.isWanted).toBe(true);
  end.abort();
  await vi.waitUntil(() => !other.isWanted, patience);
});
