/** Tests the steps by which the console replaces a node. */

import { expect, onTestFinished, test, vi } from "vitest";
import { type Member, RaftError } from "../../src/client/index.ts";
import { nextMemberChanges, nextNodeName, replaceNode } from "../../src/console/cluster/replacement.ts";

const member = (id: string, facts: Partial<Member> = {}): Member => ({
  id,
  role: "voter",
  promoting: false,
  location_hint: null,
  ...facts,
});
const voters = [member("n1"), member("n2"), member("n3")];
const plan = { old: "n2", id: "n4", region: "weur" };
const learner = (lag: number, contactMs: number | null): Member =>
  member("n4", { role: "learner", lag, last_contact_ms: contactMs });

test("the old node stays until the new one has the data, and both change in one step", () => {
  expect(nextMemberChanges(voters, plan)).toEqual([{ add: { id: "n4", role: "learner", location_hint: "weur" } }]);
  expect(nextMemberChanges([...voters, learner(0, null)], plan)).toEqual([]);
  expect(nextMemberChanges([...voters, learner(5000, 10)], plan)).toEqual([]);
  expect(nextMemberChanges([...voters, learner(0, 10)], plan)).toEqual([{ promote: "n4" }, { remove: "n2" }]);
  expect(nextMemberChanges([member("n1"), member("n3"), member("n4")], plan)).toBeNull();
});

test("a learner is replaced by a learner", () => {
  expect(nextMemberChanges([member("n1"), member("n2", { role: "learner" }), learner(0, 10)], plan)).toEqual([
    { remove: "n2" },
  ]);
});

test("a replacement never only removes or only adds a voter", () => {
  for (const id of ["n2", "n3"]) expect(() => nextMemberChanges(voters, { ...plan, id })).toThrow("a member already");
  expect(() => nextMemberChanges(voters, { ...plan, old: "n9" })).toThrow("not a member");
});

test("the name of a replaced node is not suggested again", () => {
  expect(nextNodeName([member("n1"), member("n4"), member("paris")])).toBe("n5");
});

test.each([
  [2, "fulfilled"],
  [100, "rejected"],
])("a replacement whose majority is at risk %d times is %s", async (refusals, status) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const refusal = new RaftError("quorum_at_risk", "The leader has no contact with n3.");
  let requests = 0;
  const admin = {
    listMembers: () => Promise.resolve({ members: [...voters, learner(0, 10)] }),
    request: () => ((requests += 1) > refusals ? Promise.resolve() : Promise.reject(refusal)),
  };
  const ended = Promise.allSettled([replaceNode(admin as never, plan, new AbortController().signal, () => {})]);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await ended).toMatchObject([{ status }]);
});
