/** Tests how an isolate learns its data center, from a stand-in for Cloudflare's trace. */

import { afterEach, expect, test, vi } from "vitest";
import { DataCenter } from "../../../src/node/base/data-center.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

test("it asks again a minute after a failure, and never after an answer", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  vi.spyOn(globalThis, "fetch")
    .mockRejectedValueOnce(new Error("Network connection lost."))
    .mockResolvedValueOnce(new Response("<html>colo=none</html>"))
    .mockResolvedValueOnce(new Response("fl=1f2\nh=example\ncolo=AMS\nloc=NL\n"));
  const center = new DataCenter();
  const seen: unknown[] = [];
  for (let minute = 0; minute < 3; minute += 1) {
    expect(center.isDue).toBe(true);
    await center.find("http://localhost/cdn-cgi/trace");
    seen.push([center.name, center.isDue]);
    vi.advanceTimersByTime(60_000);
  }
  expect([...seen, center.isDue]).toEqual([[undefined, false], [undefined, false], ["AMS", false], false]);
});
