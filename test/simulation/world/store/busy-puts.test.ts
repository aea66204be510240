/** Tests what the batches and predicted results of a busy leader give its callers. */

import { expect, test } from "vitest";
import { seeds } from "../../../harness/extent.ts";
import { atRandom, every, quantile } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import type { World } from "../world.ts";

/** Watches a prefix at the leader. Returns when each key has arrived. */
async function watchInParis(stage: World, prefix: string): Promise<Map<string, number>> {
  const seenAtMs = new Map<string, number>();
  stage.worker(0).visit(async (raft) => {
    for await (const message of await raft.watch({ prefix })) {
      if (message.type === "changes") for (const { entry } of message.changes) seenAtMs.set(entry.key, stage.nowMs);
    }
  });
  await stage.sleep(1000);
  return seenAtMs;
}

test.each([
  ["alone", false, {}],
  ["beside a watch of other keys", true, {}],
  ["with a TTL", false, { ttlMs: 60_000 }],
])("a busy put in Paris takes at most 80 ms %s", (_name, hasWatch, options) =>
  onStage({}, async (stage) => {
    if (hasWatch) await watchInParis(stage, "other/");
    const timesMs = await every(stage, atRandom(stage, 100), 240, (at) =>
      stage.timed(() => stage.worker(at).request((raft) => raft.put(`k${at}`, "v", options))),
    );
    const inParis = timesMs.filter((_, at) => at % 3 === 0);
    expect(quantile(inParis, 0.5)).toBeLessThanOrEqual(80);
  }),
);

test("a read that follows a lone put does not wait for the disk", () =>
  onStage({}, async (stage) => {
    const read = () => stage.timed(() => stage.worker(0).request((raft) => raft.get("k", { consistency: "stale" })));
    // The put that wakes a group is applied by the next heartbeat, however long the hold is.
    await stage.worker(0).request((raft) => raft.put("k", "waking"));
    await stage.sleep(1000);
    const quietMs = await read();
    await stage.worker(0).request((raft) => raft.put("k", "v"));
    await stage.sleep(100);
    expect(await read()).toBeLessThan(quietMs + 5);
  }));

test("a watch on the leader gets a put without waiting for further ones", () =>
  onStage({}, async (stage) => {
    let seenAtMs = Number.POSITIVE_INFINITY;
    const watcher = stage.worker(0).visit(async (raft) => {
      for await (const { type } of await raft.watch({ key: "k" })) if (type === "changes") seenAtMs = stage.nowMs;
    });
    await stage.sleep(1000);
    await stage.worker(0).request((raft) => raft.put("k", "v"));
    const answeredAtMs = stage.nowMs;
    await stage.sleep(1000);
    watcher.leave();
    expect(seenAtMs - answeredAtMs).toBeLessThan(20);
  }));

test("a watch on a busy leader gets its puts among others as soon as their callers get the results", () =>
  onStage({}, async (stage) => {
    const seenAtMs = await watchInParis(stage, "watched/");
    const answers = await every(stage, atRandom(stage, 100), 150, async (at) => {
      const key = `${at % 15 === 0 ? "watched" : "other"}/${at}`;
      await stage.worker(at).request((raft) => raft.put(key, "v"));
      return { key, atMs: stage.nowMs };
    });
    await stage.sleep(1000);
    const watched = answers.filter(({ key }) => key.startsWith("watched/"));
    expect([...seenAtMs.keys()]).toEqual(watched.map(({ key }) => key));
    expect(Math.max(...watched.map(({ key, atMs }) => seenAtMs.get(key)! - atMs))).toBeLessThan(20);
  }));

test.each(seeds({ share: 1, all: 20 }))(
  "busy puts, some watched or with TTLs, keep their results through restarts of the leader (seed %i)",
  (seed) =>
    onStage({ seed }, async (stage) => {
      await watchInParis(stage, "watched");
      const keys = Array.from({ length: 240 }, (_, at) =>
        stage.random.chance(0.1) ? stage.random.pick(["watched", `expiring${at}`]) : `k${at % 3}`,
      );
      const restarts = every(
        stage,
        () => 700,
        3,
        async () => stage.object(stage.leader()!).crash(),
      );
      const results = await every(stage, atRandom(stage, 100), keys.length, (at) =>
        stage.worker(at).request((raft) => raft.put(keys[at]!, `${at}`, stage.random.pick([{}, { ttlMs: 1000 }]))),
      );
      await restarts;
      for (const [at, { revision, version }] of results.entries()) {
        if (at % 4 > 0) continue;
        const stored = await stage.other.request((raft) => raft.get(keys[at]!, { revision }));
        expect([stored?.text(), stored?.version]).toEqual([`${at}`, version]);
      }
    }),
);
