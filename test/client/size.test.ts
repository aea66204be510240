/** Tests what the client costs a page: its size, and that it brings nothing along. */

import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { expect, test } from "vitest";
import * as client from "../../src/client/index.ts";
import { projectPath } from "../harness/source-tree.ts";

/** Bundlers drop what a page does not use: the administration, and the functions for a Worker. */
const names = Object.keys(client).filter((name) => !["RaftAdmin", "kvNamespace", "watchResponse"].includes(name));

test("the client of a page has less than 52 kB, compressed, and no dependency", async () => {
  const { outputFiles, metafile } = await build({
    absWorkingDir: projectPath,
    stdin: { contents: `export { ${names.join()} } from "./src/client/index.ts";`, resolveDir: projectPath },
    bundle: true,
    minify: true,
    format: "esm",
    platform: "browser",
    target: "es2022",
    write: false,
    metafile: true,
  });
  const bytes = gzipSync(outputFiles[0]?.contents ?? "").length;
  console.log(`The client has ${bytes} bytes, compressed`);
  expect(bytes).toBeLessThan(52_000);
  expect(Object.keys(metafile.inputs).filter((path) => !path.startsWith("src/"))).toEqual(["<stdin>"]);
});
