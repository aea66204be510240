/** Tests calls for a lock, a leadership, a permit or `once` from work that holds one. */

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { connect, type Fetch, type RaftClient } from "../../../src/client/index.ts";
import { elsewhere } from "../../harness/elsewhere.ts";
import { fetch as send, inFastTime, later } from "../transactions/fast-time.ts";

/** The open watch of a holder would keep the fake clock at the real pace. */
const fetch = vi.fn<Fetch>((url, init) =>
  url.includes("/watch") ? Promise.reject(new Error("cut")) : send(url, init),
);
const clientOf = (group: string): RaftClient => connect("http://localhost:8787", { fetch, group });
const raft = clientOf("default");

const kinds = {
  lock: (client, name, work) => client.withLock(name, work),
  leadership: (client, name, work) => client.withLeadership(name, work),
  permit: (client, name, work) => client.withPermit(name, { slots: 2 }, work),
  once: (client, name, work) => client.once(name, work),
} satisfies Record<string, (client: RaftClient, name: string, work: () => Promise<string>) => Promise<string>>;

test("nested work runs, unless it would wait for its own caller", async () => {
  let scenes = 0;
  const place = fc.tuple(
    fc.constantFrom(...(Object.keys(kinds) as (keyof typeof kinds)[])),
    fc.nat(1),
    fc.constantFrom("default", "other"),
  );
  const chains = fc
    .array(place, { minLength: 1, maxLength: 3 })
    .chain((few) => fc.array(fc.constantFrom(...few), { minLength: 2, maxLength: 3 }));
  const law = fc.property(chains, async (chain) => {
    scenes += 1;
    const enter = async (at: number): Promise<string> => {
      if (at === chain.length) return "done";
      const [kind, name, group] = chain[at]!;
      return await kinds[kind](clientOf(group), `${scenes}-${name}`, () => enter(at + 1));
    };
    const isStuck = chain.some(
      (one) => chain.filter((next) => next.join() === one.join()).length > (one[0] === "permit" ? 2 : 1),
    );
    const outcome = await inFastTime(() => enter(0).catch(String));
    expect(outcome).toMatch(isStuck ? /invalid_parameter.*its own caller/ : /^done$/);
  });
  await fc.assert(law, { seed: 1, numRuns: 40 });
});

test.each(Object.entries(kinds))("a nested %s runs after work that does not await it", async (kind, take) => {
  const calls: Promise<string>[] = [];
  const start = (): void => void calls.push(take(raft, `unawaited ${kind}`, work).catch(String));
  const work = async (): Promise<string> => {
    if (calls.length < 3) start();
    await later(1500);
    return "done";
  };
  await inFastTime(async () => {
    start();
    for (const call of calls) await call;
  });
  expect(new Set(await Promise.all(calls))).toEqual(new Set(["done"]));
});

test.each([
  [{}, "invalid_parameter", 2000],
  [{ waitMs: 3_600_000 }, "lock_held", 2000],
  [{ waitMs: 300 }, "lock_held", 300],
  [{ waitMs: 0 }, "lock_held", 0],
  [{ abortMs: 500 }, "aborted", 500],
])("an awaited nested call with %j sends nothing, and gets %s after %i ms", async (given, code, afterMs) => {
  const { abortMs, ...options } = given as { abortMs?: number; waitMs?: number };
  const name = `limited ${afterMs} ${code}`;
  for (const method of ["withLock", "once"] as const) {
    const take = (more: object, work: () => unknown): Promise<unknown> =>
      method === "once" ? raft.once(name, more, work) : raft.withLock(name, more, work);
    const work = async (): Promise<void> => {
      const [startMs, end] = [Date.now(), new AbortController()];
      if (abortMs !== undefined) setTimeout(() => end.abort(), abortMs);
      fetch.mockClear();
      const nested = take({ ...options, signal: end.signal }, () => {});
      await expect(nested).rejects.toMatchObject({ code, ambiguous: false });
      expect(Date.now() - startMs).toBe(afterMs);
      expect(fetch.mock.calls.filter(([url]) => !url.includes("/watch"))).toEqual([]);
    };
    await inFastTime(() => take({}, work));
  }
});

test("other code asks for the lock as usual, and so does work that has released it or returned", async () => {
  const afterwards = Promise.withResolvers<void>();
  const take = (waitMs = Infinity) => raft.withLock("free", { waitMs }, () => "taken");
  let late: Promise<string> | undefined;
  await raft.withLock("free", async () => {
    await expect(elsewhere(take, 0)).rejects.toThrow("Another client is ahead.");
    late = afterwards.promise.then(() => take());
  });
  afterwards.resolve();
  expect(await late).toBe("taken");
  expect(await raft.withLock("free", ({ token }) => raft.unlock("free", { token }).then(() => take()))).toBe("taken");
});
