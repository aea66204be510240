/** Tests that nodes without readers apply late and share rows, and that readers and TTLs do not pay for that. */

import { expect, test } from "vitest";
import { seeds } from "../../../harness/extent.ts";
import { atRandom, every, quantile } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import type { World } from "../world.ts";

function writesOf(stage: World, start: string): number {
  stage.bill();
  const statements = stage.meters().flatMap((meter) => [...meter["count"].byStatement]);
  return statements.reduce((sum, [text, { written }]) => sum + (text.startsWith(start) ? written : 0), 0);
}

test("three nodes without readers write their counters less than once for each of 10 puts a second", () =>
  onStage({}, async (stage) => {
    const puts = (count: number) =>
      every(stage, atRandom(stage, 10), count, (at) => stage.worker(at).request((raft) => raft.put("k", "v")));
    await puts(60);
    const before = writesOf(stage, "UPDATE kv_meta");
    await puts(100);
    const rows = writesOf(stage, "UPDATE kv_meta") - before;
    expect(rows).toBeGreaterThan(0);
    expect(rows).toBeLessThan(100);
  }));

test.each(seeds({ share: 3, all: 30 }))(
  "a reader with any steady pace sees the last put, and waits for the disk at most once (seed %i)",
  (seed) =>
    onStage({ seed }, async (stage) => {
      const [reader, putsPerRead] = [stage.worker(seed), stage.random.pick([2, 7, 12])];
      const timesMs: number[] = [];
      for (let put = 1; timesMs.length < 6; put += 1) {
        await stage.worker(0).request((raft) => raft.put("k", `${put}`));
        await stage.sleep(700);
        if (put % putsPerRead > 0) continue;
        const read = async () => {
          const found = await reader.request((raft) => raft.get("k", { consistency: "stale" }));
          expect(found?.text()).toBe(`${put}`);
        };
        // The second read finds nothing to apply.
        timesMs.push((await stage.timed(read)) - (await stage.timed(read)));
      }
      expect(timesMs.filter((ms) => ms > 10).length).toBeLessThanOrEqual(1);
    }),
);

test.each(seeds({ share: 2, all: 20 }))(
  "a TTL never ends early, and at most 1,750 ms late, whenever its put is applied (seed %i)",
  (seed) =>
    onStage({ seed }, async (stage) => {
      const deletedAtMs = new Map<string, number>();
      // A follower serves this watch, so the leader has no readers.
      stage.worker(1).visit(async (raft) => {
        for await (const message of await raft.watch({ prefix: "t/" })) {
          for (const { type, entry } of message.type === "changes" ? message.changes : []) {
            if (type === "delete") deletedAtMs.set(entry.key, stage.nowMs);
          }
        }
      });
      await stage.keepActive(8);
      const dueAtMs = await every(stage, atRandom(stage, seed % 2 === 0 ? 1 : 30), 30, async (at) => {
        const [ttlMs, sentAtMs] = [stage.random.pick([1000, 1300, 4000]), stage.nowMs];
        await stage.worker(0).request((raft) => raft.put(`t/${at}`, "v", { ttlMs }));
        return sentAtMs + ttlMs;
      });
      await stage.sleep(7000);
      const lateMs = dueAtMs.map((atMs, at) => deletedAtMs.get(`t/${at}`)! - atMs);
      expect(Math.min(...lateMs)).toBeGreaterThan(0);
      // The event crosses the Atlantic.
      expect(Math.max(...lateMs)).toBeLessThan(1750 + 200);
    }),
);

test("100 expiries a second make the median put at most a fifth slower", () =>
  onStage({ at: ["eu"], isolates: 1 }, async (stage) => {
    const timesMs = await every(stage, atRandom(stage, 100), 450, (at) =>
      stage.timed(() => stage.worker(0).request((raft) => raft.put(`k${at}`, "v", { ttlMs: 1000 }))),
    );
    // The first key ends after two seconds.
    const [before, beside] = [quantile(timesMs.slice(0, 170), 0.5), quantile(timesMs.slice(220), 0.5)];
    expect(beside / before).toBeLessThanOrEqual(1.2);
  }));
