/** Tests what a browser has to load for the console. */

import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { bundleConsole, consoleModule, labFile, withLab } from "../../../src/tools/bundles/console.ts";
import { projectPath } from "../../harness/source-tree.ts";

test("the console loads less than 100 kB, compressed, for any one view, until it draws a chart", async () => {
  const files = await bundleConsole();
  const importsOf = (path: string, form: RegExp): string[] =>
    Array.from(files.get(path)?.text.matchAll(form) ?? [], ([, name]) => `/console/${name}`);
  const withImports = (path: string): string[] => [
    path,
    ...importsOf(path, /(?:from|import)"\.\/([^"]+)"/g).flatMap(withImports),
  ];
  const views = importsOf("/console/app.js", /import\("\.\/(?!uPlot)([^"]+)"\)/g);
  const first = ["index.html", "app.js", "app.css", "icon.svg"].map((name) => `/console/${name}`);
  const loads = views.map((view) => new Set([...first, view].flatMap(withImports)));
  expect(
    [...files.keys()].filter((path) => !/licenses|uPlot/.test(path) && !loads.some((load) => load.has(path))),
  ).toEqual([]);
  const sizes = loads.map((load) => [...load].reduce((sum, path) => sum + gzipSync(files.get(path)!.text).length, 0));
  expect(Math.max(...sizes)).toBeLessThan(100_000);
});

test("the console's script points to a file with the licences of its libraries", async () => {
  const files = await bundleConsole();
  expect(files.get("/console/app.js")?.text).toContain("licenses.txt");
  const notices = files.get("/console/licenses.txt")?.text;
  expect(notices?.match(/(?<=^=== )\S+(?= .* ===\s+The MIT License)/gm)).toEqual(["preact", "uplot"]);
});

test("the console's module has neither the laboratory nor its address, which the static site has", async () => {
  const files = await bundleConsole();
  const traces = ["/console/lab", "appendEntries"];
  const found = (text: string): string[] => traces.filter((trace) => text.includes(trace));
  const site = await withLab(files);
  expect(site.has(labFile)).toBe(true);
  expect(found(consoleModule(site))).toEqual(traces);
  expect(found(consoleModule(files))).toEqual([]);
});

test("no module of the laboratory is part of a Worker's script or of the console", async () => {
  const { metafile } = await build({
    absWorkingDir: projectPath,
    entryPoints: ["worker.ts", "index.ts", "plain.ts", "plain-with-store.ts", "tools/console/main.tsx"].map(
      (path) => `src/${path}`,
    ),
    outdir: "unwritten",
    packages: "external",
    bundle: true,
    format: "esm",
    write: false,
    metafile: true,
  });
  const inputs = Object.keys(metafile.inputs);
  expect(inputs).toContain("src/raft/raft.ts");
  expect(inputs.filter((path) => path.startsWith("src/tools/lab/"))).toEqual([]);
});
