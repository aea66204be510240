/** Tests that the messages of streams count in the Worker's memory until their clients have them. */

import { afterEach, expect, test, vi } from "vitest";
import { StreamBody } from "../../../../src/store/http/body/stream-body.ts";
import { chunkReader } from "../../../../src/group/routing/transport/chunk-reader.ts";
import { patience } from "../../../harness/patience.ts";
import { useBudget } from "../../../harness/use-budget.ts";
import { StoreApp } from "../store-client.ts";

afterEach(() => void vi.useRealTimers());

const large = "x".repeat(100_000);

test("a message counts until its client has read it, or has stopped reading while others wait", async () => {
  vi.useFakeTimers();
  const budget = useBudget(1_000_000);
  const onEnd = vi.fn<() => void>();
  const [read, unread] = [new StreamBody(() => undefined), new StreamBody(onEnd)];
  for (const body of [read, unread]) void body.send(large).then(() => body.close());
  expect(await new Response(read.readable).text()).toBe(large);
  await vi.advanceTimersByTimeAsync(60_000);
  expect([budget.usedBytes("events"), onEnd.mock.calls.length]).toEqual([large.length, 0]);
  const taken = budget.share("events").take(150_000, 1000);
  await vi.advanceTimersByTimeAsync(1000);
  expect(await taken).toBe(true);
  expect(onEnd).toHaveBeenCalled();
  await expect(new Response(unread.readable).text()).rejects.toMatchObject({ code: "overloaded" });
});

test("an unread watch counts with its large event, and gives that back when its client leaves", async () => {
  const budget = useBudget();
  const app = new StoreApp();
  const events = await app.events("watch?key=k");
  await events.take(1);
  await app.put("k", large);
  await vi.waitUntil(() => budget.usedBytes("events") > large.length, patience);
  await events.cancel();
  await vi.waitFor(() => expect(budget.usedBytes("events")).toBe(0), patience);
});

test("a reader keeps no large buffer after the data that it has expected", async () => {
  let leftBytes = 1_000_000;
  const body = new ReadableStream({
    type: "bytes",
    pull: (controller) => controller.enqueue(new Uint8Array(leftBytes || 10)),
  });
  const reader = chunkReader(body);
  while (leftBytes > 0) leftBytes -= (await reader.read(leftBytes))!.length;
  expect((await reader.read(0))!.buffer.byteLength).toBeLessThanOrEqual(16 * 1024);
});
