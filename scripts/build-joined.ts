/** Joins the modules that every local cluster has into one, for `src/tools/local/joined-library.ts`. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { joinedFiles, type JoinedModules, joinedName } from "../src/tools/local/joined-library.ts";
import { projectPath } from "../src/tools/bundles/project-path.ts";

const root = join(projectPath, "dist");
const common = { absWorkingDir: root, format: "esm", logLevel: "warning" } as const;
const bundled = { ...common, bundle: true, packages: "external" } as const;
const inspected = { write: false, metafile: true, outdir: "unwritten" } as const;

// All joined modules run, whichever a project imports. That changes nothing, because the wrappers of each cluster load those with effects anyway.
const entryPoints = ["tools/emulator/live/index.js", "index.js"];
const paths = Object.keys(buildSync({ ...bundled, ...inspected, entryPoints }).metafile.inputs);

const { outputs } = buildSync({ ...common, ...inspected, entryPoints: paths }).metafile;
const modules: JoinedModules = Object.values(outputs).map(({ entryPoint = "", exports }) => [entryPoint, exports]);
const lines = modules.map(([path, names], position) => {
  const list = names.map((name) => `${name} as ${joinedName(position, name)}`);
  return `export { ${list.join()} } from "./${path}";`;
});
buildSync({ ...bundled, stdin: { contents: lines.join("\n"), resolveDir: root }, outfile: joinedFiles.script });
writeFileSync(join(root, joinedFiles.modules), JSON.stringify(modules));
