/**
 * Builds the files that test runners load, above all the main export as one file for the export condition `development`.
 *
 * Cloudflare's vitest plugin loads
 * each module by itself, during the first call of a test, and hundreds of modules take longer than a test may.
 */

import { appendFileSync, copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { projectPath } from "../src/tools/bundles/project-path.ts";
import { noticesOf } from "../src/tools/bundles/notices.ts";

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

// Only tests load this entry, so it always takes the joined file.
const withStore = join(projectPath, "dist/plain-with-store.js");
writeFileSync(withStore, readFileSync(withStore, "utf8").replace('"./index.js"', '"./development.js"'));

// Jest loads only CommonJS, unless it runs with an experimental flag.
buildSync({ absWorkingDir: projectPath, entryPoints: ["dist/plain.js"], outfile: "dist/plain.cjs", format: "cjs" });
copyFileSync(join(projectPath, "dist/plain.d.ts"), join(projectPath, "dist/plain.d.cts"));
