/** Bundles a released Worker for a process of a cluster of processes. */

import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { bundleWorker, stopBundler } from "../../src/local/bundle.ts";

/**
 * @param commit one that `make.sh` has stored here
 * @param folder takes the files that are made on the way
 */
export async function bundleReleased(commit: string, folder: string): Promise<string> {
  const releasePath = join(folder, `${commit}.js`);
  writeFileSync(releasePath, brotliDecompressSync(readFileSync(resolve(import.meta.dirname, `${commit}.js.br`))));
  const entryPath = join(folder, `${commit}-process.js`);
  const processPath = resolve(import.meta.dirname, "../chaos/process-worker.ts");
  writeFileSync(
    entryPath,
    `import app, { KeyValueNode as ReleasedNode } from ${JSON.stringify(releasePath)};
    import { routed, serveProcess } from ${JSON.stringify(processPath)};
    export class KeyValueNode extends ReleasedNode {
      constructor(ctx, env) {
        super(ctx, routed(env));
      }
    }
    export default serveProcess(app);`,
  );
  const script = await bundleWorker(entryPath);
  await stopBundler();
  return script;
}
