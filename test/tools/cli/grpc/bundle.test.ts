/** Tests what the gRPC library adds to the bundle of `raftctl`. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { bundleRaftctl } from "../../../../src/tools/bundles/raftctl.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const { metafile, text } = bundleRaftctl();

test.each(["@grpc/grpc-js", "@js-sdsl/ordered-map", "commander", "undici"])(
  "the bundle has the whole licence of %s",
  (name) => {
    const licence = readFileSync(join(projectPath, "node_modules", name, "LICENSE"), "utf8").trim();
    expect(text.slice(text.indexOf("/*! This program contains"))).toContain(licence);
  },
);

test("other commands do not load the gRPC library", () => {
  const loaded = new Set(["src/tools/cli/main.ts"]);
  for (const path of loaded) {
    for (const found of metafile.inputs[path]?.imports ?? []) {
      if (found.kind !== "dynamic-import") loaded.add(found.path);
    }
  }
  expect(loaded).toContain("src/tools/cli/commands/grpc-proxy.ts");
  expect([...loaded].filter((path) => path.includes("@grpc"))).toEqual([]);
});
