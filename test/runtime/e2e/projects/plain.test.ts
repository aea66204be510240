/** Tests that the alias for tests can't leave a deployed class unreplicated. */

import { join } from "node:path";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const contents = `import { replicate } from "durable-raft";
  export class Room extends replicate(class {}) {}
  export default { fetch: () => new Response("serves") };`;

test.each([
  ["plain", "2021-11-02"],
  ["plain-with-store", "2026-10-01"],
])(
  "a Worker that is built with durable-raft/%s does not start, whatever its variables",
  async (entry, compatibilityDate) => {
    const { outputFiles } = await build({
      stdin: { contents, resolveDir: projectPath },
      alias: { "durable-raft": join(projectPath, `src/${entry}.ts`) },
      external: ["cloudflare:*"],
      format: "esm",
      bundle: true,
      minify: true,
      write: false,
    });
    const variables = { VITEST: "true", VITEST_POOL_ID: "1", NODE_ENV: "test" };
    const worker = { name: "app", entry: "", script: outputFiles[0]!.text, objects: { ROOM: "Room" }, variables };
    const logged: string[] = [];
    const started = startWorkers([{ ...worker, compatibilityDate }], { onLog: (line) => logged.push(line) });
    const outcome = await started.then((miniflare) => miniflare.dispose().then(() => "started"), String);
    expect(outcome).toContain("failed to start");
    expect([outcome, ...logged].join("\n")).toContain("runs only in tests");
  },
);
