/** Tests the memory of bodies that stall. */

import { expect, onTestFinished, test, vi } from "vitest";
import { discardBody, readBody } from "../../../src/api/body/body.ts";
import { memoryOf } from "../../../src/api/body/request-memory.ts";
import { Upload } from "../../../src/backup/upload.ts";
import { useBudget } from "../../support/use-budget.ts";

test.each([{}, { "content-length": "16000" }])(
  "with %o, only as many outlast their timeout as fit",
  async (headers) => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const [budget, resumed] = [useBudget(400_000), Promise.withResolvers<void>()];
    const outcomes = [1, 2, 3].map(() => {
      const body = new ReadableStream({ start: (controller) => resumed.promise.then(() => controller.close()) });
      const request = new Request("http://localhost/", { method: "PUT", headers, body, duplex: "half" } as never);
      return readBody(request)
        .then(() => "read", String)
        .finally(() => memoryOf(request).end());
    });
    expect(budget.requests.bytes).toBeGreaterThanOrEqual(3 * 16_000);
    await vi.advanceTimersByTimeAsync(600_000);
    expect(await outcomes[2]).toContain("too slowly");
    expect(budget.usedBytes("lateBodies")).toBeGreaterThan(2 * 16_000);
    resumed.resolve();
    expect(await Promise.all(outcomes.slice(0, 2))).toEqual(["read", "read"]);
    expect([budget.requests.bytes, budget.usedBytes("lateBodies")]).toEqual([0, 0]);
  },
);

test("the rest of a refused body is read with a small buffer", async () => {
  useBudget(400_000).share("bodies").hold(200_000, Number.POSITIVE_INFINITY);
  const sizes: number[] = [];
  const pull = (controller: ReadableByteStreamController) => {
    const { byteLength } = controller.byobRequest!.view!;
    if (sizes.push(byteLength) === 10) controller.close();
    controller.byobRequest!.respond(sizes.length === 10 ? 0 : byteLength);
  };
  const [body, headers] = [new ReadableStream({ type: "bytes", pull }), { "content-length": "1000000" }];
  const request = new Request("http://localhost/", { method: "PUT", headers, body, duplex: "half" } as never);
  memoryOf(request).waitMs = 1;
  await expect(readBody(request)).rejects.toMatchObject({ code: "overloaded" });
  expect([sizes.length, Math.max(...sizes)]).toEqual([10, 16_384]);
});

function stalledWithoutRoom() {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const budget = useBudget(400_000);
  budget.share("lateBodies").hold(80_000, Number.POSITIVE_INFINITY);
  const init = { method: "POST", headers: { "content-length": "100" }, body: new ReadableStream(), duplex: "half" };
  const request = new Request("http://localhost/", init);
  memoryOf(request).waitMs = 60_000;
  return { budget, request };
}

test("a refusal does not wait for its body without memory", async () => {
  const ended = vi.fn<() => void>();
  void discardBody(stalledWithoutRoom().request).then(ended);
  await vi.advanceTimersByTimeAsync(500);
  expect(ended).toHaveBeenCalledOnce();
});

test("a short import that stalls is refused, and counts until its response", async () => {
  const { budget, request } = stalledWithoutRoom();
  memoryOf(request).enter();
  const outcome = new Upload(request).text("no text").next().catch(String);
  await vi.advanceTimersByTimeAsync(120_000);
  expect(await outcome).toContain("too slowly");
  budget.requests.lapseBy(Date.now());
  expect(budget.requests.bytes).toBeGreaterThan(0);
  memoryOf(request).respond(new Response(), false);
  expect([budget.requests.bytes, vi.getTimerCount()]).toEqual([0, 0]);
});
