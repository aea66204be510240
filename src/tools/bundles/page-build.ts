/** The options with which esbuild bundles a page for browsers, in memory. */

import type { BuildOptions } from "esbuild";
import { projectPath } from "./project-path.ts";

export const pageBuild = {
  absWorkingDir: projectPath,
  bundle: true,
  minify: true,
  write: false,
  metafile: true,
  format: "esm",
  target: "es2023",
  jsx: "automatic",
  jsxImportSource: "preact",
  legalComments: "none",
  logLevel: "silent",
} as const satisfies BuildOptions;
