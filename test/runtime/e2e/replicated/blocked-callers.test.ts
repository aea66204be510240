/** Tests calls that several objects bundle, which need promises across requests that the workerd of vitest turns off. */

import { expect, onTestFinished, test } from "vitest";
import { startTestCluster } from "../../../harness/test-cluster.ts";

test("objects that call together in blockConcurrencyWhile all get their results", async () => {
  const objects = { ECHO: "Echo", CALLER: "Caller" };
  const cluster = await startTestCluster({ entry: "test/runtime/e2e/replicated/blocked-callers.ts", objects });
  onTestFinished(async () => {
    await cluster.stop();
  });
  expect(await (await fetch(cluster.url)).text()).toBe("[1,2,3,4,5,6]");
});
