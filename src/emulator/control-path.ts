/** Names the path below which a local cluster has its own routes. */

/** The tools and the console call the routes here, where no application has any. */
export const controlPath = "/_durable-raft/";

/** Up to 0.5.0 the routes were here. They still answer where the application does not. */
export const earlierPath = "/live/";

/** The binding of the assets, in a Worker that gets the earlier path of `cron` only because the cluster has asked for it. */
export const assetsBinding = "DURABLE_RAFT_ASSETS";
