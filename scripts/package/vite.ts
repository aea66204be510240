/** Does what docs/start/existing-project.md shows, in a project with Vite and pnpm. */

import manifest from "../../package.json" with { type: "json" };
import { addStore, checkVisit, manifestWith, visitsWorker } from "./added.ts";
import { compileManual } from "./manual-types.ts";
import type { Project } from "../../test/harness/npm-project.ts";
import type { Check } from "./templates.ts";

const { "@cloudflare/vitest-plugin": vitestPlugin, typescript, vitest, wrangler, zod } = manifest.devDependencies;
const plugins = { "@cloudflare/vite-plugin": "1.72.0", "@cloudflare/vitest-plugin": vitestPlugin };
const tools = { ...plugins, hono: "4.13.28", typescript, vite: "8.4.6", vitest, wrangler, zod };
const settings = { main: "worker.ts", compatibility_date: "2025-04-01" };
const assets = { not_found_handling: "single-page-application", run_worker_first: ["/api"] };

const files = {
  "package.json": manifestWith(tools),
  "pnpm-workspace.yaml": "allowBuilds: { esbuild: true, workerd: true }\n",
  "wrangler.jsonc": JSON.stringify({ name: "added", ...settings, assets }, null, "\t"),
  "caller.jsonc": JSON.stringify({
    name: "caller",
    ...settings,
    services: [{ binding: "RAFT", service: "added", entrypoint: "Raft" }],
  }),
  "worker.ts": visitsWorker,
  "index.html": "<h1>Page</h1>",
  "vite.config.js": `import { cloudflare } from "@cloudflare/vite-plugin";
    export default { plugins: [cloudflare({ inspectorPort: false, persistState: false })] };`,
  "vitest.config.js": `import { cloudflareTest } from "@cloudflare/vitest-plugin";
    export default { plugins: [cloudflareTest({ wrangler: { configPath: "wrangler.jsonc" } })] };`,
  // As docs/start/testing.md says. Otherwise the Worker would load within the ten seconds of the client's first call.
  "worker.test.js": `import { connect } from "durable-raft/client";
    import { advance, reset } from "durable-raft/testing";
    import { evictAllDurableObjects } from "cloudflare:test";
    import { afterEach, expect, test } from "vitest";
    import "./worker.ts";
    afterEach(() => reset(), 60_000);
    test.each([1, 2])("counts from nothing in test %i, although the nodes have left memory", async () => {
      expect((await connect().increment("n")).value).toBe(1n);
      await evictAllDurableObjects();
    }, 60_000);
    test("lets a key expire", async () => {
      await connect().put("trial", "active", { ttlMs: 3_600_000 });
      await advance(3_600_000);
      expect(await connect().get("trial")).toBeNull();
    }, 60_000);`,
};

export async function tryVite(source: string, project: Project, check: Check): Promise<void> {
  const options = { byNpx: true, flags: "--jurisdiction eu", install: "npx --yes pnpm@12.31.0 install" };
  if (!(await check("the store is added with Vite and pnpm", () => addStore(project, files, source, options)))) return;
  const serves = (name: string, start: () => Promise<URL>): Promise<void> => checkVisit(project, check, name, start);
  await check("compiles the manual", () => compileManual(project, ["bundler"]));
  await check("passes a test in the vitest plugin", () => project.run("npx vitest run"));
  await serves("runs in Vite", () =>
    project.listen("NO_COLOR=1 npx vite --host 127.0.0.1 --port 0", /Local: +(http:\S+)/),
  );
  await serves("serves a Worker in another process", async () => {
    await project.start();
    return await project.serve("-c caller.jsonc");
  });
  await check("is built and bundled", () => project.run("npx vite build && npx wrangler deploy --dry-run"));
  await serves("runs in Wrangler", () => project.serve(""));
  await serves("runs its build in a local cluster", () =>
    project.start("--fresh --network --config dist/added/wrangler.json"),
  );
}
