/** Tests how long a response with events waits for its client. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type EventBatches, eventStreamResponse } from "../../../src/store/http/event-stream.ts";
import { maxUntakenMs } from "../../../src/node/protocol/stream.ts";
import { EventReader } from "../../harness/event-reader.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A stream of numbered events, which ends when it is stopped. */
function open(): { readonly reader: EventReader; readonly signal: AbortSignal } {
  const end = new AbortController();
  async function* events(): EventBatches {
    for (let number = 1; ; number += 1) yield [{ event: "put", id: String(number), data: {} }];
  }
  const response = eventStreamResponse(new Request("http://localhost/"), events(), end, undefined);
  return { reader: new EventReader(response), signal: end.signal };
}

test("a client that reads rarely keeps its stream", async () => {
  const { reader, signal } = open();
  for (let number = 1; number <= 5; number += 1) {
    await vi.advanceTimersByTimeAsync(maxUntakenMs - 1000);
    expect((await reader.next())?.id).toBe(String(number));
  }
  expect(signal.aborted).toBe(false);
});

test("the source is stopped while a client takes nothing, and that client later gets events without a gap, and a failure", async () => {
  const { reader, signal } = open();
  const ids = [(await reader.next())?.id];
  await vi.advanceTimersByTimeAsync(2 * maxUntakenMs);
  expect([signal.aborted, vi.getTimerCount()]).toEqual([true, 0]);
  for (let event = await reader.next(); event !== undefined; event = await reader.next()) {
    ids.push(event.id ?? `${event.event} ${JSON.stringify(event.data)}`);
  }
  expect(ids.pop()).toMatch(/^failure .*"unavailable"/);
  expect(ids).toEqual(ids.map((_, at) => String(at + 1)));
});
