/** Bundles `raftctl` with its packages into one file for Node. */

import { buildSync, type Metafile } from "esbuild";
import { noticesOf } from "./notices.ts";
import { projectPath } from "./project-path.ts";

export function bundleRaftctl(): { readonly text: string; readonly metafile: Metafile } {
  const { outputFiles, metafile } = buildSync({
    absWorkingDir: projectPath,
    entryPoints: ["src/tools/cli/main.ts"],
    bundle: true,
    platform: "node",
    target: "node26",
    format: "cjs",
    // Its default build loads modules in a way that a bundler cannot follow.
    alias: { "jsonc-parser": "jsonc-parser/lib/esm/main.js" },
    external: ["@grpc/proto-loader"],
    metafile: true,
    write: false,
    logLevel: "warning",
  });
  return { text: (outputFiles[0]?.text ?? "") + noticesOf(metafile), metafile };
}
