/** Tests how long the attempts of a request may take, and how many calls its search keeps open. */

import { expect, test } from "vitest";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import type { ApiError } from "../../../src/group/base/errors.ts";
import { LeaderSearch } from "../../../src/group/routing/leader-search.ts";
import { NodeClient } from "../../../src/group/routing/node-client.ts";
import { RetryLoop } from "../../../src/group/routing/retry-loop.ts";
import { firstDiscoveryMs } from "../../../src/group/routing/retry-policy.ts";
import { internalHeader, internalPath, largeAnswerBytes } from "../../../src/node/protocol/calls.ts";
import { pause } from "../../../src/support/time/time.ts";
import { FakeNamespace } from "../fake-namespace.ts";
import { faults } from "../faults.ts";
import { elapse, useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

test("nodes that hang take one of the six calls each, however often a request looks for the leader", async () => {
  const nodes = new FakeNamespace(["n1", "n2", "n3", "n4", "n5", "n6", "n7"]);
  const hanging = ["n1", "n2", "n3"];
  nodes.group().elect(null);
  for (const id of hanging) nodes.group().faults.set(id, faults.hanging);
  const call = { path: internalPath.propose, body: null, repeatable: true };
  const loop = new RetryLoop(new NodeClient(), nodes.target(), call);
  const search = new LeaderSearch(loop, () => expect.unreachable());
  const asked = (): string[] => nodes.calls.map(({ node }) => node).filter((id) => hanging.includes(id));
  for (let round = 0; round < 3; round += 1) await elapse(search.discover());
  expect(asked()).toEqual(hanging);
  await elapse(pause(2 * firstDiscoveryMs));
  await elapse(search.discover());
  expect(asked()).toEqual([...hanging, ...hanging]);
});

test("a stale read gets more time after a large answer has arrived too slowly", async () => {
  const nodes = new FakeNamespace();
  const timeoutsMs: number[] = [];
  const fetch = (_: unknown, { headers }: { headers: Record<string, string> }) => {
    timeoutsMs.push(Number(headers[internalHeader.timeoutMs]));
    if (timeoutsMs.length > 1) return Promise.resolve(nodes.group().respond("n2", "value"));
    const body = new ReadableStream({ pull: (stream) => stream.error(new DOMException("late", "TimeoutError")) });
    return Promise.resolve(new Response(body, { headers: { [internalHeader.answerBytes]: String(largeAnswerBytes) } }));
  };
  nodes.getByName = () => ({ fetch }) as never;
  await elapse(new ClusterClient().queryNodes(nodes.target(10_000), { query: Uint8Array.of(1), consistency: "stale" }));
  expect(timeoutsMs[0]).toBeLessThanOrEqual(2500);
  expect(timeoutsMs.at(-1)).toBeGreaterThan(7000);
});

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
