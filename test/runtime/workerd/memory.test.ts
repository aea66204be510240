/** Tests real nodes in an isolate whose memory is taken. */

import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { decompress } from "../../../src/store/http/body/decompress.ts";
import { useBudget } from "../../harness/use-budget.ts";
import { ApiClient } from "./api-client.ts";
import { TestGroup } from "./test-group.ts";
import { TestSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(() => reset());

const large = "x".repeat(100_000);

test.each([
  ["commands", "PUT"],
  ["answers", "GET"],
  ["responses", "GET"],
] as const)("without memory for %s a large %s gets 429, and short requests go on", async (use, method) => {
  const budget = useBudget();
  const group = new TestGroup();
  await group.leader();
  const client = new ApiClient(group);
  expect(await client.put("large", large)).toBe(201);
  const ask = (timeout: string): Promise<Response> =>
    client.fetch(method, `kv/large?timeout=${timeout}`, method === "PUT" ? { body: large } : {});
  const taken = budget.share(use);
  taken.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const waiting = ask("30s");
  expect(await client.put("short", "1")).toBe(201);
  expect(await (await client.fetch("GET", "kv/short")).text()).toBe("1");
  // The last attempt may have too little time for the refusal.
  expect(await (await ask("400ms")).json()).toMatchObject({
    error: { code: expect.stringMatching(/^(?:overloaded|timeout)$/) as string },
  });
  taken.release();
  const response = await waiting;
  await response.arrayBuffer();
  expect(response.status).toBe(200);
});

test("a stream is closed before a long message that finds no memory, and after the answers to earlier ones", async () => {
  const budget = useBudget();
  const group = new TestGroup();
  await group.leader();
  const { webSocket } = await new ApiClient(group).fetch("GET", "stream", { headers: { upgrade: "websocket" } });
  const socket = new TestSocket(webSocket!);
  budget.share("commands").hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  for (const value of ["1", large]) socket.send(JSON.stringify({ put: { key: "a", value } }));
  expect(await socket.read(1)).toEqual([expect.stringContaining('"created":true')]);
  expect(await socket.end()).toBe(1013);
});

test("a short message of a stream needs memory if it has many lines", async () => {
  const budget = useBudget();
  const group = new TestGroup();
  await group.leader();
  const { webSocket } = await new ApiClient(group).fetch("GET", "stream", { headers: { upgrade: "websocket" } });
  const socket = new TestSocket(webSocket!);
  budget.share("commands").hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  socket.send('{"get":{"key":"a"}}\n'.repeat(500));
  expect(await socket.end()).toBe(1013);
});

test("a compressed body waits for few timers, and each slice is expanded only when the last one has been taken", async () => {
  const plain = new Uint8Array(16_000_000);
  for (let at = 0; at < 400_000; at += 50_000) crypto.getRandomValues(plain.subarray(at, at + 50_000));
  const stream = new Blob([plain]).stream().pipeThrough(new CompressionStream("gzip"));
  const compressed = new Uint8Array(await new Response(stream).arrayBuffer());
  let [givenBytes, takenBytes, takenAtEnd] = [0, 0, 0];
  function* slices(): Generator<Uint8Array> {
    for (; givenBytes < compressed.length; givenBytes += 2048) yield compressed.subarray(givenBytes, givenBytes + 2048);
    takenAtEnd = takenBytes;
  }
  // Nodes of earlier tests live on in this isolate, and set timers of their own.
  const { setTimeout } = globalThis;
  let timers = 0;
  const spy = vi.spyOn(globalThis, "setTimeout").mockImplementation((work, afterMs, ...values) => {
    const isOwn = new Error("timer").stack?.includes("/decompress.ts");
    return setTimeout(() => {
      if (isOwn) timers += 1;
      work(...(values as unknown[]));
    }, afterMs);
  });
  onTestFinished(() => spy.mockRestore());
  for await (const chunk of decompress(slices(), "gzip")) takenBytes += chunk.length;
  expect([takenAtEnd, takenBytes]).toEqual([plain.length, plain.length]);
  expect(timers).toBeGreaterThan(0);
  expect(timers).toBeLessThan(compressed.length / 2048 / 2);
});

test("gzip files that were joined are named as the cause", async () => {
  const stream = new Blob(['{"delete":{"key":"a"}}\n']).stream().pipeThrough(new CompressionStream("gzip"));
  const file = await new Response(stream).arrayBuffer();
  const response = await new ApiClient(new TestGroup()).fetch("POST", "batch", { body: new Blob([file, file]) });
  expect([response.status, await response.text()]).toEqual([
    400,
    expect.stringContaining("not several concatenated files"),
  ]);
});
