/** Tests that each route counts in the isolate's memory for as long as it runs. */

import { hash } from "node:crypto";
import { expect, onTestFinished, test, vi } from "vitest";
import { describeOperations } from "../../../../src/deployment/openapi/document.ts";
import { systemGroup } from "../../../../src/support/settings/env.ts";
import { faults } from "../../../group/faults.ts";
import { TestWorker } from "../../../group/test-worker.ts";
import { useBudget } from "../../../harness/use-budget.ts";

const stalled = () => ({ body: new ReadableStream(), headers: { "content-length": "10" }, duplex: "half" });

test.each([
  ["its nodes hang", () => ({})],
  ["its body stalls", (method: string) => (method === "GET" ? {} : stalled())],
])("each request counts exactly until its response while %s", async (_, initOf) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  // Digests and these signals take real time, so their request would go on in the budget of a later one.
  const digest = vi
    .spyOn(crypto.subtle, "digest")
    .mockImplementation(async (_name, data) => new Uint8Array(hash("sha256", data as Uint8Array, "buffer")).buffer);
  const timeout = vi.spyOn(AbortSignal, "timeout").mockImplementation((delayMs) => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(new DOMException("The time is over.", "TimeoutError")), delayMs);
    return controller.signal;
  });
  onTestFinished(() => digest.mockRestore());
  onTestFinished(() => timeout.mockRestore());
  const [wrong, waited] = [new Set<string>(), new Set<string>()];
  for (const { method, path } of describeOperations()) {
    const [budget, worker, route] = [useBudget(), new TestWorker(), `${method} ${path}`];
    for (const group of [worker.group, worker.nodes.group(systemGroup)]) group.fail(faults.hanging);
    const url = path.replace(/^(?:\/v1)?/, "/v1").replaceAll(/\{\w+\}/g, "1");
    const ended = vi.fn<() => void>();
    void worker.send(method, `${url}?timeout=20s`, initOf(method)).then(ended);
    for (let step = 0; step < 4; step += 1) {
      await vi.advanceTimersByTimeAsync(11_000);
      budget.sweep();
      const isOpen = ended.mock.calls.length === 0;
      const isCounted = budget.requests.bytes + budget.watches.bytes + budget.usedBytes("refusedBodies") > 0;
      if (isOpen) waited.add(route);
      if (isOpen !== isCounted) wrong.add(route);
    }
    vi.clearAllTimers();
  }
  expect([...wrong]).toEqual([]);
  expect(waited.size).toBeGreaterThan(20);
});
