/** Tests the responses to callers whose commands are replaced in the log. */

import { expect, test } from "vitest";
import { Stage } from "../stage.ts";

test("a command that its own leader has replaced is not reported as failed while another node may commit it", async () => {
  const stage = await Stage.with(5, "n1");
  // n1 proposes three commands that only n2 receives.
  stage.connect(["n1", "n2"]);
  const lost = [stage.write("n1"), stage.write("n1"), stage.write("n1")];
  await stage.runFor(50);
  expect(stage.node("n2").image.lastIndex).toBe(stage.raft("n1").log.commitIndex + 3);
  // n3 wins a term. On n1 its first entry replaces them, and it reaches no other node.
  stage.connect(["n3", "n4", "n5"]);
  await stage.elect("n3");
  stage.connect(["n1", "n3"]);
  await stage.until(() => stage.raft("n1").log.lastTerm === stage.raft("n3").term, 1000);
  // n1 wins again and appends other commands at these indexes. They reach no other node.
  stage.connect(["n1", "n4", "n5"]);
  await stage.elect("n1");
  stage.connect();
  const others = [stage.write("n1"), stage.write("n1")];
  await stage.runFor(50);
  // n2 has all of the first commands. It wins the votes of the nodes without them, and commits them.
  stage.connect(["n2", "n4", "n5"]);
  await stage.elect("n2");
  await stage.runFor(500);
  expect(lost.map(({ outcome }) => outcome)).toEqual([null, null, null]);
  // n1 learns which commands are committed at these indexes: its first ones, and never its last ones.
  stage.connect(stage.ids);
  await stage.runFor(1000);
  expect(lost.map(({ outcome }) => outcome?.done)).toEqual([true, true, true]);
  expect(others.map(({ outcome }) => outcome)).toMatchObject([{ code: "superseded" }, { code: "superseded" }]);
});

test("hazard-48 a leader that was cut off serves no read and acknowledges no write", async () => {
  const stage = await Stage.with(3, "n1");
  stage.connect(["n2", "n3"]);
  const write = stage.write("n1");
  const read = stage.read("n1");
  await stage.until(() => stage.leader() !== stage.node("n1"), 2000);
  const next = stage.leader()!.id;
  const newer = stage.write(next);
  await stage.until(() => newer.outcome !== null, 1000);
  expect(newer.outcome).toMatchObject({ done: true });
  expect(write.outcome).toBeNull();
  // Without a majority it steps down. The read is refused, so it can safely be sent to another node.
  await stage.until(() => read.outcome !== null, 1000);
  expect(read.outcome).toMatchObject({ done: false, code: "not_leader", ambiguous: false });
  stage.connect(stage.ids);
  await stage.runFor(500);
  expect(write.outcome).toMatchObject({ done: false, code: "superseded", ambiguous: false });
});

test("hazard-32 a write that timed out has an unknown outcome, and may be committed later", async () => {
  const stage = await Stage.with(3, "n1");
  stage.connect(["n1"], ["n2", "n3"]);
  const write = stage.write("n1", { patienceMs: 30 });
  await stage.runFor(40);
  expect(write.outcome).toMatchObject({ code: "timeout", ambiguous: true });
  const { lastIndex } = stage.raft("n1").log;
  stage.connect(stage.ids);
  await stage.runFor(100);
  expect(stage.setup.checks.committedLog.lastIndex).toBe(lastIndex);
});

test("hazard-40 64 concurrent proposals are applied once each, in the same order on all nodes", async () => {
  const stage = await Stage.with(3, "n1");
  const writes = Array.from({ length: 64 }, () => stage.write("n1"));
  await stage.until(() => writes.every(({ outcome }) => outcome !== null), 1000);
  const indexes = writes.map(({ outcome }) => (outcome?.done === true ? outcome.index : 0));
  expect(new Set(indexes).size).toBe(64);
  expect(indexes).toEqual([...indexes].sort((one, other) => one - other));
  await stage.runFor(200);
  const digests = stage.ids.map((id) => stage.node(id).image.digest);
  expect(new Set(digests).size).toBe(1);
});
