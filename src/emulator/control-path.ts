/**
 * Names the path below which a local cluster has its own routes.
 *
 * A local cluster adds routes to the user's Worker, by which the console and tests watch nodes and cause faults. The
 * wrapped Worker and the tools that call it share these names.
 */

/** The tools and the console call the routes here, where no application has any. */
export const controlPath = "/_durable-raft/";

/** The path of the routes up to 0.5.0, which still works. An application can have routes of its own below it. */
export const earlierPath = "/live/";

/**
 * A project with static assets may serve `/live/` from those. The cluster has to send such paths to the Worker first,
 * in order to see its own routes. The Worker then passes the other requests to the assets through this binding.
 */
export const assetsBinding = "DURABLE_RAFT_ASSETS";

/** The variable that lists those paths, as rules of `assets.run_worker_first`. */
export const assetRulesVariable = "DURABLE_RAFT_ASSET_RULES";

/** An element of the response to `POST used-groups`. */
export interface UsedGroup {
  readonly binding: string;
  readonly group: string;
}

/** Whether a rule of `assets.run_worker_first` selects a path, or all paths of another rule. */
export function covers(rule: string, path: string): boolean {
  return rule.endsWith("*") ? path.startsWith(rule.slice(0, -1)) : rule === path;
}
