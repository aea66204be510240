/** Tests the steps by which the console replaces a node. */

import { expect, onTestFinished, test, vi } from "vitest";
import { type Member, RaftError } from "../../src/client/index.ts";
import { nextMemberChanges, nextNodeName, regionWarning, replaceNode } from "../../src/console/cluster/replacement.ts";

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
  expect(nextNodeName([member("n1"), member("n2"), member("r1-eeur")])).toBe("n4");
  expect(nextNodeName([member("n1"), member("n2"), member("n4.2-eeur")])).toBe("n5");
});

test("another region gets another name, because a failed attempt has placed its object", () => {
  expect(["enam", "wnam"].map((region) => nextNodeName(voters, region))).toEqual(["n4-enam", "n4-wnam"]);
});

test("a replacement warns if it moves a vote into the region of another voter", () => {
  const nodes = [
    { id: "n1", member: "voter", location_hint: "weur" },
    { id: "n2", member: "voter", location_hint: "enam" },
    { id: "n3", member: "learner", location_hint: "apac" },
  ] as const;
  expect(regionWarning(nodes, plan)).toContain("n1");
  expect(regionWarning(nodes, { ...plan, region: "" })).toContain("the leader");
  for (const region of ["enam", "apac", "wnam"]) expect(regionWarning(nodes, { ...plan, region })).toBeNull();
  expect(regionWarning(nodes, { ...plan, old: "n3" })).toBeNull();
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
