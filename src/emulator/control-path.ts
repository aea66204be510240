/** Names the path below which a local cluster has its own routes. */

/** The tools and the console call the routes here, where no application has any. */
export const controlPath = "/_durable-raft/";

/** Up to 0.5.0 the routes were here. They share this path with the application. */
export const earlierPath = "/live/";

/** The binding of the assets, in a Worker that gets some paths below `/live/` only because the cluster has asked for them. */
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
