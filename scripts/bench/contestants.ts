/** Starts the group and what it is compared with: one plain Durable Object, and a Worker without any. */

import { readDeployment } from "../../test/harness/deployment.ts";
import { type LocalCluster, type LocalClusterOptions, startLocalCluster } from "../../test/harness/local-cluster.ts";
import { type Dialect, rest } from "./requests.ts";
import { deleteFolder, newFolder } from "../../test/harness/scratch.ts";

export interface Contestant {
  readonly name: string;
  readonly origin: string;
  readonly dialect: Dialect;
  /** The name of its processes, if it does not run in workerd. */
  readonly program?: string;
}

export interface Arena {
  readonly cluster: LocalCluster;
  readonly raft: Contestant;
  /** One plain Durable Object that does the same without Raft. */
  readonly plain: Contestant;
  /** A Worker that responds without an object. */
  readonly worker: Contestant;
}

/**
 * Runs `work` with all of them in one workerd, in a new folder unless `statePath` is given.
 *
 * @param readyWithinMs how long to wait for a leader; 0 to begin without one
 */
export async function withArena<Result>(
  work: (arena: Arena) => Promise<Result>,
  options: Partial<LocalClusterOptions> = {},
  readyWithinMs = 60_000,
): Promise<Result> {
  const folder = newFolder();
  const { compatibilityDate } = readDeployment();
  const objects = { PLAIN_OBJECT: "PlainObject" };
  try {
    const cluster = await startLocalCluster({
      statePath: folder,
      companions: [
        { name: "plain", entry: "scripts/bench/plain-object.ts", compatibilityDate, objects },
        { name: "worker", entry: "scripts/bench/no-object.ts", compatibilityDate },
      ],
      ...options,
    });
    try {
      if (readyWithinMs > 0) await cluster.untilReady(readyWithinMs);
      const contestant = async (name: string, worker?: string): Promise<Contestant> => {
        return { name, origin: (await cluster.addressOf(worker)).origin, dialect: rest };
      };
      return await work({
        cluster,
        raft: await contestant("durable-raft"),
        plain: await contestant("one plain object", "plain"),
        worker: await contestant("a Worker alone", "worker"),
      });
    } finally {
      await cluster.stop();
    }
  } finally {
    deleteFolder(folder);
  }
}
