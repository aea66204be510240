/** Starts the cluster that a reader of the manual has: one with the variables that `raftctl init` writes. */

import { parse } from "smol-toml";
import type { LocalClusterOptions } from "./local-cluster.ts";
import { presets } from "../../src/tools/config/defaults.ts";
import { wranglerToml } from "../../src/tools/cli/init/wrangler-toml.ts";
import { type LocalCluster, startTestCluster } from "./test-cluster.ts";

export type { LocalCluster };

export function startProjectCluster(options: Partial<LocalClusterOptions> = {}): Promise<LocalCluster> {
  const { vars } = parse(wranglerToml("project", { template: "store", layout: presets.europe }));
  return startTestCluster({ ...options, variables: { ...structuredClone(vars as object), ...options.variables } });
}
