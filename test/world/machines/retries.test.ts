/** Tests the retries of a program that proposes plain commands to its own state machine. */

import { expect, test } from "vitest";
import { deployedProtocol } from "../../../src/settings/timing.ts";
import { seeds } from "../../support/extent.ts";
import { playStories } from "./ledger.ts";
import { type Caller, ids, inScene, journal, nodeClassOf, releasedBase, Scene } from "./scene.ts";

const present = nodeClassOf(journal);
const former = nodeClassOf(journal, await releasedBase("12ab63c8"));
const first = nodeClassOf(journal, await releasedBase("1d6e049"));

const send = (caller: Caller, text: string) => caller.propose(text);

test("no plain command is lost or applied twice under drawn faults, and most calls succeed", async () => {
  const { calls, failed, snapshots } = await playStories({ classes: [present], send });
  expect(snapshots).toBeGreaterThan(0);
  // A call whose response is lost fails, because the leader keeps no result of a plain command.
  expect(failed / calls).toBeLessThan(0.25);
});

test("no plain command is lost or applied twice in deploys between today and 0.8.0", async () => {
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

/** 0.1.0 has no built-in profiles. */
const timing = { ...deployedProtocol, heartbeatMs: 500, electionMinMs: 1500, electionMaxMs: 3000, idleAfterMs: 5000 };
const ofFirstRelease = { RAFT_PROFILE: "own", RAFT_TIMINGS: { own: timing } };

test("a write is not repeated if its first attempt may still reach a leader that runs 0.1.0", () =>
  inScene(new Scene(1, first, ofFirstRelease), async (scene) => {
    scene.placement = null;
    const caller = scene.caller();
    const propose = (text: string) => scene.run(() => caller.propose(text), caller);
    await propose("first");
    const old = scene.leader()!;
    const others = ids.filter((id) => id !== old);
    scene.deploy(present, others);
    await propose("second");
    expect(scene.leader()).toBe(old);
    scene.stop(old);
    scene.network.rules.add(({ to, what, way }) =>
      to === `own/${old}` && what === "/propose" && way === "request"
        ? { kind: "arrives", afterMs: 30_000, givenUpAfterMs: 50 }
        : null,
    );
    const told = await propose("late").catch((error: unknown) => error);
    // The old node leads again when the first attempt arrives, and knows nothing of terms in attempts.
    scene.heal();
    for (const endMs = scene.nowMs + 40_000; scene.nowMs < endMs; await scene.pass(1000)) {
      await propose("other").catch(() => undefined);
      const leader = scene.node(scene.leader() ?? old).node;
      if (scene.leader() !== old) await scene.run(async () => leader?.driver.transfer(old, leader.nowMs()));
    }
    expect(scene.rows(old).filter(([, text]) => text === "late")).toHaveLength(1);
    expect(told).toMatchObject({ ambiguous: true });
  }));
