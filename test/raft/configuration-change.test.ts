/** Changes of the configuration, and the attributes of members. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { changeConfiguration, leaveJoint } from "../../src/raft/configuration-change.ts";
import { type Configuration, isJoint, members, simpleConfiguration } from "../../src/raft/configuration.ts";
import type { ConfigurationChange, MemberChange } from "../../src/raft/entry.ts";

function after(before: Configuration, ...changes: readonly MemberChange[]): Configuration {
  return changed(before, { changes, transition: "auto" });
}

function changed(before: Configuration, change: ConfigurationChange): Configuration {
  const outcome = changeConfiguration(before, change);
  if (!outcome.changed) throw new Error(outcome.reason);
  return outcome.configuration;
}

const three = simpleConfiguration(["n1", "n2", "n3"]);

describe("a learner that is to be promoted", () => {
  const waiting = after(three, { type: "addPromotable", id: "n4" });

  test("stays a learner until then", () => {
    expect(waiting).toMatchObject({ voters: ["n1", "n2", "n3"], learners: ["n4"], promoting: ["n4"] });
  });

  test.each([
    ["it is a voter", { type: "addVoter", id: "n4" }],
    ["it is to stay a learner", { type: "addLearner", id: "n4" }],
    ["it is removed", { type: "remove", id: "n4" }],
  ] as const)("waits no longer when %s", (_, change) => {
    expect(after(waiting, change).promoting).toEqual([]);
  });

  test("stays marked while other members come and go", () => {
    const joint = after(waiting, { type: "addVoter", id: "n5" }, { type: "remove", id: "n1" });
    expect(joint.promoting).toEqual(["n4"]);
    expect(changed(joint, leaveJoint).promoting).toEqual(["n4"]);
  });
});

describe("the attributes of a member", () => {
  const known = after(three, { type: "addLearner", id: "n4", attributes: "here" });

  test("stay when its role changes, and change only when given", () => {
    expect(after(known, { type: "addVoter", id: "n4" }).attributes).toEqual({ n4: "here" });
    expect(after(known, { type: "addVoter", id: "n4", attributes: "there" }).attributes).toEqual({ n4: "there" });
  });

  test("are deleted with it, so that a node that joins again starts without them", () => {
    const removed = after(known, { type: "remove", id: "n4" });
    expect(removed.attributes).toEqual({});
    expect(after(removed, { type: "addVoter", id: "n4" }).attributes).toEqual({});
  });

  test("are kept while it votes in the outgoing half", () => {
    const voter = after(known, { type: "addVoter", id: "n4" });
    const joint = after(voter, { type: "remove", id: "n4" }, { type: "addVoter", id: "n5", attributes: "new" });
    expect(joint.attributes).toEqual({ n4: "here", n5: "new" });
    expect(changed(joint, leaveJoint).attributes).toEqual({ n5: "new" });
  });
});

describe("hazard-37 a forced change", () => {
  const forced: ConfigurationChange = {
    changes: [{ type: "addVoter", id: "n2", attributes: "mine" }],
    transition: "forced",
  };

  test("replaces all members", () => {
    const joint = after(
      after(three, { type: "addPromotable", id: "n4", attributes: "old" }),
      { type: "addVoter", id: "n5" },
      { type: "addLearner", id: "n3" },
    );
    const alone = { ...simpleConfiguration(["n2"]), attributes: { n2: "mine" } };
    for (const before of [three, joint]) expect(changed(before, forced)).toEqual(alone);
  });

  test("still needs a voter", () => {
    const nobody = { changes: [{ type: "addLearner", id: "n2" }], transition: "forced" } as const;
    expect(changeConfiguration(three, nobody)).toEqual({ changed: false, reason: "no_voters" });
  });
});

test("after any changes, each member has one role, and no removed node has attributes", async () => {
  const id = fc.constantFrom("n1", "n2", "n3", "n4", "n5");
  const memberChange = fc.record(
    {
      type: fc.constantFrom("addVoter" as const, "addLearner" as const, "addPromotable" as const, "remove" as const),
      id,
      attributes: fc.constantFrom("a", "b"),
    },
    { requiredKeys: ["type", "id"] },
  );
  const change = fc.record({
    changes: fc.array(memberChange, { maxLength: 3 }),
    transition: fc.constantFrom("auto" as const, "implicit" as const, "explicit" as const),
  });
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 12 }), (changes) => {
      const steps = changes.reduce<readonly Configuration[]>(
        (before, next) => [...before, step(before.at(-1)!, next)],
        [three],
      );
      expect(steps.filter((configuration) => !isSound(configuration))).toEqual([]);
    }),
    { numRuns: 2000 },
  );
});

/** The resulting configuration, or the refusal. */
function step(before: Configuration, change: ConfigurationChange): Configuration {
  const outcome = changeConfiguration(before, change);
  return outcome.changed ? outcome.configuration : before;
}

function isSound(configuration: Configuration): boolean {
  const { voters, outgoing, learners, learnersNext, promoting, attributes } = configuration;
  const roles = [...voters, ...learners, ...learnersNext];
  return (
    new Set(roles).size === roles.length &&
    voters.length > 0 &&
    !learners.some((learner) => outgoing.includes(learner)) &&
    learnersNext.every((learner) => outgoing.includes(learner)) &&
    promoting.every((learner) => [...learners, ...learnersNext].includes(learner)) &&
    Object.keys(attributes).every((id) => members(configuration).includes(id)) &&
    (isJoint(configuration) || learnersNext.length === 0)
  );
}
