/** The files of the recipes, which a reader copies into a project. */

import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { projectPath } from "./source-tree.ts";

const read = (path: string): string => readFileSync(join(projectPath, "docs/examples", path), "utf8");

/** The modules that the page of recipes imports. They need no types of Workers. */
export const recipeModules = ["accounts/accounts.ts", "jobs/queue.ts"].map((path) => ({
  name: basename(path),
  text: read(path),
}));

/** All files, each with its path below `docs/examples`. */
export const recipeFiles = [
  "accounts/accounts.ts",
  "jobs/queue.ts",
  "jobs/worker.ts",
  "files/files.ts",
  "files/worker.ts",
].map((path) => ({ path, text: read(path) }));
