/** Runs a whole cluster in one workerd process: each node as an object, behind the Worker that serves the API. */

import { setTimeout as sleep } from "node:timers/promises";
import { type MemberSpecification, objectName } from "../../src/protocol/calls.ts";
import { consoleName, consoleWorker } from "./console.ts";
import { readDeployment } from "./deployment.ts";
import { type LocalWorker, startWorkers } from "./local-worker.ts";
import { lockState } from "./state-lock.ts";

export interface LocalClusterOptions {
  /** The module that exports the Worker and the class `KeyValueNode`. */
  readonly entry?: string;
  /** The folder of the nodes' databases. Only one process at a time can use it. */
  readonly statePath: string;
  /** The port of 127.0.0.1 to listen on; by default 0, which selects a free one. */
  readonly port?: number;
  /** The members of a new group; by default those of wrangler.toml. */
  readonly members?: readonly MemberSpecification[];
  /** Variables that extend or override those of wrangler.toml. */
  readonly variables?: Readonly<Record<string, unknown>>;
  /** Other Workers in the same process, each at the address that `addressOf` returns. */
  readonly companions?: readonly LocalWorker[];
  /** Further object classes of the entry, by binding. */
  readonly objects?: Readonly<Record<string, string>>;
  /** Serves the console to browsers. */
  readonly withConsole?: boolean;
  /** Opens V8's inspector, at the address that `inspectorUrl` returns. */
  readonly withInspector?: boolean;
  /** Called with each line that the Worker, the nodes and workerd log. */
  readonly onLog?: (line: string) => void;
}

export interface LocalCluster {
  readonly url: URL;
  readonly members: readonly MemberSpecification[];
  /** The header Authorization, if the variables have an `API_TOKEN`. */
  readonly headers: Record<string, string>;
  /** The object of a node, for calls like the Worker's. */
  object(node: string, group?: string): Promise<DurableObjectStub>;
  /** The address of a Worker: a companion by its name, or the cluster's own. */
  addressOf(worker?: string): Promise<URL>;
  /** The inspector's WebSocket for the isolate of the Worker and its nodes. Throws without `withInspector`. */
  inspectorUrl(): Promise<URL>;
  /** Waits until a leader serves. Throws after `timeoutMs`. */
  untilReady(timeoutMs: number): Promise<void>;
  stop(): Promise<void>;
}

const objectBinding = "RAFT_NODE";

/** Throws a `StateInUseError`, or a `MiniflareError` with the code `ERR_ADDRESS_IN_USE`. */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const { entry = "src/worker.ts", statePath, port = 0, companions = [], onLog = () => {} } = options;
  const { name, compatibilityDate, compatibilityFlags, members: configured, variables } = readDeployment();
  const members = options.members ?? configured;
  const worker: LocalWorker = {
    name,
    entry,
    compatibilityDate,
    compatibilityFlags,
    objects: { [objectBinding]: "KeyValueNode", ...options.objects },
    buckets: ["RAFT_BACKUPS"],
    port,
    ...(options.withConsole === true && {
      services: { RAFT_CONSOLE: { worker: consoleName } },
    }),
    variables: {
      ...variables,
      RAFT_PROFILE: "laptop",
      RAFT_OPEN: "loopback",
      ...options.variables,
      RAFT_MEMBERS: members,
    },
  };
  const served = options.withConsole === true ? [await consoleWorker(compatibilityDate)] : [];
  const unlockState = lockState(statePath);
  const workers = [worker, ...companions, ...served];
  const withInspector = options.withInspector === true;
  const miniflare = await startWorkers(workers, { statePath, onLog, withInspector }).catch((error: unknown) => {
    unlockState();
    throw error;
  });
  const url = await miniflare.unsafeGetDirectURL(name);
  const token = (options.variables?.["API_TOKEN"] as string | undefined)?.trim() ?? "";
  const headers = token === "" ? {} : { authorization: `Bearer ${token}` };
  return {
    url,
    headers,
    members,
    object: async (node, group = "default") => {
      const objects = await miniflare.getDurableObjectNamespace(objectBinding);
      return objects.getByName(objectName(group, node)) as unknown as DurableObjectStub;
    },
    addressOf: (workerName = name) => miniflare.unsafeGetDirectURL(workerName),
    inspectorUrl: async () => new URL(`/core:user:${name}`, await miniflare.getInspectorURL()),
    untilReady: (timeoutMs) => untilReady(url, headers, timeoutMs),
    stop: async () => {
      await miniflare.dispose();
      unlockState();
    },
  };
}

async function untilReady(url: URL, headers: LocalCluster["headers"], timeoutMs: number): Promise<void> {
  const signal = AbortSignal.timeout(timeoutMs);
  const ask = (): Promise<string> => askReady(url, { headers, signal });
  for (let answer = await ask(); answer !== "ready"; answer = await ask()) {
    if (signal.aborted) throw new Error(`no leader served within ${timeoutMs / 1000} s: ${answer}`);
    await sleep(50);
  }
}

/** Returns `ready`, or the reason why not. `/readyz` would also create the system group, which few local clusters need. */
async function askReady(url: URL, init: RequestInit): Promise<string> {
  try {
    const response = await fetch(new URL("/v1/groups/default/readyz", url), init);
    const text = await response.text();
    return response.ok ? "ready" : text;
  } catch (error) {
    return String(error);
  }
}
