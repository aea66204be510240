/** Tests that a runtime or a setting that is too old for a replicated class is named with its remedy. */

import { expect, onTestFinished, test } from "vitest";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { steady } from "../../../harness/steady-timing.ts";

const objects = { WAITER: "Waiter", WRAPPED: "NamelessWrapped", EXTENDING: "NamelessExtending" };

async function start(compatibilityDate: string) {
  const worker = {
    name: "app",
    entry: "test/runtime/workers/old-setups.ts",
    objects,
    compatibilityFlags: ["nodejs_compat"],
  };
  const miniflare = await startWorkers([{ ...worker, compatibilityDate, variables: steady }]);
  onTestFinished(() => miniflare.dispose());
  const url = await miniflare.unsafeGetDirectURL("app");
  return async (path: string): Promise<string> => await (await fetch(new URL(path, url))).text();
}

test("with a date that is too old, each call of a wrapped class fails with the settings that it needs", async () => {
  const call = await start("2024-09-22");
  for (const path of ["WAITER/count", "WAITER/wait"]) {
    expect(await call(path)).toContain("nodejs_compat, with a compatibility_date of 2024-09-23");
  }
});

test("at the oldest date a class waits, and a runtime that loses names is reported with the versions to install", async () => {
  const call = await start("2024-09-23");
  expect(await call("WAITER/wait")).toBe("waited");
  for (const text of await Promise.all([call("WRAPPED/count"), call("EXTENDING/count")])) {
    expect(text).toMatch(/starts\. The runtime is too old.*Wrangler 4\.79.*vitest-pool-workers 0\.14/);
  }
});
