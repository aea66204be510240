/** Tests nodes that lose their storages, leave and rejoin, and what nodes that were away make of that. */

import { expect, test } from "vitest";
import type { RequestedChange } from "../../../../src/node/protocol/membership.ts";
import type { Ended } from "../../../../src/node/membership/administration.ts";
import { canDecide, possibleConfigurations } from "../possible-configurations.ts";
import { Stage } from "../stage.ts";

let stage: Stage;

async function ended(change: RequestedChange): Promise<Ended | null> {
  let how: Ended | null = null;
  const leader = stage.leader()?.instance;
  leader?.place?.change({ changes: [change], force: true }, 1000, (outcome) => {
    how = outcome;
  });
  await stage.until(() => how !== null, 3000);
  return how;
}

async function ask(change: RequestedChange): Promise<void> {
  expect(await ended(change)).toMatchObject({ done: true });
}

test("hazard-36 a node that was away follows a leader that was removed and added again in the meantime", async () => {
  // Now all nodes know the storage that n3 is about to lose.
  stage = await Stage.with(4, "n3");
  await stage.elect("n2");
  await stage.runFor(500);
  stage.connect(["n2", "n3", "n4"]);
  await ask({ action: "remove", id: "n3" });
  await ask({ action: "add", id: "n3", role: "voter", promote: false });
  await stage.runFor(1000);
  await stage.elect("n3");
  stage.write("n3");
  await stage.runFor(500);
  stage.connect(stage.ids);
  // In the meantime there is no other leader from which it could learn about n3.
  const { term } = stage.raft("n3");
  await stage.until(() => stage.raft("n1").log.appliedIndex === stage.raft("n3").log.appliedIndex, 2000);
  expect(stage.raft("n1").log.appliedIndex).toBe(stage.raft("n3").log.appliedIndex);
  expect([stage.raft("n1").leader, stage.raft("n1").term]).toEqual(["n3", term]);
  stage.close();
});

test("hazard-36 a node that has lost its storage neither votes nor acknowledges until it is added again", async () => {
  stage = await Stage.with(3, "n1");
  stage.node("n2").wipe();
  stage.connect(["n1", "n2"], ["n3"]);
  const alone = stage.write("n1", { patienceMs: 1000 });
  await stage.runFor(2000);
  expect(stage.node("n2").instance?.place?.standing).toBe("fenced");
  expect(alone.outcome?.done).toBe(false);
  stage.connect(stage.ids);
  await stage.leads();
  await ask({ action: "remove", id: "n2" });
  await ask({ action: "add", id: "n2", role: "learner", promote: true });
  await stage.runFor(2000);
  expect(stage.raft("n2").isVoter).toBe(true);
  expect(stage.node("n2").instance?.place?.standing).toBe("member");
  stage.close();
});

// Regression: seed 9446 lost its leader ten milliseconds after a removal returned. No other node knew that it was
// committed.
test("hazard-36 once the removal of a lost node returns, the others can continue without it and without their leader", async () => {
  stage = await Stage.with(4, "n1");
  stage.node("n2").wipe();
  await stage.runFor(500);
  await ask({ action: "remove", id: "n2" });
  // The previous configuration would need three of four voters.
  stage.connect(["n3", "n4"]);
  await stage.until(() => ["n3", "n4"].some((id) => stage.raft(id).role === "leader"), 3000);
  const heir = ["n3", "n4"].find((id) => stage.raft(id).role === "leader") ?? "";
  expect(["n3", "n4"]).toContain(heir);
  const write = stage.write(heir);
  await stage.runFor(500);
  expect(write.outcome?.done).toBe(true);
  stage.close();
});

test("a change has an unknown outcome if its new voters do not confirm it", async () => {
  stage = await Stage.with(1, "n1", { learners: ["n2"] });
  stage.connect(["n1"]);
  const how = await ended({ action: "promote", id: "n2" });
  expect(how).toMatchObject({ done: false, code: "timeout", ambiguous: true });
  expect(stage.raft("n1").configuration.voters).toEqual(["n1", "n2"]);
  // Without n2 it has stepped down. With n2 it leads again.
  stage.connect(["n1", "n2"]);
  const write = stage.write(await stage.leads());
  await stage.runFor(500);
  expect(write.outcome?.done).toBe(true);
  stage.close();
});

test("hazard-51 nodes with another version are isolated until they have the same version", async () => {
  stage = await Stage.with(3, "n1");
  stage.node("n2").speak(1);
  const one = stage.write("n1");
  await stage.runFor(1000);
  expect(one.outcome?.done).toBe(true);
  stage.node("n3").speak(1);
  await stage.runFor(1000);
  // Now the newer nodes are the majority.
  expect(["n2", "n3"]).toContain(stage.leader()?.id);
  expect(stage.write("n1", { patienceMs: 500 }).outcome?.done ?? false).toBe(false);
  stage.node("n1").speak(1);
  await stage.runFor(2000);
  expect(new Set(stage.ids.map((id) => stage.node(id).image.digest)).size).toBe(1);
  stage.close();
});

test("a pending removal is not applied to a configuration that a committed one has replaced", async () => {
  stage = await Stage.with(3, "n3");
  stage.node("n1").wipe();
  const { committedLog } = stage.setup.checks;
  stage.node("n3").instance?.place?.change({ changes: [{ action: "remove", id: "n1" }], force: true }, 1000, () => {});
  await stage.until(() => !committedLog.configuration.voters.includes("n1"), 3000);
  // n2 does not know the commit yet. Without n3, the former voters would need the lost n1.
  expect(committedLog.configurationsInForce.map(({ voters }) => voters.join())).toEqual(["n1,n2,n3", "n2,n3"]);
  const nodes = [...stage.nodes.values()];
  const possible = possibleConfigurations(stage.setup, nodes, [{ type: "remove", id: "n3" }]);
  expect(new Set(possible.map(({ configuration }) => configuration.voters.join()))).toEqual(
    new Set(["n1,n2,n3", "n2,n3", "n2"]),
  );
  expect(canDecide(stage.setup, nodes, possible)).toBe(true);
  stage.close();
});

test("the only founder begins no second group if it crashes before it has stored a request to join again", async () => {
  stage = await Stage.with(1, "n1", { learners: ["n2"] });
  await ask({ action: "promote", id: "n2" });
  await stage.elect("n2");
  await stage.runFor(500);
  await ask({ action: "remove", id: "n1" });
  await stage.runFor(500);
  const founder = stage.node("n1");
  const { storageId } = founder;
  const addition = { action: "add", id: "n1", role: "learner", promote: false } as const;
  stage.node("n2").instance?.place?.change({ changes: [addition], force: true }, 1000, () => {});
  expect(await stage.until(() => founder.storageId !== storageId, 3000)).toBe(true);
  founder.crash("before its first write", 0, 0);
  stage.write("n1");
  await stage.runFor(3000);
  expect(founder.instance?.place?.standing).toBe("fenced");
  await ask(addition);
  await stage.runFor(1000);
  expect([founder.instance?.place?.standing, stage.raft("n1").leader]).toEqual(["member", "n2"]);
  stage.close();
});
