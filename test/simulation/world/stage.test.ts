/** Tests that the stage ends requests as the platform does. */

import { expect, test } from "vitest";
import { waitUntil } from "../fuzz/durable-object.ts";
import { onStage } from "./stage.ts";

test.each([
  ["nothing", 0, () => {}],
  ["ctx.waitUntil", 30, (work: Promise<unknown>, ctx: ExecutionContext) => ctx.waitUntil(work)],
  ["the imported waitUntil", 30, waitUntil],
])("a request that %s holds runs for %i s after its visitor has left, and skips `finally`", (_, expected, hold) =>
  onStage({ isolates: 1 }, async (stage) => {
    const seen = { seconds: 0, hasCleanedUp: false };
    const count = async (): Promise<void> => {
      for (; ; seen.seconds += 1) await stage.sleep(1000);
    };
    const visit = stage.worker(0).visit((__, ctx) => {
      const work = count().finally(() => (seen.hasCleanedUp = true));
      hold(work, ctx);
      return work;
    });
    await stage.sleep(500);
    visit.leave();
    await stage.sleep(60_000);
    expect(seen).toEqual({ seconds: expected, hasCleanedUp: false });
  }),
);

test("a canceled request gets no response and no event, but its write takes effect", () =>
  onStage({}, async (stage) => {
    const seen: string[] = [];
    const watch = (name: string) =>
      stage.worker(1).visit(async (raft) => {
        for await (const { type } of await raft.watch({ key: "k" })) if (type === "changes") seen.push(name);
      });
    watch("staying");
    const watcher = watch("leaving");
    await stage.sleep(60_000);
    const writer = stage.worker(2).visit((raft) => raft.put("k", "v").finally(() => seen.push("writer")));
    await stage.sleep(10);
    watcher.leave();
    writer.leave();
    await stage.sleep(20_000);
    expect(seen).toEqual(["staying"]);
  }));
