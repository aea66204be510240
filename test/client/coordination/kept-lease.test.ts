/** The signal of a lock, which must be aborted before another client can have the lock. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { connect, type Fetch, type KeptLease, type RaftClient, RaftError } from "../../../src/client/index.ts";

const ttlMs = 30_000;

/** A server with one lock, which counts the time of its lease from the arrival of each renewal. */
class LockServer {
  leaseEndMs = Infinity;
  isReachable = true;
  /** How long answers to renewals take, after they have taken effect. */
  answerMs = 0;
  released = 0;
  /** The token of the holder. An operator can end its place without its lease. */
  holder: number | null = 9;
  /** The code with which all further requests are refused. */
  refuses: string | undefined;
  /** Watches are silent, unless a test writes to them. */
  watch: ReadableStreamDefaultController<string> | undefined;
  watches = 0;

  readonly fetch: Fetch = async (input, { method }) => {
    const { pathname } = new URL(input);
    if (!this.isReachable) throw new TypeError("fetch failed");
    if (this.refuses !== undefined) return refusal(this.refuses);
    if (pathname.endsWith("/watch")) return this.openWatch();
    const place = { name: "l", token: this.holder, lease: "7", key: "locks/l/7" };
    const hasEnded = Date.now() >= this.leaseEndMs;
    const isHeld = !hasEnded && this.holder === 9;
    if (method === "GET") {
      return Response.json({ holder: isHeld ? place : null, leader: isHeld ? place : null, revision: 9 });
    }
    if (pathname.endsWith("/renew") && !isHeld) return refusal("lock_not_held");
    if (hasEnded) return refusal("lease_not_found");
    if (method === "DELETE") {
      this.released += 1;
      return Response.json({ id: "7", revision: 10, held: isHeld });
    }
    this.leaseEndMs = Date.now() + ttlMs;
    if (this.answerMs > 0) await new Promise((resolve) => setTimeout(resolve, this.answerMs));
    return Response.json(pathname.endsWith("/place") ? { held: true, place } : { id: "7", ttl_ms: ttlMs });
  };

  private openWatch(): Response {
    this.watches += 1;
    const events = new ReadableStream<string>({ start: (controller) => void (this.watch = controller) });
    this.watch?.enqueue('event: created\nid: 9\ndata: {"revision":9}\n\n');
    return new Response(events.pipeThrough(new TextEncoderStream()));
  }
}

function refusal(code: string): Response {
  return Response.json({ error: { code, message: "No.", ambiguous: false } }, { status: 404 });
}

