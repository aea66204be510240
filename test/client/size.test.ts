/** Tests what the client costs a page: its size, and that it brings nothing along. */

import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { expect, test } from "vitest";
import * as client from "../../src/client/index.ts";
import { projectPath } from "../support/source-tree.ts";

const maxBytes = 30_000;

test("the client has less than 30 kB, compressed, and no dependency", async () => {
  // Bundlers drop what a page does not use: the administration, and the wrapper of a Worker's binding.
  const names = Object.keys(client).filter((name) => name !== "RaftAdmin" && name !== "kvNamespace");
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
  console.log(`the client has ${bytes} bytes, compressed`);
  expect(bytes).toBeLessThan(maxBytes);
  expect(Object.keys(metafile.inputs).filter((path) => !path.startsWith("src/client/"))).toEqual(["<stdin>"]);
});
