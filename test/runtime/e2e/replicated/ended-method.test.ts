/** Tests that a method which the runtime ends, as at its CPU limit, leaves its isolate working. */

import { expect, onTestFinished, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { withCalmTiming } from "../../../../src/tools/local/calm-timing.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";

test.each([
  ["with", []],
  ["without", ["no_nodejs_compat", "no_nodejs_compat_v2"]],
])("the Worker and all objects go on, %s Node.js compatibility", async (_, compatibilityFlags) => {
  const { compatibilityDate } = readDeployment();
  const worker = {
    name: "app",
    entry: "test/runtime/workers/ended-method.ts",
    objects: { TALLY: "Tally", PLAIN: "Plain" },
  };
  const variables = withCalmTiming({ ...readDeployment().variables, RAFT_PROFILE: "laptop" });
  const miniflare = await startWorkers([{ ...worker, variables, compatibilityDate, compatibilityFlags }]);
  onTestFinished(() => miniflare.dispose());
  for (const method of ["add", "addLater"]) {
    const response = await fetch(new URL(method, await miniflare.unsafeGetDirectURL("app")));
    const expected = { ended: 2, isArmed: false, worker: true, plain: true, other: 2, fresh: 1 };
    expect(await response.text()).toBe(JSON.stringify(expected));
  }
});
