/** Tests that a node which is added twice does not take the removal in between for its end. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import type { Rule } from "./network.ts";
import { SmallGroup } from "./small-group.ts";
import { begin } from "./steps/step-kind.ts";

let group: SmallGroup;

beforeEach(async () => {
  group = new SmallGroup(1e9);
  await group.ask("PUT", "kv/a");
});

afterEach(() => group.system.close());

const add = async () => (await group.ask("POST", "cluster/members", { id: "n4", promote: false })).status;
const remove = async () => (await group.ask("DELETE", "cluster/members/n4")).status;

/** Adds n4 in one change with n5, which takes longer than an election timeout to respond. */
async function addSlowly(meanwhile: () => Promise<void>): Promise<void> {
  const { system } = group;
  const slow: Rule = ({ to }) => (to === "default/n5" ? { kind: "arrives", afterMs: 5500 } : null);
  system.network.rules.add(slow);
  const body = JSON.stringify({ changes: ["n4", "n5"].map((id) => ({ add: { id, promote: true } })) });
  const added = system.clientOf(0).ask({ kind: "other" }, "POST", "cluster/members?timeout=20s", { body });
  await system.pass(100);
  system.network.rules.delete(slow);
  await meanwhile();
  await system.until(begin(added), 30_000);
  expect((await added)?.status).toBe(200);
  await system.pass(2000);
}

test("a node that hears of its first addition after it was asked to join again becomes a member", async () => {
  let calls = 0;
  // The first call only finds the end of its log.
  const late: Rule = ({ to, what, way }) =>
    to === "default/n4" && what === internalPath.raft && way === "request" && (calls += 1) > 1
      ? { kind: "arrives", afterMs: 1000 }
      : null;
  group.system.network.rules.add(late);
  expect([await add(), await remove()]).toEqual([200, 200]);
  group.system.network.rules.delete(late);
  await addSlowly(async () => {
    await group.system.pass(1200);
    expect(group.object("n4").node?.driver.raft.configuration.voters).toContain("n4");
    group.object("n4").crash();
  });
  expect(group.object("n4").node?.membership.status).toBe("member");
});

test("a node that is added and removed while an earlier change waits for another one becomes a member", async () => {
  await addSlowly(async () => {
    expect(await add()).toBe(200);
    await group.system.pass(200);
    group.system.network.cut(`default/${group.system.leader}`, "default/n4", false);
    expect(await remove()).toBe(200);
    group.system.network.heal();
  });
  expect(group.object("n4").node?.membership.status).toBe("member");
});
