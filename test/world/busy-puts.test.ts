/** Tests what the batches and predicted results of a busy leader give its callers. */

import { expect, test } from "vitest";
import { atRandom, every, quantile } from "./scenes.ts";
import { onStage } from "./stage.ts";

test("a busy put in Paris takes at most 80 ms", () =>
  onStage({}, async (stage) => {
    const timesMs = await every(stage, atRandom(stage, 100), 240, (at) =>
      stage.timed(() => stage.worker(at).request((raft) => raft.put(`k${at}`, "v"))),
    );
    const inParis = timesMs.filter((_, at) => at % 3 === 0);
    expect(quantile(inParis, 0.5)).toBeLessThanOrEqual(80);
  }));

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

test("busy puts of few keys keep their results through restarts of the leader", () =>
  onStage({}, async (stage) => {
    const restarts = every(
      stage,
      () => 700,
      3,
      async () => stage.object(stage.leader()!).crash(),
    );
    const results = await every(stage, atRandom(stage, 100), 240, (at) =>
      stage.worker(at).request((raft) => raft.put(`k${at % 3}`, `${at}`)),
    );
    await restarts;
    for (const [at, { revision, version }] of results.entries()) {
      if (at % 4 > 0) continue;
      const stored = await stage.other.request((raft) => raft.get(`k${at % 3}`, { revision }));
      expect([stored?.text(), stored?.version]).toEqual([`${at}`, version]);
    }
  }));
