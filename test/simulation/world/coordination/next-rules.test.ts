/** Locks and `once` in groups and Workers of this release and of the next, which writes `leanRules`. */

import { afterEach, expect, test } from "vitest";
import { nextFormats } from "../../../../src/support/bytes/next-formats.ts";
import { onStage } from "../stage.ts";
import { inProject } from "../world.ts";

/** A node reads the switch when it starts, and a Worker with each request. */
const useNext = (isNext: boolean): void => void Object.assign(globalThis, { [nextFormats]: isNext });

afterEach(() => useNext(false));

const both = [false, true];

test.each(both)("a revocation says the same of its holder through any two Workers (next rules: %s)", (isNext) => {
  useNext(isNext);
  return inProject({}, async (project) => {
    const ask = (method: string, path: string, key?: string) =>
      project.ask("weur", method, path, key === undefined ? {} : { headers: { "idempotency-key": key } });
    await ask("PUT", "kv/ready");
    for (const [first, second, isLost] of both.flatMap((a) => both.flatMap((b) => both.map((c) => [a, b, c])))) {
      const { id } = (await ask("POST", "leases?ttl=60s")).json as { id: string };
      const { token, key } = (await ask("POST", `locks/l?lease=${id}`)).json as { token: number; key: string };
      if (isLost === true) await ask("DELETE", `locks/l?token=${token}`);
      for (const worker of [first, second]) {
        useNext(worker === true);
        const reply = await ask("DELETE", `leases/${id}?key=${encodeURIComponent(key)}&token=${token}`, `key ${id}`);
        expect(reply.json).toMatchObject({ held: isLost === false });
      }
    }
    const runs = project.object("default/n1").sql.exec("SELECT 1 FROM kv_leases WHERE id = '+'").toArray();
    expect(runs.length).toBe(Number(isNext));
  });
});

test("under the next rules, the keys of a lock's lease and of a claim's end with it, and a lost lock is reported", () => {
  useNext(true);
  return onStage({}, (stage) =>
    stage.worker(0).request(async (raft) => {
      const tokens: number[] = [];
      const work = async ({ lease, token }: { lease: string; token: number }): Promise<void> => {
        await raft.put(`owned/${token}`, "", { lease });
        await stage.sleep(5000);
        expect((await raft.list({ prefix: "owned/" })).entries).toHaveLength(1);
        tokens.push(token);
      };
      await Promise.all([1, 2, 3].map(() => raft.withLock("l", { ttlMs: 3000 }, work)));
      await raft.once("job", { leaseTtlMs: 3000 }, work);
      expect(tokens).toEqual([...new Set(tokens)].toSorted((one, other) => one - other));
      expect([tokens.length, (await raft.list({ prefix: "owned/" })).entries]).toEqual([4, []]);
      const lost = raft.withLock("l", ({ key }) => raft.delete(key));
      await expect(lost).rejects.toMatchObject({ code: "lock_not_held" });
    }),
  );
});
