/** Builds `durable-raft/live` as one module of plain JavaScript, for pages without a bundler. */

import { build } from "esbuild";
import { projectPath } from "./project-path.ts";

export async function buildLiveModule(): Promise<string> {
  const result = await build({
    absWorkingDir: projectPath,
    entryPoints: ["src/classes/live/index.ts"],
    bundle: true,
    write: false,
    minify: true,
    format: "esm",
    target: "es2022",
    // The result is kept in a string, where the linter takes a placeholder for a mistake.
    supported: { "template-literal": false },
    logLevel: "silent",
  });
  return result.outputFiles[0]?.text.trim() ?? "";
}
