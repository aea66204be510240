/** An error states its cause, and each door adds its own advice. */

import { expect, test } from "vitest";
import { httpAdvice } from "../../src/store/http/advice.ts";
import { bindingAdvice } from "../../src/store/binding/failure.ts";
import { advising, ApiError } from "../../src/group/base/errors.ts";
import { lastError } from "../../src/group/routing/refusals.ts";
import { leaderError } from "../../src/group/routing/retry-loop.ts";
import { statusOf } from "../../src/store/etcd/status.ts";
import { internalPath, type RefusalCode } from "../../src/node/protocol/calls.ts";
import { readTree } from "../support/source-tree.ts";

const doubt = "Too late. It may still take effect.";
const late = (path: Parameters<typeof leaderError>[0]["path"], repeatable = false): ApiError =>
  leaderError({ path, repeatable }, "timeout", "Too late.", { ambiguous: true });

function refused(code: RefusalCode, message: string): ApiError {
  const final = lastError({ code, message });
  return new ApiError(final.code, final.message);
}

test("a write that may still take effect has the advice of the caller's door", async () => {
  const error = late(internalPath.propose, true);
  expect(error.message).toBe(`${doubt} Read the state before you call again.`);
  expect(error.messageIn(httpAdvice)).toBe(`${doubt} Retry with the same Idempotency-Key to get its result.`);
  expect(error.messageIn(bindingAdvice)).toBe(`${doubt} Retry with the same idempotencyKey to get its result.`);
  await expect(Promise.reject(error).catch(advising("Move again."))).rejects.toMatchObject({
    code: "timeout",
    ambiguous: true,
    message: `${doubt} Move again.`,
  });
});

test("so has a change of members", () => {
  const error = late(internalPath.members);
  expect(error.message).toBe(`${doubt} Check the members of this group.`);
  expect(error.messageIn(httpAdvice)).toBe(`${doubt} Check with GET cluster/members of this group.`);
  expect(error.messageIn(bindingAdvice)).toBe(`${doubt} Check with listMembers() of RaftAdmin.`);
});

// The endings are those of 0.9.0.
test.each([
  ["not_caught_up", "Wait, or use force=true if commits may wait for it."],
  ["two_voters", "force=true makes the change anyway."],
  ["quorum_at_risk", "force=true makes the change anyway, but the group may become unavailable."],
  ["node_in_use", "force=true deletes that data."],
] as const)("a node's %s names force only at a door that has it", (code, ending) => {
  const error = refused(code, `The cause. ${ending}`);
  expect(error.message).toBe("The cause.");
  expect(error.messageIn(httpAdvice)).toBe(`The cause. ${ending}`);
  expect(error.messageIn(bindingAdvice)).toBe(`The cause. ${ending.replace("force=true", "{ force: true }")}`);
  expect(statusOf(error).message).not.toContain("force");
});

test("a refusal that force does not override stays as the node has worded it", () => {
  expect(refused("node_in_use", "n4 may still be needed").messageIn(httpAdvice)).toBe("n4 may still be needed.");
});

test("no Worker or node edits a message with a regular expression", () => {
  // These programs run elsewhere, and get only the text of an error.
  const isRemote = /^src\/(?:\w+\/)?(?:cli|console|local|lab)\/|^src\/client\//;
  const edit = /\bmessage(?:Of\(\w+\))?\s*\.replace(?:All)?\(/;
  const sources = readTree().filter(({ path }) => /^src\/.*\.ts$/.test(path) && !isRemote.test(path));
  expect(sources.length).toBeGreaterThan(100);
  expect(sources.filter(({ text }) => edit.test(text)).map(({ path }) => path)).toEqual([]);
});
