/** Provides the files of an earlier commit, to measure it beside the working tree. */

import { execFileSync } from "node:child_process";
import { existsSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { projectPath } from "../../test/harness/deployment.ts";
import { newFolder } from "../../test/harness/scratch.ts";

/** Returns a folder with the commit's files and today's packages. The path of another clone stands for itself. */
export function checkOut(commitOrClone: string): string {
  if (existsSync(join(commitOrClone, "package.json"))) return resolve(commitOrClone);
  const folder = newFolder();
  const input = execFileSync("git", ["archive", commitOrClone], { cwd: projectPath, maxBuffer: Infinity });
  execFileSync("tar", ["-x", "-C", folder], { input });
  symlinkSync(join(projectPath, "node_modules"), join(folder, "node_modules"));
  return folder;
}
