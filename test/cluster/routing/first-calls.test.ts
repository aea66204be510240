/** Tests concurrent calls of an isolate to a group whose nodes have not responded yet. */

import { expect, test } from "vitest";
import { ClusterClient } from "../../../src/cluster/cluster-client.ts";
import type { ApiError } from "../../../src/cluster/errors.ts";
import { internalPath } from "../../../src/protocol/calls.ts";
import { pause } from "../../../src/support/time.ts";
import { FakeNamespace } from "../fake-namespace.ts";
import { elapse, useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

function setUp(hasFewCalls = false) {
  const nodes = new FakeNamespace();
  const client = new ClusterClient();
  const ask = () =>
    client.leaderStatus({ ...nodes.target(10_000), hasFewCalls }).then(
      () => "served",
      (error: unknown) => (error as ApiError).code,
    );
  return { group: nodes.group(), ask };
}

test.each([false, true])("calls get the reason that the search of another has found; in a node: %s", async (isNode) => {
  const { group, ask } = setUp(isNode);
  group.leader = null;
  group.fail(async (_, proceed) => await pause(100).then(proceed));
  const { value } = await elapse(Promise.all(Array.from({ length: 200 }, ask)));
  expect([...new Set(value)]).toEqual(["no_leader"]);
});

test("calls go on if the platform has ended the request that searched", async () => {
  const { group, ask } = setUp();
  let lost = 3;
  group.fail(({ path }, proceed) => (path === internalPath.status && lost-- > 0 ? new Promise(() => {}) : proceed()));
  void ask();
  expect((await elapse(Promise.all([ask(), ask()]))).value).toEqual(["served", "served"]);
});
