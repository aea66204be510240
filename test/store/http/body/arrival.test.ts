/** Tests the memory of bodies that stall. */

import { expect, onTestFinished, test, vi } from "vitest";
import { readBody, readStream } from "../../../../src/store/http/body/body.ts";
import { discardBody } from "../../../../src/store/http/body/discard.ts";
import { memoryOf } from "../../../../src/store/http/body/request-memory.ts";
import { Upload } from "../../../../src/store/backup/routes/upload.ts";
import { maxOpenRequests, requestBytes } from "../../../../src/support/memory/memory.ts";
import { useBudget } from "../../../harness/use-budget.ts";

const readImport = async (request: Request) => {
  memoryOf(request).enter();
  await memoryOf(request).reserve(1000);
  await new Upload(request).text("no text").next();
};

test.each([
  ["a short body", { "content-length": "100" }, readBody],
  ["a long body", { "content-length": "100000" }, readBody],
  ["a body without a length", {}, readBody],
  ["an import", { "content-length": "300" }, readImport],
  ["a stream of a binding", {}, (request: Request) => readStream(request.body as never, "broken", memoryOf(request))],
])("%s may stall and counts meanwhile, until half of the requests are open", async (_, headers, read) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [{ requests }, failed] = [useBudget(), vi.fn<() => void>()];
  const init = { method: "PUT", headers, body: new ReadableStream(), duplex: "half" };
  const request = new Request("http://localhost/", init);
  read(request).catch(failed);
  await vi.advanceTimersByTimeAsync(600_000);
  requests.lapseBy(Date.now());
  expect(requests.bytes).toBeGreaterThanOrEqual(requestBytes);
  expect(failed).not.toHaveBeenCalled();
  const crowd = requests.enter((maxOpenRequests / 2) * requestBytes);
  await vi.advanceTimersByTimeAsync(4000);
  expect(failed).toHaveBeenCalledWith(expect.objectContaining({ code: "overloaded" }));
  crowd!.release();
  memoryOf(request).end();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(requests.bytes).toBe(0);
});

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

test("refusals wait for their bodies only while there is memory", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [budget, ended] = [useBudget(400_000), vi.fn<() => void>()];
  for (let count = 0; count < 10; count += 1) {
    const init = { method: "POST", headers: { "content-length": "100" }, body: new ReadableStream(), duplex: "half" };
    void discardBody(new Request("http://localhost/", init)).then(ended);
  }
  await vi.advanceTimersByTimeAsync(500);
  expect([ended.mock.calls.length, budget.usedBytes("refusedBodies")]).toEqual([3, 7 * requestBytes]);
});
