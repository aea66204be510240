/** Checks that a project's Wrangler can run the store. */

import { existsSync, readFileSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { parseAllDocuments } from "yaml";
import { CliError, exitCode } from "../exit.ts";
import { dependenciesOf, findPackage, foldersAround, packageManagerOf, readManifest } from "./origin.ts";

type Versions = Readonly<Record<string, { readonly version?: string }>>;

/** Below this package's peer range, the runtime does not let a module import its Worker's `exports`, which `connect()` needs. */
export function requireWrangler(project: string): void {
  const oldestWrangler = readManifest(findPackage()).peerDependencies?.["wrangler"]?.replace(">=", "") ?? "";
  const version = wranglerVersionOf(project);
  if (version === undefined || version.localeCompare(oldestWrangler, "en", { numeric: true }) >= 0) return;
  // The plugin has a runtime of its own, and npm refuses a Wrangler whose peer has another major version.
  const companions = { "@cloudflare/vite-plugin": "1", "@cloudflare/workers-types": "latest" };
  const present = Object.entries(companions).filter(([name]) => name in dependenciesOf(project));
  const packages = ["wrangler@4", ...present.map((companion) => companion.join("@"))].join(" ");
  const manager = packageManagerOf(project);
  const conflict = " If npm reports a peer conflict, as it does for Remix, put legacy-peer-deps=true into .npmrc.";
  throw new CliError(
    `The store needs Wrangler ${oldestWrangler} or later, and this project has ${version}. Nothing was changed.`,
    exitCode.usage,
    `Run \`${manager} add -D ${packages}\`, and then this command again.${manager === "npm" ? conflict : ""}`,
  );
}

/** Whether the project's Wrangler has this version or a later one. */
export function hasWrangler(project: string, oldest: string): boolean {
  return (wranglerVersionOf(project) ?? oldest).localeCompare(oldest, "en", { numeric: true }) >= 0;
}

/** Returns the version that the project has after its next installation, or undefined if that is the newest. */
function wranglerVersionOf(project: string): string | undefined {
  const [, operator, lowest = "0"] = /^([~^]?)(\d+(?:\.\d+)*)/.exec(dependenciesOf(project)["wrangler"] ?? "") ?? [];
  if (operator === "" && lowest.split(".").length === 3) return lowest;
  for (const root of foldersAround(project)) {
    const found = lockedVersion(root, project) ?? readManifest(join(root, "node_modules/wrangler")).version;
    // A version below the range is about to be replaced.
    if (found !== undefined && found.localeCompare(lowest, "en", { numeric: true }) >= 0) return found;
  }
  const isOpen =
    operator === undefined || (Number.parseInt(lowest) >= 4 && (operator === "^" || !lowest.includes(".")));
  return isOpen ? undefined : lowest;
}

/** @param root the project's folder, or that of a workspace around it */
function lockedVersion(root: string, project: string): string | undefined {
  const member = relative(root, project).replaceAll(sep, "/") || ".";
  const read = (name: string): string => (existsSync(join(root, name)) ? readFileSync(join(root, name), "utf8") : "{}");
  try {
    const { packages = {} } = JSON.parse(read("package-lock.json")) as { packages?: Versions };
    const lock = parseAllDocuments(read("pnpm-lock.yaml"), { uniqueKeys: false }).at(-1);
    const ofPnpm = (table: string): unknown => lock?.getIn(["importers", member, table, "wrangler", "version"]);
    const ofNpm = packages[`${member}/node_modules/wrangler`] ?? packages["node_modules/wrangler"];
    return /^[\d.]+/.exec(String(ofNpm?.version ?? ofPnpm("devDependencies") ?? ofPnpm("dependencies")))?.[0];
  } catch {
    // The package manager repairs or reports a damaged lock file.
    return undefined;
  }
}
