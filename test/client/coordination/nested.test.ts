/** Tests calls for a lock, a leadership, a permit or `once` from work that holds one. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { connect, type RaftClient } from "../../../src/client/index.ts";
import { elsewhere } from "../../support/elsewhere.ts";
import { fetch } from "../transactions/fast-time.ts";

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
    expect(await enter(0).catch(String)).toMatch(isStuck ? /invalid_parameter.*its own caller/ : /^done$/);
  });
  await fc.assert(law, { seed: 1, numRuns: 40 });
});

test("a nested call with `waitMs` gets `lock_held` at once", async () => {
  const nested = raft.withLock("limited", () => raft.withLock("limited", { waitMs: 3_600_000 }, () => {}));
  await expect(nested).rejects.toMatchObject({ code: "lock_held" });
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
