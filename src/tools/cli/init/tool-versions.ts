/**
 * Checks that a project's tools and settings are recent enough for the store, and for replicated classes.
 *
 * "The pool" is `@cloudflare/vitest-pool-workers`, which runs a project's tests in a Workers runtime of its own. The
 * version that counts is the one that the project has after its next installation.
 */

import { existsSync, readFileSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { parseAllDocuments } from "yaml";
import { nodeCompatDates, nodeCompatSetting, oldestForClasses } from "../../../support/platform/class-requirements.ts";
import { CliError, exitCode } from "../exit.ts";
import { dependenciesOf, findPackage, foldersAround, packageManagerOf, readManifest } from "./origin.ts";
import { manual } from "./plan.ts";
import type { Scope } from "./store-settings.ts";

type Versions = Readonly<Record<string, { readonly version?: string }>>;

const pool = "@cloudflare/vitest-pool-workers";
/** The first version of the pool that has the runtime of the oldest supported Wrangler. */
const oldestPool = "0.12.10";
/**
 * The version of the pool to advise: the last one that works with vitest 2 and 3, and with their form of the
 * configuration.
 */
const poolUpgrade = `${pool}@0.12`;

/**
 * Throws if the project's Wrangler is older than this package's `peerDependencies` allow. The runtime of such a
 * Wrangler has no `Map.prototype.getOrInsert`.
 */
export function requireWrangler(project: string): void {
  const oldestWrangler = readManifest(findPackage()).peerDependencies?.["wrangler"]?.replace(">=", "") ?? "";
  const version = versionBelow(project, "wrangler", oldestWrangler);
  if (version === undefined) return;
  // These packages must be upgraded together with Wrangler. The Vite plugin has its own copy of the runtime. The types
  // are a peer dependency of Wrangler, and npm refuses to install Wrangler if they have another major version.
  const companions = { "@cloudflare/vite-plugin": "1", "@cloudflare/workers-types": "latest" };
  const present = Object.entries(companions).filter(([name]) => name in dependenciesOf(project));
  const ofTests = poolBelow(project, oldestPool) === undefined ? [] : [poolUpgrade];
  const packages = ["wrangler@4", ...present.map((companion) => companion.join("@")), ...ofTests].join(" ");
  const manager = packageManagerOf(project);
  const conflict = " If npm reports a peer conflict, as it does for Remix, put legacy-peer-deps=true into .npmrc.";
  throw new CliError(
    `The store needs Wrangler ${oldestWrangler} or later, and this project has ${version}. Nothing was changed.`,
    exitCode.usage,
    `Run \`${manager} add -D ${packages}\`, and then this command again.${manager === "npm" ? conflict : ""}`,
  );
}

/** Warns if the runtime of the project's tests can't load a Worker that contains the store. */
export function oldPoolNotes(project: string): string[] {
  const version = poolBelow(project, oldestPool);
  if (version === undefined) return [];
  return [
    `Warning: your tests will not start with ${pool} ${version}, whose runtime is too old for the store and its flags.
It needs ${oldestPool} or later: ${packageManagerOf(project)} add -D ${poolUpgrade}`,
  ];
}

/** Names what the project lacks to replicate its own Durable Objects. The store needs none of that. */
export function classNotes(project: string, scopes: readonly Scope[]): string[] {
  const withClasses = scopes.filter(({ own }) =>
    own.durable_objects?.bindings?.some(({ name }) => name !== "RAFT_NODE"),
  );
  const wrangler = versionBelow(project, "wrangler", oldestForClasses.wrangler);
  const ofTests = poolBelow(project, oldestForClasses.pool);
  const needs = [
    wrangler !== undefined && `Wrangler ${oldestForClasses.wrangler} or later (it has ${wrangler})`,
    ofTests !== undefined && `${pool} ${oldestForClasses.pool} or later (it has ${ofTests}), or the alias for tests`,
    !withClasses.every(hasNodeCompat) && nodeCompatSetting,
  ].filter((need) => need !== false);
  if (withClasses.length === 0 || needs.length === 0) return [];
  return [
    [`To replicate a class of yours, as ${manual}/replicate/wrap.md shows, the project needs:`, ...needs].join(
      "\n  - ",
    ),
  ];
}

function hasNodeCompat({ all: { compatibility_date: date = "", compatibility_flags: flags = [] } }: Scope): boolean {
  if (flags.includes("nodejs_compat_v2")) return true;
  if (flags.includes("no_nodejs_compat_v2")) return false;
  return date >= nodeCompatDates[flags.includes("nodejs_compat") ? "withFlag" : "byDefault"];
}

export function hasWrangler(project: string, oldest: string): boolean {
  return versionBelow(project, "wrangler", oldest) === undefined;
}

/**
 * Returns the version of the project's pool if it is older than `oldest`. The pool counts only if the project depends
 * on it, because in a workspace another project may have installed it in a parent folder.
 */
function poolBelow(project: string, oldest: string): string | undefined {
  return pool in dependenciesOf(project) ? versionBelow(project, pool, oldest) : undefined;
}

/** Returns the version of a package if it is too old. */
function versionBelow(project: string, name: string, oldest: string): string | undefined {
  const version = versionOf(project, name);
  return (version ?? oldest).localeCompare(oldest, "en", { numeric: true }) < 0 ? version : undefined;
}

/**
 * Returns the version of a package that the project will have after its next installation. Returns undefined if that
 * installation will fetch the latest release.
 */
function versionOf(project: string, name: string): string | undefined {
  const [, operator, lowest = "0"] = /^([~^]?)(\d+(?:\.\d+)*)/.exec(dependenciesOf(project)[name] ?? "") ?? [];
  if (operator === "" && lowest.split(".").length === 3) return lowest;
  for (const root of foldersAround(project)) {
    const found = lockedVersion(root, project, name) ?? readManifest(join(root, "node_modules", name)).version;
    // A version below the range is about to be replaced.
    if (found !== undefined && found.localeCompare(lowest, "en", { numeric: true }) >= 0) return found;
  }
  const isOpen =
    operator === undefined || (Number.parseInt(lowest) >= 4 && (operator === "^" || !lowest.includes(".")));
  return isOpen ? undefined : lowest;
}

/** @param root the project's folder, or that of a workspace around it */
function lockedVersion(root: string, project: string, name: string): string | undefined {
  const member = relative(root, project).replaceAll(sep, "/") || ".";
  const read = (file: string): string => (existsSync(join(root, file)) ? readFileSync(join(root, file), "utf8") : "{}");
  try {
    const { packages = {} } = JSON.parse(read("package-lock.json")) as { packages?: Versions };
    const lock = parseAllDocuments(read("pnpm-lock.yaml"), { uniqueKeys: false }).at(-1);
    const ofPnpm = (table: string): unknown => lock?.getIn(["importers", member, table, name, "version"]);
    const ofNpm = packages[`${member}/node_modules/${name}`] ?? packages[`node_modules/${name}`];
    return /^[\d.]+/.exec(String(ofNpm?.version ?? ofPnpm("devDependencies") ?? ofPnpm("dependencies")))?.[0];
  } catch {
    // The package manager repairs or reports a damaged lock file.
    return undefined;
  }
}
