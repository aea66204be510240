/** Tests how the client reads blobs and streams, and refuses large values. */

import { expect, test } from "vitest";
import { connect, type Fetch, type Transaction } from "../../../src/client/index.ts";
import { elsewhere } from "../../harness/elsewhere.ts";
import { TestWorker } from "../../group/test-worker.ts";

const mebibyte = 2 ** 20;
const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect("http://localhost:8787", { fetch });
const unsent = connect("http://localhost:8787", { fetch: () => expect.unreachable(), attempts: 1 });
type Value = Parameters<Transaction["put"]>[1];

function streamOf(bytes: number, chunkBytes = 65_536) {
  const seen = { bytes: 0, isCancelled: false };
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    const length = Math.min(chunkBytes, bytes - seen.bytes);
    seen.bytes += length;
    if (length === 0) controller.close();
    else controller.enqueue(new Uint8Array(length).fill(seen.bytes % 251));
  };
  const cancel = (): void => void (seen.isCancelled = true);
  return { stream: new ReadableStream<Uint8Array>({ pull, cancel }, { highWaterMark: 0 }), seen };
}

const values: Record<string, (bytes: number) => Value> = {
  stream: (bytes) => streamOf(bytes).stream,
  blob: (bytes) => new Blob([new Uint8Array(bytes)]),
  buffer: (bytes) => new ArrayBuffer(bytes),
  view: (bytes) => new DataView(new ArrayBuffer(2 * mebibyte), 1, bytes),
  text: (bytes) => "é".repeat(bytes >> 1) + "e".repeat(bytes & 1),
};

test.each(Object.entries(values))("a %s above 1 MiB is refused without a request", async (key, make) => {
  const refusal = { code: "too_large", ambiguous: false };
  await expect(unsent.put(key, make(mebibyte + 1))).rejects.toMatchObject(refusal);
  await expect(unsent.transaction((tx) => tx.put(key, make(mebibyte + 1)))).rejects.toMatchObject(refusal);
});

test.each(Object.entries(values))("a transaction accepts a %s of exactly 1 MiB", async (key, make) => {
  const undone = unsent.transaction(async (tx) => {
    await tx.put(key, make(mebibyte));
    throw new Error(`${(await tx.get(key))?.valueBytes} bytes`);
  });
  await expect(undone).rejects.toThrow(new Error(`${mebibyte} bytes`));
});

test("txn and batch refuse large bytes without a request, and name their key", async () => {
  const success = [{ put: { key: "scan", value: new Uint8Array(mebibyte + 1) } }];
  await expect(unsent.txn({ success })).rejects.toThrow('too_large: The value of "scan" must be at most');
  await expect(unsent.batch(success)).rejects.toThrow('too_large: The value of "scan" must be at most');
});

test("a long stream is cancelled at its first chunk beyond 1 MiB", async () => {
  const { stream, seen } = streamOf(20 * mebibyte);
  await expect(raft.put("long", stream)).rejects.toMatchObject({ code: "too_large" });
  expect(seen).toEqual({ bytes: mebibyte + 65_536, isCancelled: true });
});

test("a stream that was read before is refused, instead of being stored as its rest", async () => {
  const { stream } = streamOf(10, 5);
  const reader = stream.getReader();
  await reader.read();
  reader.releaseLock();
  await expect(raft.put("rest", stream)).rejects.toThrow("invalid_body: The stream has already been read");
});

test.each(Object.entries(values))("a large %s fails its transaction even if the error is caught", async (_, make) => {
  const caught = raft.transaction(async (tx) => {
    await Promise.allSettled([tx.put("index", "1"), (async () => await tx.put("file", make(mebibyte + 1)))()]);
  });
  await expect(caught).rejects.toMatchObject({ code: "too_large" });
  expect(await raft.get("index")).toBeNull();
});

test("a transaction stores all bytes of a stream after two conflicts", async () => {
  let runs = 0;
  const { stream } = streamOf(7, 3);
  await raft.transaction(async (tx) => {
    await tx.get("ticket");
    if ((runs += 1) < 3) await elsewhere(() => raft.increment("ticket"));
    await tx.put("attachment", stream);
  });
  expect([runs, (await raft.get("attachment"))?.value]).toEqual([3, Uint8Array.of(3, 3, 3, 6, 6, 6, 7)]);
});
