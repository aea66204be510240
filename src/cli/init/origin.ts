/** Finds where this package came from, so that a new project gets it from there, too. */

import { existsSync, readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";

interface Manifest {
  readonly name?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/** The folder of the package that contains the running program. */
export function findPackage(): string {
  for (
    let folder = dirname(realpathSync(process.argv[1] ?? "."));
    folder !== dirname(folder);
    folder = dirname(folder)
  ) {
    if (readManifest(folder).name === "durable-raft") return folder;
  }
  throw new Error("init needs the templates of the package durable-raft, but this program is outside of it.");
}

/** Returns the entry for `dependencies`. It names no commit unless the user has, so that `npm update` upgrades. */
export function originOf(packagePath: string): string {
  // The cache of npx is such a project, too.
  if (basename(dirname(packagePath)) === "node_modules") {
    const host = resolve(packagePath, "../..");
    const { dependencies, devDependencies } = readManifest(host);
    const source = dependencies?.["durable-raft"] ?? devDependencies?.["durable-raft"];
    if (source !== undefined) return withAbsolutePath(source, host);
  }
  // npm keeps no record of a global installation, so the project links to it.
  return existsSync(join(packagePath, ".git")) ? `git+${pathToFileURL(packagePath).href}` : `file:${packagePath}`;
}

/** A path would otherwise count from the new project. */
export function withAbsolutePath(source: string, base: string): string {
  const isPath = /^(?:file:(?!\/\/)|\.|\/)/.test(source) || /^[^:]+\.tgz$/.test(source);
  return isPath ? `file:${resolve(base, source.replace(/^file:/, ""))}` : source;
}

export function readManifest(folder: string): Manifest {
  const path = join(folder, "package.json");
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Manifest) : {};
}
