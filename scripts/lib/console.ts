/** Bundles the console's page into the files that a browser loads. */

import { readFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { build } from "esbuild";
import { consolePolicy } from "../../src/api/routes/console.ts";
import { projectPath } from "./deployment.ts";
import { noticesOf } from "./notices.ts";
import type { LocalWorker } from "../../src/local/local-worker.ts";

/** The name of the console's Worker. */
export const consoleName = "console";

export { consolePolicy };

export interface ConsoleFile {
  readonly type: string;
  readonly text: string;
}

const source = resolve(projectPath, "src/console");

/** The files by their paths below the server's address. */
export async function bundleConsole(): Promise<ReadonlyMap<string, ConsoleFile>> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: projectPath,
    entryPoints: { app: "src/console/main.tsx" },
    outdir: "/console",
    bundle: true,
    splitting: true,
    minify: true,
    write: false,
    metafile: true,
    format: "esm",
    target: "es2023",
    jsx: "automatic",
    jsxImportSource: "preact",
    legalComments: "none",
    logLevel: "silent",
  });
  const file = (name: string): string => readFileSync(resolve(source, name), "utf8");
  const built = outputFiles.map(({ path, text }): [string, ConsoleFile] => [
    `/console/${basename(path)}`,
    {
      type: `text/${path.endsWith(".css") ? "css" : "javascript"}; charset=utf-8`,
      text: `${text}/*! Bundled packages: see licenses.txt */\n`,
    },
  ]);
  return new Map([
    ["/console/index.html", { type: "text/html; charset=utf-8", text: file("index.html") }],
    ...built,
    ["/console/icon.svg", { type: "image/svg+xml", text: file("icon.svg") }],
    ["/console/licenses.txt", { type: "text/plain; charset=utf-8", text: noticesOf(metafile) }],
  ]);
}

/** The source of `durable-raft/console`. */
export function consoleModule(files: ReadonlyMap<string, ConsoleFile>): string {
  return `export const consoleFiles = ${JSON.stringify(Object.fromEntries(files))};\n`;
}

/** The console as a Worker of its own, for a local cluster. */
export async function consoleWorker(compatibilityDate: string): Promise<LocalWorker> {
  const files = JSON.stringify(Object.fromEntries(await bundleConsole()));
  const script = `const files = ${files};
export default {
  fetch(request) {
    const { pathname } = new URL(request.url);
    const file = files[pathname.endsWith("/") ? pathname + "index.html" : pathname];
    if (file === undefined) return new Response(null, { status: 404 });
    return new Response(file.text, { headers: { "content-type": file.type } });
  },
};`;
  return { name: consoleName, entry: "", script, compatibilityDate };
}
