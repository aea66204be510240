/** Tests calls that several objects bundle, which need promises across requests that the workerd of vitest turns off. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startCalmCluster } from "../support/calm-cluster.ts";

test("objects that call together in blockConcurrencyWhile all get their results", async () => {
  const statePath = mkdtempSync(join(tmpdir(), "durable-raft-blocked-"));
  const objects = { ECHO: "Echo", CALLER: "Caller" };
  const cluster = await startCalmCluster({ entry: "test/e2e/blocked-callers.ts", objects, statePath });
  onTestFinished(async () => {
    await cluster.stop();
    rmSync(statePath, { recursive: true });
  });
  expect(await (await fetch(cluster.url)).text()).toBe("[1,2,3,4,5,6]");
});
