/** Probes a deployment during a deploy from the first release, which has no system group. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../src/kv-node.ts";
import { startDeploy } from "./deploy.ts";
import { loadRelease } from "./nodes.ts";

test("it is ready while its nodes refuse the system group, and after they are replaced", async () => {
  const { KeyValueNode: released } = await loadRelease("1d6e049");
  const { deploy, ask } = startDeploy("_system");
  for (const release of [released, KeyValueNode]) {
    deploy(release);
    expect(await ask("GET", "readyz")).toMatchObject({ status: 200, body: { status: "ready" } });
  }
});
