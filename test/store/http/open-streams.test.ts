/** Tests the memory of requests that go on after their response has begun. */

import { afterEach, expect, test, vi } from "vitest";
import { eventStreamResponse } from "../../../src/store/http/event-stream.ts";
import { Place } from "../../../src/store/service/coordination/place.ts";
import { ApiError } from "../../../src/group/base/errors.ts";
import { maxOpenRequests, maxWatchesBytes, requestBytes, watchBytes } from "../../../src/support/memory/memory.ts";
import { patience } from "../../harness/patience.ts";
import { useBudget } from "../../harness/use-budget.ts";
import { StoreApp } from "./store-client.ts";

afterEach(() => void vi.useRealTimers());

const headers = { accept: "text/event-stream" };

test("the value of a waiter counts until its stream ends", async () => {
  const [budget, app] = [useBudget(1_000_000), new StoreApp()];
  const { token } = (await app.call("POST", "locks/a")).body;
  const sent = { headers, body: "x".repeat(70_000) };
  const waiting = await app.fetch("POST", "locks/a?wait=1m", sent);
  expect((await app.fetch("POST", "locks/a?wait=1m&timeout=20ms", sent)).status).toBe(429);
  await app.call("DELETE", `locks/a?token=${String(token)}`);
  expect(await waiting.text()).toContain("event: held");
  expect(budget.usedBytes("waiters")).toBe(0);
});

test("an isolate that is full of watches refuses further ones until one ends, and serves other requests", async () => {
  const [{ watches }, app] = [useBudget(), new StoreApp()];
  watches.enter(maxWatchesBytes - watchBytes.plain);
  const last = await app.fetch("GET", "watch");
  expect([last.status, (await app.fetch("GET", "watch")).status]).toEqual([200, 429]);
  expect((await app.call("POST", "locks/a")).status).toBe(201);
  expect((await app.call("POST", "locks/a?wait=1m")).body).toMatchObject({ code: "overloaded" });
  await vi.waitFor(async () => expect((await app.call("GET", "locks/a")).body["waiting"]).toBe(0), patience);
  await last.body?.cancel();
  expect((await app.fetch("GET", "watch?node=unknown&timeout=20ms")).ok).toBe(false);
  expect(watches.enter(watchBytes.plain)).not.toBeNull();
});

test("a watch counts as long as its request runs", async () => {
  vi.useFakeTimers({ shouldAdvanceTime: true });
  const [{ watches }, app] = [useBudget(), new StoreApp()];
  const { body } = await app.fetch("GET", "watch");
  void body?.pipeTo(new WritableStream());
  await vi.advanceTimersByTimeAsync(120_000);
  expect(watches.enter(maxWatchesBytes)).toBeNull();
  vi.clearAllTimers();
  vi.setSystemTime(Date.now() + 600_000);
  expect(watches.enter(maxWatchesBytes)).not.toBeNull();
});

test("watches, requests and shares have one budget", () => {
  const budget = useBudget();
  const mebibyte = 1024 * 1024;
  const watches = budget.watches.enter(maxWatchesBytes);
  expect(budget.allowedBytes("bodies")).toBe(16 * mebibyte);
  budget.share("bodies").hold(16 * mebibyte);
  expect(budget.requests.enter(8 * mebibyte)).not.toBeNull();
  expect(budget.requests.enter()).toBeNull();
  watches?.release();
  expect(budget.requests.enter()).not.toBeNull();
});

test("an observer of a medium value counts", async () => {
  const [budget, app] = [useBudget(), new StoreApp()];
  await app.fetch("POST", "elections/e/campaign", { body: "x".repeat(2000) });
  const { body } = await app.fetch("GET", "elections/e/observe");
  expect(budget.usedBytes("retained")).toBe(6000);
  await body?.cancel();
});

test("a watch counts with its keys", async () => {
  const [{ watches }, app] = [useBudget(), new StoreApp()];
  const { body } = await app.fetch("GET", `watch?prefix=${"k".repeat(2000)}`);
  expect(watches.bytes).toBeGreaterThan(36_000);
  await body?.cancel();
});

test("a request counts with its URL", async () => {
  const [{ requests }, app] = [useBudget(), new StoreApp()];
  for (let count = 1; count < maxOpenRequests; count += 1) requests.enter();
  expect((await app.fetch("GET", `kv?prefix=${"k".repeat(2000)}`)).status).toBe(429);
  expect((await app.fetch("GET", "kv?prefix=k")).status).toBe(200);
});

test.each(["bodies", "imports"] as const)("a single share of %s can't have the memory of open watches", async (use) => {
  const budget = useBudget();
  const [share, sleep] = [budget.share(use), vi.fn<() => Promise<void>>()];
  const watches = budget.watches.enter(maxWatchesBytes);
  expect([share.fits(16e6), share.fits(30e6), await share.take(30e6, 100, sleep)]).toEqual([true, false, false]);
  expect(sleep).not.toHaveBeenCalled();
  watches?.release();
  budget.watches.enter(1000 * watchBytes.plain);
  expect(share.fits(100e6)).toBe(true);
});

