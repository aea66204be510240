/** Runs a local cluster with small disks for scripts/soak-store.ts and tests, and counts how often nodes end themselves. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { readDeployment } from "./deployment.ts";
import { withCalmTiming } from "../../src/tools/local/calm-timing.ts";
import { startWorkers } from "../../src/tools/local/local-worker.ts";

export interface SmallDisks {
  /** The configured limit of each node. Missing: the platform's. */
  readonly maxBytes?: number;
  /** The cap of each database, which no node knows. Missing: none. */
  readonly pages?: number;
}

export interface SmallCluster {
  readonly url: URL;
  /** The reasons of all instances that ended themselves. */
  readonly aborts: readonly string[];
  stop(): Promise<void>;
}

export async function startSmallCluster({ maxBytes, pages = 0 }: SmallDisks): Promise<SmallCluster> {
  const { name, compatibilityDate, compatibilityFlags, variables } = readDeployment();
  const statePath = mkdtempSync(join(tmpdir(), "durable-raft-small-disks-"));
  const aborts: string[] = [];
  const worker = {
    name,
    entry: "test/runtime/workers/small-disk-worker.ts",
    compatibilityDate,
    compatibilityFlags: [...compatibilityFlags, "experimental"],
    objects: { RAFT_NODE: "KeyValueNode" },
    variables: {
      ...withCalmTiming(variables),
      RAFT_PROFILE: "laptop",
      RAFT_OPEN: "loopback",
      DISK_PAGES: pages,
      RAFT_STORE: maxBytes === undefined ? {} : { maxBytes },
    },
  };
  const onLog = (message: string): void => {
    const line = /^\{"event":"abort".*"reason":"(.*)"\}$/.exec(message);
    if (line !== null) aborts.push(line[1] ?? "");
  };
  const miniflare = await startWorkers([worker], { statePath, onLog });
  const stop = async (): Promise<void> => {
    await miniflare.dispose();
    rmSync(statePath, { recursive: true, force: true });
  };
  const url = await miniflare.ready;
  while (!(await fetch(new URL("/readyz", url))).ok) await sleep(50);
  return { url, aborts, stop };
}
