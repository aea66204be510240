/** Stale reads that ask for an index which a quiescent node has missed. */

import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import { expect, test } from "vitest";
import { calmSettings } from "../../simulation/core/settings.ts";
import { Stage } from "../../simulation/core/stage.ts";

test.each(["n1", "n2"])("%s, quiescent since before a write, gets the write when a read asks for it", async (id) => {
  const { options } = calmSettings(3);
  const stage = await Stage.with(3, "n1", { options: { ...options, idleAfterMs: 300 } });
  const others = stage.ids.filter((other) => other !== id);
  const isQuiet = (): boolean => stage.ids.every((each) => stage.raft(each).quiescent);
  expect(await stage.until(isQuiet, 10_000)).toBe(true);
  stage.connect(others);
  stage.node("n3").deliver(
    (instance) => void instance.enter((driver) => driver.wakeGroup(id, instance.nowMs)),
    () => {},
  );
  const leads = (): boolean => others.some((other) => stage.raft(other).role === "leader");
  expect(await stage.until(leads, 2000)).toBe(true);
  await stage.runFor(100);
  const leader = others.find((other) => stage.raft(other).role === "leader") ?? "";
  const write = stage.write(leader);
  expect(await stage.until(() => write.outcome !== null, 1000)).toBe(true);
  const minIndex = write.outcome?.done === true ? write.outcome.index : 0;
  expect(await stage.until(isQuiet, 10_000)).toBe(true);
  stage.connect(stage.ids);
  let outcome: CallOutcome | null = null;
  stage.node(id).deliver(
    (instance) => {
      const { nowMs } = instance;
      instance.ask(
        (driver) => driver.reads.query(null, "stale", nowMs + 5000, nowMs, { minIndex }),
        (answered) => void (outcome = answered),
      );
    },
    () => {},
  );
  await stage.until(() => outcome !== null, 6000);
  expect(outcome).toMatchObject({ done: true, index: minIndex });
  stage.close();
});
