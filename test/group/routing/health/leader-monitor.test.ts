/** Tests when a call gives up a leader that does not respond. */

import { expect, onTestFinished, test, vi } from "vitest";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { NodeClient } from "../../../../src/group/routing/node-client.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { FakeNamespace } from "../../fake-namespace.ts";
import { faults } from "../../faults.ts";
import { elapse, useVirtualTime } from "../../virtual-time.ts";

useVirtualTime();

test("a read whose second attempt is lost too follows the next leader", async () => {
  const nodes = new FakeNamespace();
  const group = nodes.group();
  group.leader = "n1";
  group.fail((call, proceed) => {
    if (call.path !== internalPath.query) return proceed();
    return call.node === "n1" ? faults.hanging(call) : group.respond(call.node, "value");
  });
  setTimeout(() => Object.assign(group, { leader: "n2", term: group.term + 1 }), 4000);
  const { value } = await elapse(new ClusterClient().query(nodes.target(10_000), Uint8Array.of(1)));
  expect(value.position.node).toBe("n2");
});

test.each([
  [2, 0],
  [3, 1],
])("%i failed calls to an active leader cause %i requests for an election", async (failures, requests) => {
  const nodes = new FakeNamespace();
  const group = nodes.group();
  let left = failures;
  group.fail((call, proceed) => {
    if (call.path !== internalPath.query) return proceed();
    return left-- > 0 ? Promise.reject(new Error("Network connection lost.")) : group.respond(call.node, "value");
  });
  const called = vi.spyOn(NodeClient.prototype, "call");
  onTestFinished(() => called.mockRestore());
  await elapse(new ClusterClient().query(nodes.target(10_000), Uint8Array.of(1)));
  expect(called.mock.calls.filter(([, { suspect }]) => suspect !== undefined)).toHaveLength(requests);
});

test("a leader that is elected again after a failed call gets the next call after one discovery", async () => {
  const nodes = new FakeNamespace();
  const group = nodes.group();
  group.leader = "n1";
  const paths: string[] = [];
  group.fail((call, proceed) => {
    // Its late response would name the leader once more.
    if (call.node === "n3") return faults.hanging(call);
    if (call.node === "n1") paths.push(call.path);
    if (call.path !== internalPath.query) return proceed();
    if (paths.length > 2) return group.respond(call.node, "value");
    group.term += 1;
    return Promise.reject(new Error("Network connection lost."));
  });
  await elapse(new ClusterClient().query(nodes.target(10_000), Uint8Array.of(1)));
  expect(paths).toEqual([internalPath.status, internalPath.query, internalPath.status, internalPath.query]);
});
