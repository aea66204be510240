/** Tests what the client costs a page: its size, and that it brings nothing along. */

import { basename } from "node:path";
import { gzipSync } from "node:zlib";
import { build, type Plugin } from "esbuild";
import { expect, test } from "vitest";
import * as client from "../../src/client/index.ts";
import { projectPath } from "../support/source-tree.ts";

/** Bundlers drop what a page does not use: the administration, and the functions for a Worker. */
const names = Object.keys(client).filter((name) => !["RaftAdmin", "kvNamespace", "watchResponse"].includes(name));

/** The import of such a module stays in the bundle. Its folder is left out, because no page would load that text. */
function leavingOut(files: readonly string[]): Plugin {
  return {
    name: "leaving out",
    setup: (builder) =>
      builder.onResolve({ filter: /\.ts$/ }, ({ path }) =>
        files.includes(basename(path)) ? { path: `./${basename(path)}`, external: true } : undefined,
      ),
  };
}

test.each([
  ["the whole client", 35, []],
  ["the client without collections and initial watches", 30, ["collection.ts", "initial-watch.ts"]],
])("%s has less than %d kB, compressed, and no dependency", async (part, maxKilobytes, external) => {
  const { outputFiles, metafile } = await build({
    absWorkingDir: projectPath,
    stdin: { contents: `export { ${names.join()} } from "./src/client/index.ts";`, resolveDir: projectPath },
    plugins: [leavingOut(external)],
    bundle: true,
    minify: true,
    format: "esm",
    platform: "browser",
    target: "es2022",
    write: false,
    metafile: true,
  });
  const bytes = gzipSync(outputFiles[0]?.contents ?? "").length;
  console.log(`${part} has ${bytes} bytes, compressed`);
  expect(bytes).toBeLessThan(maxKilobytes * 1000);
  expect(Object.keys(metafile.inputs).filter((path) => !path.startsWith("src/client/"))).toEqual(["<stdin>"]);
});
