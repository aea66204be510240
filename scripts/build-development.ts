/**
 * Joins the modules of the main export into one file, for the export condition `development`.
 *
 * Cloudflare's vitest plugin loads
 * each module by itself, during the first call of a test, and hundreds of modules take longer than a test may.
 */

import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { projectPath } from "./lib/deployment.ts";
import { noticesOf } from "./lib/notices.ts";

const outfile = join(projectPath, "dist/development.js");
const { metafile } = buildSync({
  absWorkingDir: projectPath,
  entryPoints: ["dist/index.js"],
  outfile,
  metafile: true,
  bundle: true,
  format: "esm",
  packages: "external",
  // The application imports the same `RaftError`.
  external: ["./dist/client/*"],
  minifyWhitespace: true,
  lineLimit: 120,
  logLevel: "warning",
});
appendFileSync(outfile, noticesOf(metafile));
