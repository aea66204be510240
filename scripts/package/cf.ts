/** Does what docs/start/existing-project.md shows for a project like that of `cf init`, without Wrangler or esbuild. */

import { readBlocks } from "../../test/harness/examples.ts";
import { addStore, checkVisit, manifestWith } from "./added.ts";
import type { Project } from "../../test/harness/npm-project.ts";
import type { Check } from "./templates.ts";

const tools = { "@cloudflare/vite-plugin": "2.0.0-beta.v.12", cf: "1.0.0-beta.28", typescript: "7.0.2", vite: "8.4.6" };
const config = readBlocks("docs/start/existing-project.md").find(({ text }) => text.includes("withStore("))?.text ?? "";
const entry = `import { env } from "cloudflare:workers";
import { connect } from "durable-raft/client";

export { KeyValueNode, Raft } from "durable-raft";

const raft = connect();

export default {
  async fetch() {
    await raft.increment("visits");
    return new Response(\`\${env.LABEL} \${await raft.getText("visits")}\`);
  },
};
`;
const compilerOptions = {
  lib: ["es2024"],
  module: "preserve",
  allowImportingTsExtensions: true,
  strict: true,
  noEmit: true,
  skipLibCheck: true,
};

const files = {
  "package.json": manifestWith(tools),
  "tsconfig.json": JSON.stringify({ compilerOptions, include: ["src", "*.ts", ".cloudflare/types"] }),
  "cloudflare.config.ts": config,
  "src/index.ts": entry,
  "wrangler.jsonc": '{ "name": "left-over" }',
  "vite.config.js": `import { cloudflare } from "@cloudflare/vite-plugin";
    export default {
      plugins: [cloudflare({ inspectorPort: false, persistState: false })],
      server: { host: "127.0.0.1", port: 0 },
    };`,
  "modes.config.ts": `import { bindings, defineConfig, triggers } from "cf/config";
    import { withStore } from "durable-raft/config";
    export default defineConfig({
      worker: withStore(({ mode }) => ({
        name: "shop-" + mode,
        compatibilityDate: "2025-04-01",
        compatibilityFlags: ["nodejs_compat"],
        entrypoint: "src/index.ts",
        assets: { notFoundHandling: "single-page-application", runWorkerFirst: ["/api"] },
        observability: { enabled: true, logs: { invocationLogs: false } },
        triggers: [triggers.scheduled({ schedule: "0 * * * *" })],
        env: { LABEL: bindings.secret(), ASSETS: bindings.assets(), RAFT_BACKUPS: bindings.r2() },
      }), { jurisdiction: "eu" }),
    });`,
  ".dev.vars.staging": "LABEL=Secret\n",
  "failover.js": `import assert from "node:assert/strict";
    import { startCluster } from "durable-raft/testing";
    await using cluster = await startCluster({ config: "modes.config.ts", env: "staging" });
    await cluster.connect().put("visits", "6");
    await cluster.stopLeader();
    assert.equal(await (await cluster.fetch("/api")).text(), "Secret 7");`,
};

export async function tryCf(source: string, project: Project, check: Check): Promise<void> {
  if (!(await check("the store is added with cf", () => addStore(project, files, source)))) return;
  await check("has types", () => project.run("npx cf workers types && npx tsc"));
  await checkVisit(project, check, "runs in cf", () => project.listen("NO_COLOR=1 npx cf dev", /Local: +(http:\S+)/));
  await checkVisit(project, check, "runs in a local cluster", () => project.start());
  await check("survives its leader in a test, with a mode and a secret", () => project.run("node failover.js"));
  await check("is built", () => project.run("npx cf build"));
}
