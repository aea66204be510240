/** Starts this repository's Worker for a test, with the timing of `startCluster()` and the variables of a new project. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type LocalCluster, type LocalClusterOptions, startLocalCluster } from "./local-cluster.ts";

export type { LocalCluster };

/** A bound for what hangs. */
const readyMs = 120_000;

/** Returns when a leader serves. Without a `statePath`, the state is deleted when the cluster stops. */
export async function startTestCluster(options: Partial<LocalClusterOptions> = {}): Promise<LocalCluster> {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-cluster-"));
  const cluster = await startLocalCluster({ statePath: folder, isCalm: true, ...options });
  const stop = async (): Promise<void> => {
    await cluster.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    if (options.without?.includes("RAFT_NODE") !== true) await cluster.untilReady(readyMs);
  } catch (error) {
    await stop();
    throw error;
  }
  return { ...cluster, stop };
}
