/** Tests `advance` in its own run of Cloudflare's Vitest plugin, because the other tests in workerd share the clocks of one isolate. */

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { projectPath } from "../../../harness/source-tree.ts";
import { steady } from "../../../harness/steady-timing.ts";

test("a test in the plugin makes schedules, alarms and effects due without waiting", async () => {
  mkdirSync(join(projectPath, ".wrangler"), { recursive: true });
  const folder = mkdtempSync(join(projectPath, ".wrangler", "plugin-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const classes = {
    RAFT_NODE: "KeyValueNode",
    Scheduled: "Scheduled",
    Waiting: "Waiting",
    Plain: "Plain",
    Paying: "Paying",
  };
  const files = {
    "wrangler.json": JSON.stringify({
      name: "timed",
      main: "worker.js",
      compatibility_date: "2026-12-22",
      durable_objects: { bindings: Object.entries(classes).map(([name, own]) => ({ name, class_name: own })) },
      migrations: [{ tag: "v1", new_sqlite_classes: Object.values(classes) }],
      vars: { ...steady, RAFT_EFFECT_HOSTS: ["pay.example.com"] },
    }),
    "vitest.config.js": `import { cloudflareTest } from "@cloudflare/vitest-plugin";
      const plugins = [cloudflareTest({ wrangler: { configPath: "wrangler.json" } })];
      export default { plugins, test: { testTimeout: 120_000, hookTimeout: 120_000 } };`,
    "clock.test.js": 'import { defineTests } from "./worker.js"; defineTests();',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  await build({
    entryPoints: [join(projectPath, "test/runtime/workers/in-plugin.ts")],
    outfile: join(folder, "worker.js"),
    bundle: true,
    format: "esm",
    external: ["cloudflare:*", "node:*", "vitest"],
  });
  const output = await new Promise<string>((resolve) => {
    const args = [join(projectPath, "node_modules/vitest/vitest.mjs"), "run"];
    const env = { ...process.env, NO_COLOR: "1" };
    execFile(process.execPath, args, { cwd: folder, env }, (error, out, errors) =>
      resolve(`${out}${errors}exit ${error?.code ?? 0}`),
    );
  });
  expect(output).toMatch(/Tests +5 passed[^]*exit 0$/);
});
