/** A node that was removed while it was away, and comes back to a quiescent group whose leader has left memory. */

import { expect, test } from "vitest";
import type { Ended } from "../../../src/node/membership/administration.ts";
import { calmSettings } from "../../simulation/core/settings.ts";
import { Stage } from "../../simulation/core/stage.ts";

test("learns that it is not a member, and lets the group stay quiescent", async () => {
  const { options } = calmSettings(4);
  const stage = await Stage.with(4, "n1", { options: { ...options, idleAfterMs: 300 } });
  const others = ["n1", "n2", "n3"];
  const isQuiet = (): boolean => others.every((id) => stage.raft(id).quiescent);
  stage.connect(others);
  let ended: Ended | null = null;
  const removal = { changes: [{ action: "remove", id: "n4" } as const], force: true };
  stage.node("n1").instance?.place?.change(removal, 2000, (how) => {
    ended = how;
  });
  expect(await stage.until(() => ended !== null, 3000)).toBe(true);
  expect(ended).toMatchObject({ done: true });
  expect(await stage.until(isQuiet, 10_000)).toBe(true);
  for (const id of others) stage.node(id).crash("and leaves memory", 0, Number.POSITIVE_INFINITY);
  stage.connect(stage.ids);
  await stage.until(() => stage.node("n4").instance?.place?.standing === "removed", 5000);
  expect(stage.node("n4").instance?.place?.standing).toBe("removed");
  await stage.runFor(10_000);
  const { events } = stage.world;
  await stage.runFor(60_000);
  expect(stage.world.events - events).toBe(0);
  stage.close();
});
