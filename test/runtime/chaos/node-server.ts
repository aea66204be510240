/** Serves one node with its own workerd and disk. */

import { readFileSync } from "node:fs";
import type { Deployment } from "../../harness/deployment.ts";
import { startWorkers } from "../../../src/tools/local/local-worker.ts";

export interface NodeSettings {
  readonly node: string;
  readonly statePath: string;
  readonly deployment: Pick<Deployment, "name" | "compatibilityDate" | "compatibilityFlags">;
  /** The file with the Worker's script. */
  readonly scriptPath: string;
  readonly variables: Readonly<Record<string, unknown>>;
  /** The classes of its objects by binding, if the script has others than the nodes. */
  readonly objects?: Readonly<Record<string, string>>;
}

export interface NodeServer {
  readonly url: string;
  stop(): Promise<void>;
}

/** @param onLog receives each line that the Worker, the node or workerd logs */
export async function serveNode(
  { statePath, deployment, scriptPath, variables, objects = { RAFT_NODE: "KeyValueNode" } }: NodeSettings,
  onLog: (line: string) => void,
): Promise<NodeServer> {
  const worker = {
    ...deployment,
    entry: "",
    script: readFileSync(scriptPath, "utf8"),
    objects,
    variables,
  };
  const miniflare = await startWorkers([worker], { statePath, onLog });
  const url = await miniflare.unsafeGetDirectURL(deployment.name);
  return { url: url.origin, stop: () => miniflare.dispose() };
}
