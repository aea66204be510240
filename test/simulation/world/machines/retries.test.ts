/** Tests the retries of a program that proposes plain commands to its own state machine. */

import { expect, test } from "vitest";
import { seeds } from "../../../harness/extent.ts";
import { previousRelease } from "../../../releases/nodes.ts";
import { playStories } from "./ledger.ts";
import { type Caller, inScene, journal, nodeClassOf, releasedBase, Scene } from "./scene.ts";

const present = nodeClassOf(journal);
const former = nodeClassOf(journal, await releasedBase(previousRelease));

const send = (caller: Caller, text: string) => caller.propose(text);

test("no plain command is lost or applied twice under drawn faults, and most calls succeed", async () => {
  const { calls, failed, snapshots } = await playStories({ classes: [present], send });
  expect(snapshots).toBeGreaterThan(0);
  // A call whose response is lost fails, because the leader keeps no result of a plain command.
  expect(failed / calls).toBeLessThan(0.25);
});

test("no plain command is lost or applied twice in deploys between today and the previous release", async () => {
  const { calls, failed } = await playStories({ classes: [former, present], send });
  expect(failed).toBeLessThan(calls);
});

const crashes = [0, 5000, 60_000].flatMap((pauseMs) => ["1", ""].map((text) => ({ pauseMs, text })));

test.each(crashes)("the first write $text succeeds $pauseMs ms after the leader's crash", async ({ pauseMs, text }) => {
  for (const seed of seeds({ share: 3, all: 10 })) {
    await inScene(new Scene(seed, present), async (scene) => {
      const caller = scene.caller();
      await scene.run(() => caller.propose(text), caller);
      scene.stop(scene.leader()!);
      await scene.pass(pauseMs);
      expect(await scene.run(() => caller.propose(text), caller)).toBe("2");
    });
  }
});