/** Holds the lock until it is lost, and returns how much time was left then. */
function holdUntilLost(server: LockServer): { readonly leftMs: Promise<number>; readonly outcome: Promise<unknown> } {
  const raft = connect({ fetch: server.fetch });
  const { promise: leftMs, resolve } = Promise.withResolvers<number>();
  const outcome = raft
    .withLock(
      "l",
      ({ signal }) =>
        new Promise<void>((end) => {
          signal.addEventListener("abort", () => {
            resolve(server.leaseEndMs - Date.now());
            end();
          });
        }),
      { ttlMs },
    )
    .catch((error: unknown) => error);
  return { leftMs, outcome };
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("a lock that is renewed is held", async () => {
  const server = new LockServer();
  const raft = connect({ fetch: server.fetch });
  const work = raft.withLock("l", async ({ signal, token }) => {
    await new Promise((resolve) => setTimeout(resolve, 10 * ttlMs));
    return [token, signal.aborted];
  });
  await vi.advanceTimersByTimeAsync(10 * ttlMs + 100);
  expect(await work).toEqual([9, false]);
  expect(server.released).toBe(1);
});

test("a lock that cannot be renewed is given up before it ends", async () => {
  const server = new LockServer();
  const { leftMs, outcome } = holdUntilLost(server);
  await vi.advanceTimersByTimeAsync(45_000);
  server.isReachable = false;
  await vi.advanceTimersByTimeAsync(2 * ttlMs);
  expect(await leftMs).toBeGreaterThan(ttlMs * 0.05);
  expect(await outcome).toMatchObject({ name: "RaftError", code: "lock_not_held", ambiguous: true });
});

test("a late answer does not prolong the lock from its arrival on", async () => {
  const server = new LockServer();
  const { leftMs } = holdUntilLost(server);
  await vi.advanceTimersByTimeAsync(5000);
  // The renewal at 10 s takes effect at once, and its answer comes almost a third of the lifetime later.
  server.answerMs = 9000;
  await vi.advanceTimersByTimeAsync(6000);
  const endMs = server.leaseEndMs;
  server.isReachable = false;
  await vi.advanceTimersByTimeAsync(2 * ttlMs);
  expect(server.leaseEndMs).toBe(endMs);
  expect(await leftMs).toBeGreaterThan(0);
});

test("a lock that ended while the machine slept is lost as soon as it wakes", async () => {
  const server = new LockServer();
  const { outcome } = holdUntilLost(server);
  await vi.advanceTimersByTimeAsync(5000);
  // The clock of timers has stood still meanwhile.
  vi.setSystemTime(Date.now() + 60_000);
  await vi.advanceTimersByTimeAsync(1000);
  expect(await outcome).toBeInstanceOf(RaftError);
});

test("a lock that another client ended is lost at the next renewal", async () => {
  const server = new LockServer();
  const { outcome } = holdUntilLost(server);
  await vi.advanceTimersByTimeAsync(1000);
  server.leaseEndMs = 0;
  await vi.advanceTimersByTimeAsync(11_000);
  expect(await outcome).toMatchObject({ code: "lock_not_held" });
});

test("so is one whose place was ended without its lease", async () => {
  const server = new LockServer();
  const { outcome } = holdUntilLost(server);
  await vi.advanceTimersByTimeAsync(1000);
  server.holder = null;
  await vi.advanceTimersByTimeAsync(11_000);
  expect(await outcome).toMatchObject({ code: "lock_not_held" });
});

test("a release that the watch reports ends the work at once", async () => {
  const server = new LockServer();
  const { outcome } = holdUntilLost(server);
  await vi.advanceTimersByTimeAsync(1000);
  server.watch?.enqueue('event: delete\nid: 10\ndata: {"type":"delete","key":"locks/l/7","mod_revision":10}\n\n');
  expect(await outcome).toMatchObject({ code: "lock_not_held" });
});

test("short work opens no watch, and a release before the watch is noticed", async () => {
  const server = new LockServer();
  await connect({ fetch: server.fetch }).withLock("l", async () => {});
  const { outcome } = holdUntilLost(server);
  await vi.advanceTimersByTimeAsync(50);
  expect(server.watches).toBe(0);
  server.holder = null;
  await vi.advanceTimersByTimeAsync(100);
  expect(await outcome).toMatchObject({ code: "lock_not_held" });
});

describe.each(["unauthorized", "forbidden", "group_deleted"])("a client that gets %s", (code) => {
  test("ends its work at the next renewal", async () => {
    const server = new LockServer();
    const { leftMs, outcome } = holdUntilLost(server);
    await vi.advanceTimersByTimeAsync(1000);
    server.refuses = code;
    await vi.advanceTimersByTimeAsync(ttlMs);
    expect(await leftMs).toBeGreaterThan(ttlMs / 2);
    expect(await outcome).toMatchObject({ code: "lock_not_held", cause: { code } });
  });

  test("after its work cannot know that it had the lock", async () => {
    const server = new LockServer();
    const outcome = connect({ fetch: server.fetch }).withLock("l", async () => (server.refuses = code));
    await expect(outcome).rejects.toMatchObject({ code: "lock_not_held", cause: { code } });
  });
});

type Work = (held: KeptLease) => Promise<string>;

describe.each<[string, (raft: RaftClient, work: Work) => Promise<string>]>([
  ["lock_not_held", (raft, work) => raft.withLock("l", work, { ttlMs })],
  ["not_elected", (raft, work) => raft.withLeadership("l", work, { ttlMs })],
  ["lease_not_found", (raft, work) => raft.withLease(work, { ttlMs })],
])("work ends with %s", (code, hold) => {
  test("if it has blocked the event loop for too long, and its signal says so at once", async () => {
    const server = new LockServer();
    const raft = connect({ fetch: server.fetch });
    const seen: unknown[] = [];
    const outcome = hold(raft, async ({ signal }) => {
      seen.push(signal.aborted);
      vi.setSystemTime(Date.now() + ttlMs);
      seen.push(signal.aborted, await raft.put("a", "1", { signal }).catch((error: unknown) => error));
      return "done";
    });
    await expect(outcome).rejects.toMatchObject({ code, ambiguous: true });
    expect(seen).toMatchObject([false, true, { code: "aborted", ambiguous: false }]);
  });

  test("if it has blocked, never looks at its signal, and the server cannot be asked", async () => {
    const server = new LockServer();
    const outcome = hold(connect({ fetch: server.fetch, attempts: 1 }), async () => {
      vi.setSystemTime(Date.now() + ttlMs);
      server.isReachable = false;
      return "done";
    });
    await expect(outcome).rejects.toMatchObject({ code });
  });

  test("if the lease was revoked after the last renewal", async () => {
    const server = new LockServer();
    const outcome = hold(connect({ fetch: server.fetch }), async () => {
      server.leaseEndMs = 0;
      return "done";
    });
    await expect(outcome).rejects.toMatchObject({ code });
  });

  test("before it begins, if the grant arrives too late", async () => {
    const server = new LockServer();
    const fetch: Fetch = async (input, init) => {
      const response = await server.fetch(input, init);
      vi.setSystemTime(Date.now() + ttlMs);
      return response;
    };
    const work = vi.fn<Work>();
    await expect(hold(connect({ fetch }), work)).rejects.toMatchObject({ code });
    expect(work).not.toHaveBeenCalled();
  });
});

test("work fails if its place was ended after the last renewal, and not for an outage after it", async () => {
  const [ended, away] = [new LockServer(), new LockServer()];
  const hold = ({ fetch }: LockServer, work: () => unknown) =>
    connect({ fetch, attempts: 1 }).withLock("l", async () => work());
  await expect(hold(ended, () => (ended.holder = null))).rejects.toMatchObject({ code: "lock_not_held" });
  expect(ended.released).toBe(1);
  expect(await hold(away, () => (away.isReachable = false))).toBe(false);
});
