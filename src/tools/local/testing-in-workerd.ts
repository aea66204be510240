/**
 * `durable-raft/testing` under the export condition `workerd`.
 *
 * Cloudflare's Vitest plugin has that condition, and can't load the modules of a local cluster. But a project for Workers may set it
 * for tests in Node too. So the cluster's modules are loaded only when a test starts one.
 */

import { isInVitestPlugin } from "../../support/platform/known-data.ts";
import { installClock } from "../emulator/clock/plugin.ts";
import type * as testing from "./testing.ts";

export { advance } from "./plugin-advance.ts";
export { reset } from "./plugin-reset.ts";

if (isInVitestPlugin()) installClock();

const loadAndStart: typeof testing.startCluster = async (options) => {
  // No bundler may follow this import.
  const name = "./testing.js";
  return await ((await import(/* @vite-ignore */ name)) as typeof testing).startCluster(options);
};

export { loadAndStart as startCluster };
