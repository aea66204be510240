/** Bundles the console's page into the files that a browser loads. */

import { readFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { build, type Plugin } from "esbuild";
import { consolePolicy, labPath, labPolicy } from "../../deployment/admin-routes/console.ts";
import { projectPath } from "./project-path.ts";
import { bundleLab } from "./lab.ts";
import { noticesOf } from "./notices.ts";
import { pageBuild } from "./page-build.ts";
import type { LocalWorker } from "../local/local-worker.ts";

/** The name of the console's Worker. */
export const consoleName = "console";

export const labFile = `${labPath}index.html`;

/** The file `_headers` of the static site. A browser enforces all policies that it gets, so the second rule removes the first one. */
export const siteHeaders = `/console/*
  Content-Security-Policy: ${consolePolicy}
  X-Content-Type-Options: nosniff
${labPath}*
  ! Content-Security-Policy
  Content-Security-Policy: ${labPolicy}
`;

export interface ConsoleFile {
  readonly type: string;
  readonly text: string;
}

const pageFile = "/console/index.html";
const html = "text/html; charset=utf-8";
const source = resolve(projectPath, "src/tools/console");

/**
 * What the console does not call, by the client's modules. They would be a fifth of its script, and a bundler can't drop
 * them, because methods of the client use them.
 */
const unused: Readonly<Record<string, readonly string[]>> = {
  "collection.ts": ["Collection"],
  "optimistic.ts": ["transaction"],
  "update.ts": ["update", "updateEntry"],
  "once.ts": ["once"],
  "place.ts": ["whileHeld", "withPermit"],
  "kept-lease.ts": ["withLease"],
  "observer.ts": ["RaftObserver"],
  "rate-limit.ts": ["limit", "refundLimit", "resetLimit"],
  "ttl.ts": ["getTtl", "setTtl"],
  "txn-builder.ts": ["TxnBuilder"],
};

const withoutUnused: Plugin = {
  name: "without-unused",
  setup: (bundler) =>
    bundler.onLoad({ filter: /src[\\/]client[\\/]/ }, ({ path }) => {
      const names = unused[basename(path)];
      return names && { contents: names.map((name) => `export const ${name} = null;`).join("") };
    }),
};

/** The files by their paths below the server's address. */
export async function bundleConsole(): Promise<ReadonlyMap<string, ConsoleFile>> {
  const { outputFiles, metafile } = await build({
    ...pageBuild,
    entryPoints: { app: "src/tools/console/main.tsx" },
    outdir: "/console",
    splitting: true,
    plugins: [withoutUnused],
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
    [pageFile, { type: html, text: file("index.html") }],
    ...built,
    ["/console/icon.svg", { type: "image/svg+xml", text: file("icon.svg") }],
    ["/console/licenses.txt", { type: "text/plain; charset=utf-8", text: noticesOf(metafile) }],
  ]);
}

/** Returns the files of the static site: those of the console, and the laboratory. The console's page then names its address. */
export async function withLab(files: ReadonlyMap<string, ConsoleFile>): Promise<ReadonlyMap<string, ConsoleFile>> {
  const link = `<link id="lab" rel="help" href="${labPath}" />`;
  const page = files.get(pageFile)?.text.replace("</head>", `  ${link}\n  </head>`) ?? "";
  return new Map([
    ...files,
    [pageFile, { type: html, text: page }],
    [labFile, { type: html, text: await bundleLab() }],
  ]);
}

/** The source of `durable-raft/console`. */
export function consoleModule(files: ReadonlyMap<string, ConsoleFile>): string {
  return `export const consoleFiles = ${JSON.stringify(Object.fromEntries(files))};\n`;
}

/** The static site as a Worker of its own, for a local cluster. */
export async function consoleWorker(compatibilityDate: string): Promise<LocalWorker> {
  const files = JSON.stringify(Object.fromEntries(await withLab(await bundleConsole())));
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
