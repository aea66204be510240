/** The invariants of `update`, `transaction`, `limit`, `withPermit` and `once` under faults. */

import { describe, expect, test } from "vitest";
import { extent } from "../../../harness/extent.ts";
import { inScene } from "./calls-scene.ts";

const seeds = Array.from(
  { length: Number(process.env["CALLS_SEEDS"] ?? extent({ share: 1, all: 2 })) },
  (_, at) => at + 1,
);
const patient = { timeoutMs: Infinity };

describe.each(seeds)("seed %i", (seed) => {
  test("no update is lost or applied twice", () =>
    inScene(async (scene, reader) => {
      await scene.together(20, (raft, at) => raft.update<number[]>("list", (list = []) => [...list, at], patient));
      expect((await reader.getJson<number[]>("list"))?.toSorted((a, b) => a - b)).toEqual([
        ...Array.from({ length: 20 }).keys(),
      ]);
    }, seed));

  test("transactions have no write skew, by new keys or by deleted ones", () =>
    inScene(async (scene, reader) => {
      await scene.together(8, (raft, at) =>
        raft.transaction(async (tx) => {
          if ((await tx.list({ prefix: "duty/" })).length < 5) await tx.put(`duty/${at}`, "");
        }, patient),
      );
      expect((await reader.list({ prefix: "duty/" })).entries).toHaveLength(5);
      await scene.together(8, (raft, at) =>
        raft.transaction(async (tx) => {
          if ((await tx.list({ prefix: "duty/" })).length > 3) await tx.delete(`duty/${at}`);
        }, patient),
      );
      expect((await reader.list({ prefix: "duty/" })).entries).toHaveLength(3);
    }, seed));

  test("no callback sees a torn state", () =>
    inScene(async (scene) => {
      await scene.together(8, (raft) =>
        raft.transaction(async (tx) => {
          const from = (await tx.getJson<number>("from")) ?? 0;
          await scene.project.sleep(scene.project.random.below(1000));
          const to = (await tx.getJson<number>("to")) ?? 0;
          expect(from + to).toBe(0);
          await Promise.all([tx.putJson("from", from - 1), tx.putJson("to", to + 1)]);
        }, patient),
      );
    }, seed));

  test.each([false, true])("a burst gets exactly max, with sliding: %s", (sliding) =>
    inScene(async (scene) => {
      const results = await scene.together(50, (raft) =>
        raft.limit("user", { max: 61, cost: 2, windowMs: 120_000, sliding }),
      );
      expect(results.filter(({ allowed }) => allowed)).toHaveLength(30);
    }, seed),
  );

  test("no period of a sliding window admits more than max", () =>
    inScene(async (scene) => {
      const { project } = scene;
      const admitted: { fromMs: number; toMs: number }[] = [];
      await scene.together(6, async (raft) => {
        for (let call = 0; call < 20; call += 1) {
          await project.sleep(project.random.below(1500));
          const fromMs = project.nowMs;
          if ((await raft.limit("user", { max: 5, windowMs: 4000, sliding: true })).allowed) {
            admitted.push({ fromMs, toMs: project.nowMs });
          }
        }
      });
      const within = (startMs: number) =>
        admitted.filter(({ fromMs, toMs }) => fromMs >= startMs && toMs < startMs + 4000);
      expect(Math.max(...admitted.map(({ fromMs }) => within(fromMs).length))).toBeLessThanOrEqual(5);
      expect(admitted.length).toBeGreaterThan(15);
    }, seed));

  test("no more callers work than there are slots, and dead holders free theirs", () =>
    inScene(async (scene) => {
      let [started, working, most] = [0, 0, 0];
      const outcomes = await scene.together(9, (raft) =>
        raft
          .withPermit("gpu", { slots: 3, ttlMs: 20_000 }, async ({ signal }) => {
            [started, working, most] = [started + 1, working + 1, Math.max(most, working + 1)];
            if (started <= 3) scene.dead.add(raft);
            do await scene.project.sleep(500);
            while (scene.dead.has(raft) && !signal.aborted);
            working -= 1;
            return "done";
          })
          .catch(String),
      );
      expect(most).toBe(3);
      expect(outcomes.filter((outcome) => outcome === "done")).toHaveLength(6);
    }, seed));

  test("once passes on from a dead caller, whose late result is fenced off", () =>
    inScene(async (scene, reader) => {
      let runs = 0;
      const takenOver = Promise.withResolvers<void>();
      const outcomes = await scene.together(6, (raft) =>
        raft
          .once("report", { leaseTtlMs: 20_000 }, async () => {
            runs += 1;
            if (runs > 1) {
              takenOver.resolve();
              return "second";
            }
            scene.dead.add(raft);
            // Each restart of the leader can delay the end of the lease.
            await Promise.race([takenOver.promise, scene.project.sleep(300_000)]);
            scene.dead.delete(raft);
            return "first";
          })
          .catch(String),
      );
      expect(outcomes.filter((outcome) => outcome !== "second")).toEqual([expect.stringContaining("lock_not_held")]);
      expect([runs, await reader.once("report", {}, () => "third")]).toEqual([2, "second"]);
    }, seed));
});
