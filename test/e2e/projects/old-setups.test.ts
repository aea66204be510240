/** Tests that a runtime or a setting that is too old for a replicated class is named with its remedy. */

import { expect, onTestFinished, test } from "vitest";
import { startWorkers } from "../../../src/local/local-worker.ts";
import { steady } from "../../support/steady-timing.ts";
import { patience } from "../patience.ts";

const objects = { WAITER: "Waiter", WRAPPED: "NamelessWrapped", EXTENDING: "NamelessExtending" };

async function start(compatibilityDate: string, variables: object) {
  const worker = { name: "app", entry: "test/support/old-setups.ts", objects, compatibilityFlags: ["nodejs_compat"] };
  const lines: string[] = [];
  const miniflare = await startWorkers([{ ...worker, compatibilityDate, variables: { ...steady, ...variables } }], {
    onLog: (line) => lines.push(line),
  });
  onTestFinished(() => miniflare.dispose());
  const url = await miniflare.unsafeGetDirectURL("app");
  const call = async (path: string): Promise<string> => await (await fetch(new URL(path, url))).text();
  return { call, warnings: () => lines.filter((line) => line.includes('"earlier_mode"')) };
}

test("with a date that is too old, a class serves, and its error and one warning name the date", async () => {
  const { call, warnings } = await start("2024-09-22", { RAFT_FORMAT: "0.5" });
  expect(await call("WAITER/count")).toBe("1");
  expect(await call("WAITER/wait")).toContain("nodejs_compat, with a compatibility_date of 2024-09-23");
  await expect.poll(warnings, patience).toEqual([expect.stringContaining("2024-09-23")]);
});

test("without RAFT_FORMAT, one warning names the variable", async () => {
  const { call, warnings } = await start("2024-09-23", {});
  expect(await call("WAITER/count")).toBe("1");
  await expect.poll(warnings, patience).toEqual([expect.stringMatching(/RAFT_FORMAT(?!.*nodejs_compat)/)]);
});

test("with both settings a class waits, and a runtime that loses names is reported with the versions to install", async () => {
  const { call, warnings } = await start("2024-09-23", { RAFT_FORMAT: "0.5" });
  expect(await call("WAITER/wait")).toBe("waited");
  for (const text of await Promise.all([call("WRAPPED/count"), call("EXTENDING/count")])) {
    expect(text).toMatch(/starts\. The runtime is too old.*Wrangler 4\.79.*vitest-pool-workers 0\.14/);
  }
  expect(warnings()).toEqual([]);
});
