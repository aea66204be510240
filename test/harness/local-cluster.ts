/** Runs the deployment of this repository as a local cluster, for its tests and benchmarks. */

import { type ClusterSettings, type LocalCluster, runCluster } from "../../src/tools/local/local-cluster.ts";
import type { LocalWorker } from "../../src/tools/local/local-worker.ts";
import type { Project } from "../../src/tools/local/project.ts";
import { consoleName, consoleWorker } from "../../src/tools/bundles/console.ts";
import { readDeployment } from "./deployment.ts";
import { withOwnFormats } from "./next-formats.ts";

export type { LocalCluster };

export interface LocalClusterOptions extends ClusterSettings {
  /** The module that exports the Worker and the class `KeyValueNode`. */
  readonly entry?: string;
  /** Other Workers in the same process, each at the address that `addressOf` returns. */
  readonly companions?: readonly LocalWorker[];
  /** Further object classes of the entry, by binding. */
  readonly objects?: Readonly<Record<string, string>>;
  /** The bindings that the Worker lacks. */
  readonly without?: readonly ("RAFT_NODE" | "RAFT_BACKUPS")[];
  /** Serves the console to browsers. */
  readonly withConsole?: boolean;
}

/** Throws a `StateInUseError`, or a `MiniflareError` with the code `ERR_ADDRESS_IN_USE`. */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  return await runCluster(await readOwnProject(options), options);
}

/** This repository as a project. It is read without Wrangler, and its console is built from the source. */
export async function readOwnProject(options: Omit<LocalClusterOptions, keyof ClusterSettings>): Promise<Project> {
  const { entry = "src/worker.ts", companions = [], withConsole = false, without = [] } = options;
  const { name, compatibilityDate, compatibilityFlags, members, listedVariables } = readDeployment();
  const worker: LocalWorker = {
    name,
    entry: withOwnFormats(entry),
    compatibilityDate,
    compatibilityFlags,
    objects: { ...(!without.includes("RAFT_NODE") && { RAFT_NODE: "KeyValueNode" }), ...options.objects },
    buckets: without.includes("RAFT_BACKUPS") ? [] : ["RAFT_BACKUPS"],
    ...(withConsole && { services: { RAFT_CONSOLE: { worker: consoleName } } }),
    variables: listedVariables,
  };
  const served = withConsole ? [await consoleWorker(compatibilityDate)] : [];
  return { worker, companions: [...companions, ...served], members, isShipped: true, hasShippedConfiguration: true };
}
