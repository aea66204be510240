/** Tests how long the attempts of a request may take. */

import { expect, test } from "vitest";
import { LeaderSearch } from "../../../src/cluster/routing/leader-search.ts";
import { NodeClient } from "../../../src/cluster/routing/node-client.ts";
import { internalPath } from "../../../src/protocol/calls.ts";
import { FakeNamespace } from "../fake-namespace.ts";
import { useVirtualTime } from "../virtual-time.ts";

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
