/** Tests the client when Cloudflare refuses its calls, or those of the store. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { connect, type RaftClient } from "../../../src/client/index.ts";
import { Limit } from "../../../src/client/base/limit.ts";
import { resume } from "../../../src/client/transport/resume.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const refused = (platform: string): Promise<Response> =>
  Promise.resolve(
    Response.json({ error: { code: "unavailable", message: "No.", ambiguous: false, platform } }, { status: 503 }),
  );
const usedUp = (): Promise<Response> => Promise.reject(new Error("Too many subrequests."));
const over = (fetch: () => Promise<Response>): RaftClient => connect({ fetch, connect() {} } as never);

// No timer runs in these tests, so a call that pauses for a retry never ends.
test.each<[string, (raft: RaftClient) => Promise<unknown>]>([
  ["get", (raft) => raft.get("a")],
  ["put", (raft) => raft.put("a", "")],
  ["watch", (raft) => raft.watch({ key: "a" })],
  ["update", (raft) => raft.update("a", () => 1)],
  ["transaction", (raft) => raft.transaction((tx) => tx.put("a", ""))],
  ["limit", (raft) => raft.limit("a", { max: 1, windowMs: 1000 })],
  ["withLock", (raft) => raft.withLock("a", () => 1)],
  ["withPermit", (raft) => raft.withPermit("a", { slots: 2 }, () => 1)],
  ["once", (raft) => raft.once("a", {}, () => 1)],
])("%s fails at once at a lasting limit, and names it", async (_, call) => {
  const error = call(over(usedUp));
  await expect(error).rejects.toThrow("used up its subrequests");
  await expect(error).rejects.toMatchObject({ ambiguous: false, facts: { platform: "subrequests" } });
  for (const platform of ["quota", "spending_limit"]) {
    await expect(call(over(() => refused(platform)))).rejects.toMatchObject({ facts: { platform } });
  }
});

test("a refused retry of a write whose response was lost is ambiguous", async () => {
  const fetch = vi.fn<typeof usedUp>(usedUp).mockRejectedValueOnce(new Error("Network connection lost."));
  const outcome = over(fetch)
    .put("a", "")
    .catch((error: unknown) => error);
  await vi.advanceTimersByTimeAsync(1000);
  expect(await outcome).toMatchObject({ ambiguous: true, facts: { platform: "subrequests" } });
});

test.each(["subrequests", "depth", "memory"])(
  "the store's limit of %s is retried, because it concerns one request",
  async (platform) => {
    const fetch = vi.fn<typeof usedUp>(() => refused(platform));
    await Promise.allSettled([over(fetch).get("a"), vi.advanceTimersByTimeAsync(20_000)]);
    expect(fetch.mock.calls.length).toBeGreaterThan(3);
  },
);

test("a stream that has begun resumes after a used-up quota", async () => {
  let opened = 0;
  async function* open(): AsyncGenerator<number, void> {
    opened += 1;
    if (opened === 2) await over(() => refused("quota")).get("a");
    yield opened;
  }
  const messages = resume(open, new Limit(undefined), 1000);
  const [, second] = await Promise.all([messages.next(), messages.next(), vi.advanceTimersByTimeAsync(5000)]);
  expect(second.value).toBe(3);
});
