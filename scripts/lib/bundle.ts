/** Bundles a Worker's modules into the single script that workerd loads. */

import { build, stop } from "esbuild";
import { projectPath } from "./deployment.ts";

/** Bundles the module at `entry`, a path in the project or an absolute one. Throws if it does not compile. */
export async function bundleWorker(entry: string): Promise<string> {
  const result = await build({
    absWorkingDir: projectPath,
    entryPoints: [entry],
    bundle: true,
    write: false,
    format: "esm",
    target: "es2024",
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*", "node:async_hooks"],
    logLevel: "silent",
  });
  const output = result.outputFiles[0];
  if (output === undefined) throw new Error(`bundling ${entry} produced nothing`);
  return output.text;
}

/** Ends the bundler's process. The next call starts another one. */
export async function stopBundler(): Promise<void> {
  await stop();
}
