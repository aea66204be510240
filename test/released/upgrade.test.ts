/** Deploys in which nodes of a release and of today form one group, node by node and back, in virtual time. */

import { expect, test } from "vitest";
import { lastOfPreviousFormat, loadRelease, releases } from "./nodes.ts";
import { upgrade } from "./upgrade-run.ts";

test.each(releases)(
  "from %s on, clients are told the committed, and all nodes end with the same state",
  async (commit) => {
    const { KeyValueNode: released } = await loadRelease(commit);
    let snapshots = 0;
    for (let seed = 1; seed <= 2; seed += 1) {
      const result = await upgrade(seed, released, { manyKeys: 40, raisesFormat: commit === lastOfPreviousFormat });
      expect([seed, result.failure]).toEqual([seed, null]);
      snapshots += result.snapshots;
    }
    // Nodes have taken them from nodes of the other release.
    expect(snapshots).toBeGreaterThan(0);
  },
);
