/** Writes the pages for browsers: the static site `dist/site`, the module `durable-raft/console`, and `dist/lab.html`. */

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { stopBundler } from "../src/tools/local/bundle.ts";
import { bundleConsole, consoleModule, labFile, siteHeaders, withLab } from "../src/tools/bundles/console.ts";
import { projectPath } from "../src/tools/bundles/project-path.ts";

const files = await bundleConsole();
const site = await withLab(files);
const types = 'export declare const consoleFiles: import("durable-raft").ConsoleFiles;\n';

for (const [path, { text }] of site) write(`site${path}`, text);
write("lab.html", site.get(labFile)?.text ?? "");
write("console.js", consoleModule(files));
write("console.d.ts", types);
write("site/_headers", siteHeaders);
await stopBundler();

function write(path: string, text: string): void {
  const file = join(projectPath, "dist", path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
