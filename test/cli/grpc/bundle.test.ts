/** Tests what the gRPC library adds to the bundle of `raftctl`. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { expect, test } from "vitest";
import { projectPath } from "../../support/source-tree.ts";

const manifest = readFileSync(join(projectPath, "package.json"), "utf8");
const { metafile, outputFiles } = buildSync({
  absWorkingDir: projectPath,
  entryPoints: ["src/cli/main.ts"],
  external: manifest.match(/(?<=--external:)\S+/g) ?? [],
  bundle: true,
  platform: "node",
  metafile: true,
  write: false,
  logLevel: "error",
});

test("the notice of licences names each package in the bundle", () => {
  const packages = Object.keys(metafile.inputs).flatMap(
    (path) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? [],
  );
  const notice = /\/\*!\s+\* This program contains[^]*?\*\//.exec(outputFiles[0]!.text)?.[0] ?? "";
  expect(notice.match(/\S+(?=: Copyright)/g)?.sort()).toEqual([...new Set(packages)].sort());
});

test("other commands do not load the gRPC library", () => {
  const loaded = new Set(["src/cli/main.ts"]);
  for (const path of loaded) {
    for (const found of metafile.inputs[path]?.imports ?? []) {
      if (found.kind !== "dynamic-import") loaded.add(found.path);
    }
  }
  expect(loaded).toContain("src/cli/commands/grpc-proxy.ts");
  expect([...loaded].filter((path) => path.includes("@grpc"))).toEqual([]);
});
