/** Tests the pace of requests to Cloudflare's API, in virtual time. */

import { afterEach, expect, test, vi } from "vitest";
import { CloudflareApi } from "../../../../src/tools/cli/workers-kv/api.ts";

afterEach(() => void vi.useRealTimers().unstubAllGlobals());

/** Returns the time of each request. */
async function timesOf(calls: number, first: ResponseInit | Error = {}): Promise<number[]> {
  const times: number[] = [];
  vi.useFakeTimers({ now: 0 }).stubGlobal("fetch", () => {
    const reply = times.push(Date.now()) === 1 ? first : {};
    return reply instanceof Error ? Promise.reject(reply) : Promise.resolve(new Response(null, reply));
  });
  const api = new CloudflareApi("http://localhost", "secret", () => {});
  for (let call = 0; call < calls; call += 1) await Promise.all([api.send("GET", "/keys"), vi.runAllTimersAsync()]);
  return times;
}

test("stays within 200 requests a second and 1,200 in five minutes", async () => {
  const times = await timesOf(1300);
  const shortest = (requests: number): number =>
    Math.min(...times.slice(requests).map((time, at) => time - (times[at] ?? 0)));
  expect(shortest(200)).toBeGreaterThanOrEqual(1000);
  expect(shortest(1200)).toBe(300_000);
});

test.each([
  [{ status: 429, headers: { "retry-after": "42" } }, 42_000],
  [{ status: 429 }, 300_000],
  [{ headers: { ratelimit: '"burst";r=90;t=60, "default";r=0;t=30' } }, 30_000],
])("after %j, waits %d ms", async (first, waitMs) => {
  expect((await timesOf(2, first))[1]).toBe(waitMs);
});

test.each([{ status: 502 }, new Error("reset")])("after %j, waits 250 to 500 ms", async (first) => {
  const [, waitMs] = await timesOf(2, first);
  expect(waitMs).toBeGreaterThanOrEqual(250);
  expect(waitMs).toBeLessThanOrEqual(500);
});
