/** Tests how long the attempts of a request may take, and how many calls its search keeps open. */

import { expect, test } from "vitest";
import { ClusterClient } from "../../../src/cluster/cluster-client.ts";
import { firstDiscoveryMs } from "../../../src/cluster/routing/group-view.ts";
import { LeaderSearch } from "../../../src/cluster/routing/leader-search.ts";
import { NodeClient } from "../../../src/cluster/routing/node-client.ts";
import { internalHeader, internalPath, largeAnswerBytes } from "../../../src/protocol/calls.ts";
import { pause } from "../../../src/support/time.ts";
import { FakeNamespace } from "../fake-namespace.ts";
import { faults } from "../faults.ts";
import { elapse, useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

test.each([
  [4421, 2211],
  [10_000, 2500],
  [1500, 1000],
  [7, 7],
])("of %i ms, the first attempt takes up to %i whole ones", (timeoutMs, attemptMs) => {
  const call = { path: internalPath.propose, body: null, repeatable: true };
  expect(new LeaderSearch(new NodeClient(), new FakeNamespace().target(timeoutMs), call).attemptMs).toBe(attemptMs);
});

test("nodes that hang take one of the six calls each, however often a request looks for the leader", async () => {
  const nodes = new FakeNamespace(["n1", "n2", "n3", "n4", "n5", "n6", "n7"]);
  const hanging = ["n1", "n2", "n3"];
  nodes.group().elect(null);
  for (const id of hanging) nodes.group().faults.set(id, faults.hanging);
  const call = { path: internalPath.propose, body: null, repeatable: true };
  const search = new LeaderSearch(new NodeClient(), nodes.target(), call);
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
