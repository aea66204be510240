/** Writes the console's files to `dist/site`, which wrangler.toml names as the static assets of the Worker. */

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { stopBundler } from "../src/local/bundle.ts";
import { bundleConsole, consolePolicy } from "./lib/console.ts";
import { projectPath } from "./lib/deployment.ts";

const site = resolve(projectPath, "dist/site");

for (const [path, { text }] of await bundleConsole()) write(path, text);
write("/_headers", `/console/*\n  Content-Security-Policy: ${consolePolicy}\n  X-Content-Type-Options: nosniff\n`);
await stopBundler();

function write(path: string, text: string): void {
  const file = join(site, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
