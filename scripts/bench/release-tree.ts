/** Writes a folder with the source of an earlier commit, and with today's scenes and meter. */

import { execFileSync } from "node:child_process";
import { cpSync, globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { projectPath } from "../../test/harness/source-tree.ts";
import { followMoves, readSource, type Source } from "./moved-imports.ts";

/** The meter includes three modules of the product: the platform's prices, its distances and the rules of its network. */
const harness = [
  "package.json",
  "scripts/bench",
  "test",
  "docs/examples",
  "src/support/platform/prices.ts",
  "src/support/platform/distances.ts",
  "src/tools/emulator/network/rules.ts",
];

export function writeReleaseTree(commit: string, folder: string): void {
  const input = execFileSync("git", ["archive", commit, "--", "src"], { cwd: projectPath, maxBuffer: Infinity });
  execFileSync("tar", ["-x", "-C", folder], { input });
  for (const path of harness) cpSync(join(projectPath, path), join(folder, path), { recursive: true });
  symlinkSync(join(projectPath, "node_modules"), join(folder, "node_modules"));

  const source = withNewNames(readSource(folder));
  for (const file of globSync("test/**/*.ts", { cwd: folder })) {
    const path = join(folder, file);
    writeFileSync(path, followMoves(file, readFileSync(path, "utf8"), source));
  }
  symlinkSync(join(projectPath, "src"), join(folder, "today"));
}

/** The simulated platform also serves features that the commit lacks. It takes only their names from today's source. */
function withNewNames(source: Source): Source {
  const known = new Set([...source.exports.values()].flatMap((names) => [...names]));
  const added = [...readSource(projectPath).exports].map(
    ([path, names]) => [path.replace("src", "today"), new Set([...names].filter((name) => !known.has(name)))] as const,
  );
  return { ...source, exports: new Map([...source.exports, ...added]) };
}
