/** Tests the memory of values that requests keep after they have read them. */

import { expect, onTestFinished, test, vi } from "vitest";
import { RequestMemory } from "../../../src/store/http/body/request-memory.ts";
import { readKept } from "../../../src/store/service/kept-value.ts";
import { snapshot } from "../../../src/store/etcd/services/maintenance.ts";
import { isolate } from "../../../src/support/memory/memory.ts";

function begin(valueBytes: number, timeoutMs = 60_000) {
  const [memory, calls] = [new RequestMemory(), { reads: 0 }];
  const range = () => Promise.resolve({ revision: (calls.reads += 1), range: { items: [{ valueBytes }] } });
  const store = { target: { memory, timeoutMs }, withTimeout: () => ({ range }) };
  return { memory, reads: readKept(store as never, {} as never).then(({ revision }) => revision) };
}

test("a value that does not fit is read again in its turn, and a short one never waits", async () => {
  const first = Array.from({ length: 6 }, () => begin(1 << 20));
  expect(await Promise.all(first.map(({ reads }) => reads))).toEqual([1, 1, 1, 1, 1, 1]);
  const [patient, hasty, short] = [begin(1 << 20), begin(1 << 20, 20), begin(1000)];
  await expect(hasty.reads).rejects.toMatchObject({ code: "overloaded" });
  expect(await short.reads).toBe(1);
  first[0]!.memory.respond(new Response(), false);
  expect(await patient.reads).toBe(2);
  for (const { memory } of [...first, patient, hasty]) memory.end();
  expect(isolate.memory().usedBytes("values")).toBe(0);
});

test("etcd's snapshots take turns, send a page in parts, and do not wait for stalled clients for ever", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const item = { key: Uint8Array.of(1), value: Uint8Array.of(1), valueBytes: 1 << 20, lease: "0" };
  const page = { revision: 1, position: { node: "n1" }, range: { items: [item, item], count: 2, more: false } };
  const call = { target: { group: "default", timeoutMs: 10_000 }, store: { range: () => Promise.resolve(page) } };
  const run = (send: Parameters<typeof snapshot>[2]) => snapshot(call as never, {}, send).then(() => "sent", String);
  const stalled = [1, 2, 3].map(() => run(() => new Promise(() => {})));
  const refused = run(() => Promise.resolve());
  await vi.advanceTimersByTimeAsync(31_000);
  const areLast: boolean[] = [];
  const later = run((message) => Promise.resolve(void areLast.push(message.remaining_bytes === 0)));
  await vi.advanceTimersByTimeAsync(1000);
  expect([await later, areLast]).toEqual(["sent", [false, true]]);
  expect(await refused).toContain("Error");
  expect(await stalled[0]).toBe(await refused);
});
