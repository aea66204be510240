/** Takes the store's entrypoint out of Workers Cache. */

import { dirname } from "node:path";
import { uncachedEntrypoint } from "../../config/defaults.ts";
import type { Document } from "./document.ts";
import { scopesOf, type WranglerConfig } from "./store-settings.ts";
import { hasWrangler } from "./tool-versions.ts";

/** The first Wrangler that can exempt one entrypoint. Earlier versions can enable the cache only for a whole Worker. */
const oldestWrangler = "4.107.0";

/** Changes only environments that have the cache, and keeps their own setting for `Raft`. Returns the notes for the user. */
export function bypassCache(config: Document<WranglerConfig>): string[] {
  const cached = scopesOf(config.current).filter(({ all, own, isPreview }) => {
    const cache = isPreview ? (own.cache ?? all.cache) : all.cache;
    return cache?.enabled === true && all.exports?.["Raft"]?.cache === undefined;
  });
  if (cached.length > 0 && !hasWrangler(dirname(config.file), oldestWrangler)) {
    return [
      `Warning: each read of the store passes Workers Cache, and is billed as a request.
To exempt the store, install Wrangler ${oldestWrangler} or later, and run this command again.`,
    ];
  }
  for (const scope of cached) {
    // An environment's `exports` replaces that of the top level, and a preview has that of its environment.
    const [, name = ""] = scope.path;
    const path = config.current.env?.[name]?.exports === undefined ? [] : ["env", name];
    config.setDefault([...path, "exports", "Raft"], uncachedEntrypoint);
    config.setDefault([...path, "exports", "Raft", "cache"], uncachedEntrypoint.cache);
  }
  return [];
}
