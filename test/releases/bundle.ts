/** Makes Workers from the stored scripts of releases. */

import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { bundleWorker, stopBundler } from "../../src/tools/local/bundle.ts";

/**
 * @param commit one that `make.sh` has stored here
 * @param folder takes the files that are made on the way
 */
export async function bundleReleased(commit: string, folder: string): Promise<string> {
  const releasePath = unpack(commit, folder);
  const entryPath = join(folder, `${commit}-process.js`);
  const processPath = resolve(import.meta.dirname, "../runtime/chaos/process-worker.ts");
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

/** Returns the path of a module with the Worker of `test/releases/application.ts`. Without a commit it has today's code. */
export function writeApplication(commit: string | undefined, folder: string): string {
  const paths =
    commit === undefined
      ? ["../../src/worker.ts", "../../src/index.ts"]
      : [unpack(commit, folder), unpack(`${commit}-replicated`, folder)];
  const [store, library, application] = [...paths, "application.ts"].map((path) =>
    JSON.stringify(resolve(import.meta.dirname, path)),
  );
  const entryPath = join(folder, `${commit ?? "present"}-application.js`);
  writeFileSync(
    entryPath,
    `import app from ${store};
    import * as library from ${library};
    import { applicationOn } from ${application};
    export * from ${store};
    const { Ledger, worker } = applicationOn(library, app);
    export { Ledger, worker as default };`,
  );
  return entryPath;
}

/** Returns the path of a module with the stored script of this name. */
export function unpack(name: string, folder: string): string {
  const path = join(folder, `${name}.js`);
  writeFileSync(path, brotliDecompressSync(readFileSync(resolve(import.meta.dirname, `${name}.js.br`))));
  return path;
}