test("a stream of renewals counts among the watches until it ends", async () => {
  const [{ watches }, app] = [useBudget(), new StoreApp()];
  const renew = () => app.fetch("POST", "groups/default/v3/lease/keepalive", { body: '{"ID":1}' });
  const others = watches.enter(maxWatchesBytes);
  expect((await renew()).status).toBe(429);
  others?.release();
  expect([await (await renew()).text(), watches.bytes]).toEqual([expect.stringContaining('"ID":"1"'), 0]);
});

test.each([{}, headers])("with %o, a waiter counts as one watch, and no longer as a request", async (sent) => {
  const [{ requests, watches }, app] = [useBudget(), new StoreApp()];
  const { token } = (await app.call("POST", "locks/a")).body;
  const waiting = app.fetch("POST", "locks/a?wait=1m", { headers: sent });
  await vi.waitFor(() => expect([requests.bytes, watches.bytes]).toEqual([0, watchBytes.stateful]), patience);
  await app.call("DELETE", `locks/a?token=${String(token)}`);
  expect(await (await waiting).text()).toContain('"token"');
  await vi.waitFor(() => expect([requests.bytes, watches.bytes]).toEqual([0, 0]), patience);
});

test("a streamed request for a lock counts after its response has begun", async () => {
  const [{ requests }, app, entered] = [useBudget(), new StoreApp(), Promise.withResolvers<never>()];
  const enter = vi.spyOn(Place.prototype, "enter").mockReturnValue(entered.promise);
  const response = await app.fetch("POST", "locks/a?wait=1m", { headers });
  enter.mockRestore();
  expect(requests.bytes).toBe(requestBytes);
  entered.reject(new ApiError("unavailable", "No leader."));
  expect([await response.text(), requests.bytes]).toEqual([expect.stringContaining("event: failure"), 0]);
});

test("an observer reports the next leader although the isolate is full", async () => {
  const [{ requests, watches }, app] = [useBudget(), new StoreApp()];
  const { token } = (await app.call("POST", "elections/e/campaign")).body;
  const reader = (await app.fetch("GET", "elections/e/observe")).body!.pipeThrough(new TextDecoderStream()).getReader();
  vi.spyOn(watches, "enter").mockReturnValue(null);
  vi.spyOn(requests, "enter")
    .mockReturnValue(null)
    .mockReturnValueOnce({ release() {} });
  expect((await app.call("POST", `elections/e/resign?token=${String(token)}`)).status).toBe(200);
  let text = "";
  while (text.split("event: ").length < 3) text += (await reader.read()).value;
  expect(text).not.toContain("failure");
  await reader.cancel();
  await vi.waitFor(() => expect(watches.bytes).toBe(0), patience);
});

test("a deletion counts while its body arrives", async () => {
  const [{ requests }, app] = [useBudget(), new StoreApp()];
  requests.enter(maxOpenRequests * requestBytes);
  expect((await app.fetch("DELETE", "kv/a", { body: "x", headers: { "content-length": "1" } })).status).toBe(429);
});

test("a stream ends after its failure, and stops its source", async () => {
  const [end, next] = [new AbortController(), () => Promise.reject(new ApiError("unavailable", "No node."))];
  const text = await eventStreamResponse(new Request("http://localhost/"), { next }, end, undefined).text();
  expect([text.match(/event: failure/g)?.length, end.signal.aborted]).toEqual([1, true]);
});

test.each([
  ["GET", "watch", null],
  ["GET", "elections/e/observe", null],
  ["POST", "groups/default/v3/lease/keepalive", '{"ID":1}{"ID":2}'],
  ["POST", "groups/default/v3/maintenance/snapshot", "{}"],
])("%s %s ends when its client has left, although nothing cancels its response", async (method, path, body) => {
  const [budget, app] = [useBudget(), new StoreApp()];
  const { spareBytes } = budget;
  await app.fetch(method, path, { body, signal: AbortSignal.abort() });
  await vi.waitFor(() => expect(budget.spareBytes).toBe(spareBytes), patience);
});

test.each([
  ["POST", "import", '{"key":"a","value":"v"}'],
  ["DELETE", "sessions/1", null],
  ["GET", "tokens", null],
])("%s %s counts as four requests, and leaves 200 slots", async (method, path, body) => {
  const [{ requests }, app] = [useBudget(), new StoreApp()];
  const send = () => app.fetch(method, path, { body, headers: { "content-length": `${body?.length ?? 0}` } });
  requests.enter((maxOpenRequests - 204) * requestBytes);
  expect((await send()).status).not.toBe(429);
  requests.enter();
  expect((await send()).status).toBe(429);
});

test("a short body counts with the number of its keys", async () => {
  const [budget, app] = [useBudget(100_000), new StoreApp()];
  budget.share("shortBodies").hold(1000, Number.POSITIVE_INFINITY);
  const get = async (keys: string[]) => (await app.call("POST", "get?timeout=1s", JSON.stringify({ keys }))).status;
  expect(await get(Array.from({ length: 100 }, () => "k"))).toBe(429);
  expect((await app.call("POST", "get", JSON.stringify({ keys: ["k".repeat(400)] }))).status).toBe(200);
});
