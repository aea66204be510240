/** An error states its cause, and each door adds its own advice. */

import { expect, test } from "vitest";
import { errorJson, httpAdvice } from "../../src/store/http/advice.ts";
import { bindingAdvice } from "../../src/store/binding/failure.ts";
import { advising, ApiError } from "../../src/group/base/errors.ts";
import { lastError } from "../../src/group/routing/refusals.ts";
import { leaderError } from "../../src/group/routing/retry-loop.ts";
import { statusOf } from "../../src/store/etcd/status.ts";
import { internalPath, type RefusalCode } from "../../src/node/protocol/calls.ts";
import { readTree } from "../harness/source-tree.ts";
import { term } from "../../src/store/model/terms.ts";
import { withRemedy } from "../../src/group/base/advice.ts";
import { errorOf, messageOf, RaftError } from "../../src/client/base/errors.ts";
import type { JsonObject } from "../../src/client/base/json.ts";
import { withCliTerms } from "../../src/tools/cli/cli-terms.ts";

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

/** The error that a client makes of this one. */
const received = (error: ApiError): RaftError => errorOf(JSON.parse(JSON.stringify(errorJson(error))) as JsonObject);

test.each([
  ["flag", "accept_loss", "accept_loss=true", "--accept-loss"],
  ["format", "etcd", "format=etcd", "--format etcd"],
  ["lease_ttl", "1h", "lease_ttl=1h", "--lease-ttl 1h"],
  ["state", "", "revision= or time=", "--revision or --time"],
  ["epoch", "2", "its epoch, 2", "--epoch 2"],
  ["other_key", "", "use another Idempotency-Key", "leave out --continue"],
  ["put_group", "shop", "PUT /v1/groups/shop", "`raftctl group put shop`"],
  ["first_use", "", "A group is created on first use, or with PUT.", "`raftctl group put` creates one."],
  ["get_cluster", "", "GET /cluster", "`raftctl status`"],
  [
    "restore",
    "a?into=b&former=true",
    "POST /v1/groups/a/restore?into=b&former=true",
    "raftctl --group a restore --into b --former",
  ],
] as const)(
  "raftctl has its own words for the term %s, but not for a key that looks like it",
  (name, subject, text, own) => {
    const key = `\uE000😀 ${text}`;
    const error = received(
      new ApiError("not_found", (door) => `"${key}": ${term(door, name, subject)} or ${door.force}`),
    );
    expect(error.message).toBe(`not_found: "${key}": ${text} or force=true`);
    expect(error.facts).toStrictEqual({});
    expect(withCliTerms(error).message).toBe(`not_found: "${key}": ${own} or --force`);
  },
);

test("raftctl leaves out advice that its user can't follow, also inside a message of the client", () => {
  const cause = received(new ApiError("forbidden", withRemedy("forbidden", "You may not write.")));
  const error = new RaftError(cause.code, `Stopped. ${messageOf(cause)} Keys done so far: 2.`, { cause });
  expect(withCliTerms(error).message).toBe("forbidden: Stopped. You may not write. Keys done so far: 2.");
});

test("raftctl shows a message as it is if it has no terms, or only those of a later release", () => {
  const sent = { code: "not_confirmed", message: "Use force=true." };
  for (const more of [{}, { terms: [{ name: "later", subject: "", text: "force=true", at: 4 }] }]) {
    expect(withCliTerms(errorOf({ ...sent, ...more })).message).toBe("not_confirmed: Use force=true.");
  }
});

test("the client renames only the fields in a message, also over a binding", () => {
  const error = new ApiError(
    "invalid_body",
    (door) => `${term(door, "field", "then[0].put.ttl")} is wrong for my_ttl.`,
  );
  for (const advice of [httpAdvice, bindingAdvice]) {
    expect(errorOf({ ...errorJson(error, advice) }).message).toBe(
      "invalid_body: success[0].put.ttlMs is wrong for my_ttl.",
    );
  }
});

test("nothing edits a message with a regular expression", () => {
  const edit = /\bmessage(?:Of\(\w+\))?\s*\.replace(?:All)?\(/;
  const sources = readTree().filter(({ path }) => /^src\/.*\.tsx?$/.test(path));
  expect(sources.length).toBeGreaterThan(100);
  expect(sources.filter(({ text }) => edit.test(text)).map(({ path }) => path)).toEqual([
    // Removes the mark of a rewritten trigger from a message of SQLite.
    "src/machines/guard/rollbacks.ts",
    // Hides a secret in a message of Commander.
    "src/tools/cli/exit.ts",
    // Percent-encodes a header.
    "src/tools/cli/grpc/proxy.ts",
    // Splits a message of Commander.
    "src/tools/cli/main.ts",
  ]);
});
