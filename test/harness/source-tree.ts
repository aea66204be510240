/** Reads the source files of this project and their imports. */

import { globSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";

export const projectPath = resolve(import.meta.dirname, "../..");

export interface SourceFile {
  /** Relative to the project, with slashes. */
  readonly path: string;
  readonly text: string;
}

export interface Import {
  /** A path as in `SourceFile`, or the name of a package. */
  readonly target: string;
  readonly specifier: string;
  /** Whether the statement begins with `import type` or `export type`, and so loads no code. */
  readonly isTypeOnly: boolean;
}

const skippedFolders = new Set([".git", ".wrangler", "dist", "node_modules"]);
const binaryFile = /\.(?:br|gif|ico|jpe?g|png|sqlite|wasm|woff2?)$/;

/** All text files except generated ones. */
export function readTree(folder = projectPath): SourceFile[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry): SourceFile[] => {
    const path = join(folder, entry.name);
    // In a linked worktree, `.git` is a file.
    if (skippedFolders.has(entry.name)) return [];
    if (entry.isDirectory()) return readTree(path);
    if (!entry.isFile() || binaryFile.test(entry.name) || statSync(path).size > 4_000_000) return [];
    return [{ path: relative(projectPath, path).replaceAll("\\", "/"), text: readFileSync(path, "utf8") }];
  });
}

/**
 * Returns the path of the module in `src` that ends like this, such as `./src/client/index.ts`. The benchmarks also
 * run on the source of an earlier commit, whose folders may differ.
 */
export function findModule(ending: string, root = projectPath): string {
  const [path, ...others] = globSync(`src/**/${ending}`, { cwd: root });
  if (path === undefined || others.length > 0) throw new Error(`src must have exactly one ${ending}`);
  return `./${path.replaceAll("\\", "/")}`;
}

const importStatement =
  /^[ \t]*(?:import|export)\b[^"';]*?\bfrom\s*["']([^"']+)["']|^[ \t]*import\s*["']([^"']+)["']|\bimport\(\s*["']([^"']+)["']/gm;

export function readImports({ path, text }: SourceFile): Import[] {
  return [...text.matchAll(importStatement)].map((match): Import => {
    const specifier = match[1] ?? match[2] ?? match[3] ?? "";
    const isTypeOnly = /^\s*(?:import|export) type\b/.test(match[0]);
    if (!specifier.startsWith(".")) return { specifier, isTypeOnly, target: specifier };
    return { specifier, isTypeOnly, target: join(dirname(path), specifier).replaceAll("\\", "/") };
  });
}
