/** Runs projects to which `raftctl add` has added the store, beside another Worker. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { add, writeFiles } from "../../../harness/added-project.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const settings = { main: "worker.js", compatibility_date: "2024-10-14" };
const files = {
  "wrangler.jsonc": JSON.stringify({
    ...settings,
    name: "app",
    // As in a Vite project, whose build adds the directory.
    assets: { not_found_handling: "single-page-application" },
    services: [{ binding: "GREETER", service: "greeter" }],
    triggers: { crons: ["*/5 * * * *"] },
  }),
  "worker.js": `import { connect } from "durable-raft/client";
    export default {
      async fetch(request, env) {
        const greeting = await (await env.GREETER.fetch(request)).text();
        return new Response(greeting + (await connect().increment("visits")).value);
      },
      scheduled: ({ cron }) => connect().put("cron", cron),
    };`,
  "greeter/wrangler.json": JSON.stringify({ ...settings, name: "greeter" }),
  "greeter/worker.js": 'export default { fetch: () => new Response("Visit ") };',
  "node_modules/durable-raft/index.js": `export * from "${join(projectPath, "src/index.ts")}";`,
  "node_modules/durable-raft/console.js":
    'export const consoleFiles = { "/console/index.html": { type: "text/html", text: "Console" } };',
  "node_modules/durable-raft/client.js": `export * from "${join(projectPath, "src/client/index.ts")}";`,
};

test.each([false, true])("an application survives the crash of the leader (separate: %s)", async (separate) => {
  const folder = writeFiles(mkdtempSync(join(tmpdir(), "durable-raft-added-")), files);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await add(folder, { separate, regions: "asia", backups: true, console: true });
  const workers = [join(folder, "greeter/wrangler.json")];
  await using cluster = await startCluster({ config: join(folder, "wrangler.jsonc"), workers, token: "secret" });
  expect(await (await cluster.fetch("/")).text()).toBe("Visit 1");
  const stopped = await cluster.stopLeader();
  expect(stopped.region).toMatch(/^apac|^oc/);
  expect(await (await cluster.fetch("/")).text()).toBe("Visit 2");
  expect((await cluster.leader()).id).not.toBe(stopped.id);
  await cluster.runCron("*/5 * * * *");
  // The store's trigger must not reach the application's handler.
  if (!separate) await cluster.runCron("0 * * * *");
  expect(await cluster.connect().getText("cron")).toBe("*/5 * * * *");
  await cluster.connect().delete("cron");
  expect((await cluster.fetch("/_durable-raft/cron", { method: "POST" })).status).toBe(200);
  expect(await cluster.connect().getText("cron")).toBe("*/5 * * * *");
  const page = await cluster.fetch("/store/", { headers: { accept: "text/html" } });
  expect(await page.text()).toBe(separate ? "Visit 3" : "Console");
  await cluster.reset();
  expect(await cluster.connect().increment("visits")).toMatchObject({ value: 1n });
});
