/**
 * Gives a project this package in a form that installs on any machine, without a build.
 *
 * If this program came from a registry, the project gets the same version range. Otherwise a path would work only on
 * this machine, so the package is packed into a tarball in the project's folder `vendor`. `--from` names another
 * source.
 */

import { cpSync, existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { spawnSync } from "cross-spawn";
import { CliError, exitCode } from "../exit.ts";

export interface Source {
  /** The entry for `dependencies`. */
  readonly specifier: string;
  /** Returns the files that the project needs for that specifier. */
  filesFor(project: string): { readonly file: string; readonly text: string | Uint8Array }[];
}

export interface Manifest {
  readonly name?: string;
  readonly version?: string;
  readonly files?: readonly string[];
  readonly scripts?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly packageManager?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/** The folder of the package that contains the running program. */
export function findPackage(): string {
  for (const folder of foldersAround(dirname(realpathSync(process.argv[1] ?? ".")))) {
    if (readManifest(folder).name === "durable-raft") return folder;
  }
  throw new Error("This command needs the files of the package durable-raft, but this program is outside of it.");
}

export function chooseSource(from: string | undefined, packagePath = findPackage()): Source {
  const named = from ?? registryRangeOf(packagePath);
  if (named === undefined) {
    return vendored(`durable-raft-${readManifest(packagePath).version}.tgz`, (name) => pack(packagePath, name));
  }
  const isPath = /^(?:file:(?!\/\/)|\.|\/)/.test(named) || /^[^:]+\.tgz$/.test(named);
  const path = resolve(named.replace(/^file:/, ""));
  if (isPath && path.endsWith(".tgz") && existsSync(path)) {
    return vendored(basename(path), () => readFileSync(path));
  }
  return { specifier: isPath ? `file:${path}` : named, filesFor: () => [] };
}

/** Whether a dependency names a place on this machine outside of the project. */
export function isOutside(specifier: string): boolean {
  return /^(?:git\+file:|(?:file:)?(?:\.\.|\/|~\/|[A-Z]:))/.test(specifier);
}

/** The range by which a project, or the cache of npx, got the package from a registry. */
function registryRangeOf(packagePath: string): string | undefined {
  if (basename(dirname(packagePath)) !== "node_modules") return undefined;
  const source = dependenciesOf(resolve(packagePath, "../.."))["durable-raft"];
  return /^[~^]?\d[^/]*$/.test(source ?? "") ? source : undefined;
}

function vendored(name: string, read: (name: string) => Uint8Array): Source {
  return {
    specifier: `file:vendor/${name}`,
    filesFor(project) {
      const packed = { file: resolve(project, "vendor", name), text: read(name) };
      // The usual .gitignore of a Node project has `*.tgz`.
      const exception = { file: resolve(project, "vendor/.gitignore"), text: "!*.tgz\n" };
      return existsSync(exception.file) ? [packed] : [packed, exception];
    },
  };
}

/**
 * Packs this package into a tarball. It packs a copy without the scripts of `package.json`, because `prepare` would
 * build the package again, or need the user's approval.
 */
function pack(packagePath: string, fileName: string): Uint8Array {
  const copy = mkdtempSync(join(tmpdir(), "durable-raft-pack-"));
  try {
    const manifest = readManifest(packagePath);
    for (const name of ["README.md", "LICENSE", ...(manifest.files ?? [])]) {
      if (existsSync(join(packagePath, name))) cpSync(join(packagePath, name), join(copy, name), { recursive: true });
    }
    writeFileSync(join(copy, "package.json"), JSON.stringify({ ...manifest, scripts: undefined }, null, 2));
    const tool = packageManagerOf(copy) === "pnpm" ? "pnpm" : "npm";
    const { status, stderr, error } = spawnSync(tool, ["pack", "--loglevel=error"], { cwd: copy, encoding: "utf8" });
    if (status !== 0) {
      throw new CliError(
        `${tool} pack failed: ${error?.message ?? stderr}`,
        exitCode.refused,
        "Name the package with --from.",
      );
    }
    return readFileSync(join(copy, fileName));
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

const lockFiles = { npm: "package-lock.json", pnpm: "pnpm-lock.yaml", yarn: "yarn.lock", bun: "bun.lock" };

/**
 * Returns the project's package manager, as the nearest lock file or `packageManager` field names it. Without either,
 * it returns the package manager that has started this program.
 */
export function packageManagerOf(project: string): string {
  for (const folder of foldersAround(project)) {
    for (const [name, file] of Object.entries(lockFiles)) if (existsSync(join(folder, file))) return name;
    const [named = ""] = readManifest(folder).packageManager?.split("@") ?? [];
    if (named in lockFiles) return named;
  }
  return /^(?:pnpm|yarn|bun)/.exec(process.env["npm_config_user_agent"] ?? "")?.[0] ?? "npm";
}

/** The folder and its ancestors, the nearest first. */
export function foldersAround(path: string): string[] {
  const folder = resolve(path);
  return folder === dirname(folder) ? [] : [folder, ...foldersAround(dirname(folder))];
}

export function dependenciesOf(folder: string): Readonly<Record<string, string>> {
  const { dependencies, devDependencies } = readManifest(folder);
  return { ...devDependencies, ...dependencies };
}

export function readManifest(folder: string): Manifest {
  const path = join(folder, "package.json");
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8").trim()) as Manifest) : {};
}
