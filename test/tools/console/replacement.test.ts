/** Tests the steps by which the console replaces a node. */

import { expect, onTestFinished, test, vi } from "vitest";
import { type Member, RaftError } from "../../../src/client/index.ts";
import {
  nextNodeName,
  regionWarning,
  type Replacement,
  replaceNode,
} from "../../../src/tools/console/cluster/replacement.ts";

const member = (id: string, facts: Partial<Member> = {}): Member => ({
  id,
  role: "voter",
  promoting: false,
  location_hint: null,
  ...facts,
});
const voters = [member("n1"), member("n2"), member("n3")];
const plan = { old: "n2", region: "weur" };
const learner = (id: string): Member => member(id, { role: "learner", lag: 0, last_contact_ms: 10 });

interface Change {
  readonly add?: { readonly id: string };
  readonly promote?: string;
  readonly remove?: string;
}

/** Returns the members at the end, or the error. The group refuses the first `refusals` changes. */
async function replace(first: readonly Member[], replacement: Replacement, refusals = 0): Promise<string> {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const members = new Map(first.map((one) => [one.id, one]));
  let requests = 0;
  const admin = {
    listMembers: async () => ({ members: [...members.values()] }),
    request: async (_: string, { body, query }: { body: string; query: { force: boolean } }) => {
      if ((requests += 1) <= refusals) throw new RaftError("quorum_at_risk", "The leader has no contact with n3.");
      for (const { add, promote, remove } of (JSON.parse(body) as { changes: Change[] }).changes) {
        expect(query.force).toBe(first.length === 1 && add === undefined);
        if (add !== undefined) members.set(add.id, learner(add.id));
        if (promote !== undefined) members.set(promote, member(promote));
        if (remove !== undefined) members.delete(remove);
      }
      return new Response();
    },
  };
  const ended = replaceNode(admin as never, replacement, new AbortController().signal, () => {}).then(
    () => Array.from(members.values(), ({ id, role }) => (role === "voter" ? id : `(${id})`)).join(" "),
    String,
  );
  await vi.advanceTimersByTimeAsync(10_000);
  return await ended;
}

test.each([
  ["names the new node as raftctl does", voters, plan, "n1 n3 n2.2-weur"],
  ["continues with the learner of an interrupted one", [...voters, learner("n2.2-weur")], plan, "n1 n3 n2.2-weur"],
  ["removes the learner of an attempt in another region", [...voters, learner("n2.2-oc")], plan, "n1 n3 n2.2-weur"],
  ["takes a typed name", voters, { ...plan, name: "paris" }, "n1 n3 paris"],
  ["of a learner gives no vote", [member("n1"), learner("n2")], plan, "n1 (n2.2-weur)"],
  ["of the only voter forces its removal", [member("n2")], { ...plan, region: "" }, "n2.2"],
])("a replacement %s", async (_, members, replacement, expected) => {
  expect(await replace(members, replacement)).toBe(expected);
});

test("a replacement never only removes or only adds a voter", async () => {
  for (const name of ["n2", "n3"]) expect(await replace(voters, { ...plan, name })).toContain("a member already");
  expect(await replace(voters, { ...plan, old: "n9" })).toContain("not a member");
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

test("a replacement outlasts a brief risk to the majority, and reports a lasting one", async () => {
  expect(await replace(voters, plan, 2)).toBe("n1 n3 n2.2-weur");
  expect(await replace(voters, plan, 100)).toContain("no contact with n3");
});
