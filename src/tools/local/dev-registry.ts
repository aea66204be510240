/** Locates the folder in which Wrangler's dev servers list their Workers. */

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { loadTool } from "./tools.ts";

/** Wrangler does not export this (2026-12). */
export function devRegistryPath(): string {
  const { WRANGLER_REGISTRY_PATH: chosen, XDG_CONFIG_HOME: settings = defaultSettingsPath() } = process.env;
  const parent = existsSync(join(homedir(), ".wrangler")) ? homedir() : settings;
  return chosen ?? join(parent, ".wrangler/registry");
}

/**
 * Gives this process and its children one folder for the registry. Wrangler 4.173 and the Vite plugin 1.72 have
 * different default folders, and so don't find each other's Workers. The default of the application's dev server is
 * chosen, so that it still finds the other Workers that it binds.
 */
export function shareDevRegistry(projectPath: string, isVite: boolean): void {
  const names = ["CLOUDFLARE_DEV_REGISTRY_PATH", "WRANGLER_REGISTRY_PATH", "MINIFLARE_REGISTRY_PATH"];
  const chosen = names.map((name) => process.env[name]).find(Boolean);
  const path = chosen ?? (isVite ? loadTool("miniflare", projectPath).getDefaultDevRegistryPath() : devRegistryPath());
  for (const name of names) process.env[name] = path;
}

function defaultSettingsPath(): string {
  if (process.platform === "win32") return join(process.env["APPDATA"] ?? homedir(), "xdg.config");
  return join(homedir(), process.platform === "darwin" ? "Library/Preferences" : ".config");
}
