/** Surveys a group during a deploy from the last release. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../src/kv-node.ts";
import { startDeploy } from "./deploy.ts";
import { loadRelease } from "./nodes.ts";

test("nodes that count no usage are reported without a cost, which begins with the deploy", async () => {
  const { KeyValueNode: released } = await loadRelease("75fb1e0");
  const { deploy, ask } = startDeploy("default");
  for (const release of [released, KeyValueNode]) {
    deploy(release);
    expect((await ask("PUT", "kv/k", "v"))?.status).toBeLessThan(300);
    const cost = release === released ? null : { nodes: 3 };
    const groups = [{ group: "_system" }, { group: "default", available: true, cost }];
    expect(await ask("GET", "deployment/health")).toMatchObject({ status: 200, body: { groups } });
  }
});
