/** Bundles the laboratory into one HTML file. */

import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { projectPath } from "./project-path.ts";
import { noticesOf } from "./notices.ts";
import { pageBuild } from "./page-build.ts";

export const storiesPath = join(projectPath, "src/tools/lab/stories");

/** Returns the scenario files by their names, in order. */
export function readStoryFiles(): Record<string, string> {
  const names = readdirSync(storiesPath).filter((name) => name.endsWith(".txt"));
  names.sort((one, other) => one.localeCompare(other, "en", { numeric: true }));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(storiesPath, name), "utf8")]));
}

/** Returns the page. Its policy allows its own script and style, and no request. */
export async function bundleLab(): Promise<string> {
  // The page runs the commands, so it needs no recorded trace.
  const files = Object.entries(readStoryFiles()).map(([name, text]) => [
    name,
    text.replaceAll(/^----(?:\r?\n.+)*/gm, ""),
  ]);
  const { outputFiles, metafile } = await build({
    ...pageBuild,
    entryPoints: { lab: "src/tools/lab/page/main.tsx" },
    outdir: "/lab",
    define: { storyFiles: JSON.stringify(Object.fromEntries(files)) },
  });
  const output = (ending: string): string => outputFiles.find(({ path }) => path.endsWith(ending))?.text ?? "";
  // A browser changes line ends before it compares the hash.
  const script = `${output(".js")}${noticesOf(metafile)}`.replaceAll("\r\n", "\n");
  const style = output(".css");
  const hash = (text: string): string => `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
  const icon = encodeURIComponent(readFileSync(join(projectPath, "src/tools/console/icon.svg"), "utf8"));
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; img-src data:; script-src ${hash(script)}; style-src ${hash(style)}">
<title>Raft laboratory · durable-raft</title>
<link rel="icon" href="data:image/svg+xml,${icon}">
<style>${style}</style>
</head>
<body>
<noscript>The laboratory runs Raft in your browser, so it needs JavaScript.</noscript>
<script type="module">${script}</script>
</body>
</html>
`;
}
