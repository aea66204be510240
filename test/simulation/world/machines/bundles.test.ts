/** Tests that the concurrent calls of `raftGroup` share requests if it has a Worker's `ctx`. */

import { expect, test } from "vitest";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { type RaftGroup, raftGroup } from "../../../../src/machines/caller/group.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { platformContext } from "../../system/isolate.ts";
import { playStories } from "./ledger.ts";
import { previous } from "./released.ts";
import { type Caller, decode, inScene, journal, type NodeClass, nodeClassOf, Scene } from "./scene.ts";

const present = nodeClassOf((sql) => exactlyOnce(sql, journal(sql)));
const former = previous.wrapping(journal);

function groupOf({ env }: Caller, ctx: Pick<ExecutionContext, "waitUntil"> = platformContext, timeoutMs = 10_000) {
  return raftGroup(env.RAFT_NODE, "own", { env, ctx, timeoutMs });
}

/** Makes 128 calls at once, and counts the requests of their isolate. */
function burst(nodeClass: NodeClass, call: (group: RaftGroup) => Promise<Uint8Array>, ctx = platformContext) {
  return inScene(new Scene(1, nodeClass), async (scene) => {
    const caller = scene.caller();
    await scene.run(() => groupOf(caller, ctx).propose("first"), caller);
    let requests = 0;
    scene.onCall = (from) => void (requests += Number(from === caller.actor.name));
    const calls = Array.from({ length: 128 }, () => scene.begin(caller, () => call(groupOf(caller, ctx))));
    return { results: (await scene.finish(Promise.all(calls))).map((bytes) => Number(decode(bytes))), requests };
  });
}

test.each([
  ["this release", present],
  ["the previous release", former],
])("a burst to nodes of %s takes at most a request for ten calls", async (_, nodeClass) => {
  const writes = await burst(nodeClass, (group) => group.propose("same"));
  const reads = await burst(nodeClass, (group) => group.query());
  expect(writes.results.toSorted((one, other) => one - other)).toEqual(Array.from({ length: 128 }, (__, at) => at + 2));
  expect(reads.results).toEqual(Array<number>(128).fill(1));
  expect(Math.max(writes.requests, reads.requests)).toBeLessThanOrEqual(12);
});

test("the calls of a Durable Object go alone, because a bundle would bypass its gates", async () => {
  const ofObject = { waitUntil: () => undefined } as unknown as ExecutionContext;
  expect((await burst(present, (group) => group.query(), ofObject)).requests).toBeGreaterThanOrEqual(128);
});

test("each call of a bundle gets its own result or error", () => {
  const throwing = (sql: Sql): StateMachine => {
    const inner = journal(sql);
    const apply: StateMachine["apply"] = (commands) => {
      if (commands.some(({ command }) => decode(command) === "bad")) throw new RangeError("no such seat");
      return inner.apply(commands);
    };
    return exactlyOnce(sql, { ...inner, apply });
  };
  return inScene(new Scene(1, nodeClassOf(throwing)), async (scene) => {
    const outcomes = await scene.run(async (caller) => {
      const send = (text: string, key?: string) =>
        groupOf(caller)
          .propose(text, { key })
          .then(decode, (error: unknown) => error);
      await send("paid", "order");
      return await Promise.all([send("paid", "order"), send("bad"), send("other", "order"), send("new"), send("bad")]);
    });
    const failed = { code: "command_failed", ambiguous: false, facts: { reason: "RangeError: no such seat" } };
    expect(outcomes).toMatchObject(["1", failed, { code: "idempotency_key_reused", ambiguous: false }, "2", failed]);
  });
});

test("under drawn faults each bundled command is applied once, also by nodes of the previous release", async () => {
  const send = async (caller: Caller, text: string, key: string): Promise<string> => {
    const attempt = (): Promise<Uint8Array> =>
      groupOf(caller, platformContext, 700).propose(text, { key }).catch(attempt);
    const [first, ...others] = await Promise.all([attempt(), attempt(), attempt()]);
    expect(others).toEqual([first, first]);
    return decode(first);
  };
  expect(await playStories({ classes: [former, present], send }, 1)).toMatchObject({ failed: 0 });
});
