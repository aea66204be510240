/** Joins the package's small entry points, so that TypeDoc describes them on one page. */

import type { ConsoleFiles } from "../../src/index.ts";

export * from "../../src/client/adapters/better-auth.ts";
export * from "../../src/client/adapters/hono.ts";
export * from "../../src/client/adapters/unstorage.ts";
export * from "../../src/tools/config/index.ts";
export * from "../../src/classes/live/index.ts";

// The build writes `durable-raft/console`, so that module has no source to read.
/** The files of the console, for the option `console` of `mountStore` and `withMount`. See docs/start/mount.md. */
export declare const consoleFiles: ConsoleFiles;
