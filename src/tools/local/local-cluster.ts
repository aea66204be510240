/**
 * Runs a whole cluster in one workerd process: each node as an object, behind the Worker that serves the API.
 *
 * A project can consist of several Workers. The one that has the store's nodes is called the host, and need not be the
 * main one.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { checkNodeSettings } from "../../support/settings/env.ts";
import { type MemberSpecification, objectName } from "../../node/protocol/calls.ts";
import { withCalmTiming } from "./calm-timing.ts";
import type { Address } from "./control.ts";
import { firstVariables } from "./first-variables.ts";
import { type LocalWorker, startWorkers } from "./local-worker.ts";
import { hostOf, type Project } from "./project.ts";
import { keepsJurisdictions } from "./state-folder.ts";
import { lockState } from "./state-lock.ts";

export interface ClusterSettings {
  /** The folder of the nodes' databases. Only one process at a time can use it. */
  readonly statePath: string;
  /** The port of 127.0.0.1 to listen on; by default 0, which selects a free one. */
  readonly port?: number;
  /** The port of the Worker that has the nodes, if that is not the main Worker. */
  readonly hostPort?: number;
  /** The members of a new group; by default those of wrangler.toml. */
  readonly members?: readonly MemberSpecification[];
  /** Variables that extend or override those of wrangler.toml. */
  readonly variables?: Readonly<Record<string, unknown>>;
  /**
   * Whether the nodes use the timeouts for tests (`calm-timing.ts`) in place of the built-in timing profile `laptop`.
   */
  readonly isCalm?: boolean;
  /** Opens V8's inspector, at the address that `inspectorUrl` returns. */
  readonly withInspector?: boolean;
  /** Whether its Workers and those of other dev servers can bind each other. */
  readonly joinsDevServers?: boolean;
  /** Called with each line that the Worker, the nodes and workerd log. */
  readonly onLog?: (line: string) => void;
  /** Called when workerd has crashed, and runs again. */
  readonly onCrash?: () => void;
}

export interface LocalCluster {
  readonly url: URL;
  readonly members: readonly MemberSpecification[];
  /** The header Authorization, if the variables have an `API_TOKEN`. */
  readonly headers: Record<string, string>;
  /** The Worker that has the nodes. It may be another one than the main Worker. */
  readonly host: Address;
  /** Returns the stub of a node's Durable Object, so that the caller can call the node as the Worker does. */
  object(node: string, group?: string): Promise<DurableObjectStub>;
  /**
   * Returns the address of the Worker with this name, such as one of `Project.companions`. The default is the main
   * Worker.
   */
  addressOf(worker?: string): Promise<URL>;
  /** The inspector's WebSocket for the isolate of the Worker and its nodes. Throws without `withInspector`. */
  inspectorUrl(): Promise<URL>;
  /** Waits until a leader serves. Throws after `timeoutMs`, and at once for a wrong setting. */
  untilReady(timeoutMs: number): Promise<void>;
  stop(): Promise<void>;
}

const objectBinding = "RAFT_NODE";

/** Throws an `Error` that names a wrong setting, a `StateInUseError`, or a `MiniflareError` with the code `ERR_ADDRESS_IN_USE`. */
export async function runCluster(project: Project, options: ClusterSettings): Promise<LocalCluster> {
  const host = hostOf(project);
  const { statePath, port = 0, members = host.members, onLog = () => {}, onCrash = () => {} } = options;
  const { name } = project.worker;
  const givenTo = (one: Project): Readonly<Record<string, unknown>> => {
    const variables = {
      ...one.worker.variables,
      RAFT_PROFILE: "laptop",
      RAFT_OPEN: "loopback",
      ...options.variables,
      RAFT_MEMBERS: one === host ? members : one.members,
    };
    return options.isCalm === true ? withCalmTiming(variables) : variables;
  };
  checkNodeSettings(givenTo(host));
  const unlockState = lockState(statePath);
  const first = host.hasShippedConfiguration === true ? firstVariables(givenTo(host)) : {};
  const isPlaced = keepsJurisdictions(statePath);
  const variablesOf = (one: Project): Readonly<Record<string, unknown>> => {
    const all = { ...(one === host && first), ...givenTo(one) };
    const { RAFT_JURISDICTION: _, ...unplaced } = all;
    return isPlaced ? all : unplaced;
  };
  const worker: LocalWorker = { ...project.worker, port, variables: variablesOf(project) };
  const others = (project.others ?? []).map((other) => ({
    ...other.worker,
    ...(other === host && options.hostPort !== port && { port: options.hostPort ?? 0 }),
    routesAssets: false,
    variables: variablesOf(other),
  }));
  const workers = [worker, ...others, ...project.companions];
  const withInspector = options.withInspector === true;
  let failedStart = "";
  const observe = (line: string): void => {
    if (line.includes('"event":"start_failed"')) failedStart = `\nA node could not start: ${line}`;
    onLog(line);
  };
  const settings = {
    statePath,
    onLog: observe,
    onCrash,
    withInspector,
    projectPath: project.path,
    joinsDevServers: options.joinsDevServers,
  };
  const miniflare = await startWorkers(workers, settings).catch((error: unknown) => {
    unlockState();
    throw error;
  });
  const url = await (worker.routesAssets === true ? miniflare.ready : miniflare.unsafeGetDirectURL(name));
  const headers = headersOf(variablesOf(project));
  const hostUrl = host === project ? url : await miniflare.unsafeGetDirectURL(host.worker.name);
  const hostHeaders = headersOf(variablesOf(host));
  return {
    url,
    headers,
    host: { url: hostUrl, headers: hostHeaders },
    members,
    object: async (node, group = "default") => {
      const objects = await miniflare.getDurableObjectNamespace(objectBinding);
      return objects.getByName(objectName(group, node)) as unknown as DurableObjectStub;
    },
    addressOf: (workerName = name) => miniflare.unsafeGetDirectURL(workerName),
    inspectorUrl: async () => new URL(`/core:user:${name}`, await miniflare.getInspectorURL()),
    untilReady: (timeoutMs) => untilReady(hostUrl, hostHeaders, timeoutMs, () => failedStart),
    stop: async () => {
      await miniflare.dispose();
      unlockState();
    },
  };
}

function headersOf(variables: Readonly<Record<string, unknown>>): Record<string, string> {
  const token = (variables["API_TOKEN"] as string | undefined)?.trim() ?? "";
  return token === "" ? {} : { authorization: `Bearer ${token}` };
}

async function untilReady(
  url: URL,
  headers: LocalCluster["headers"],
  timeoutMs: number,
  cause: () => string,
): Promise<void> {
  const signal = AbortSignal.timeout(timeoutMs);
  const ask = (): Promise<string> => askReady(url, { headers, signal });
  for (let answer = await ask(); answer !== "ready"; answer = await ask()) {
    if (answer.includes('"misconfigured"')) throw new Error((JSON.parse(answer) as { error: Error }).error.message);
    if (signal.aborted) throw new Error(`no leader served within ${timeoutMs / 1000} s: ${answer}${cause()}`);
    await sleep(50);
  }
}

/** Returns `ready`, or the reason why not. `/readyz` would also create the system group, which few local clusters need. */
async function askReady(url: URL, init: RequestInit): Promise<string> {
  try {
    const response = await fetch(new URL("/v1/groups/default/readyz", url), init);
    const text = await response.text();
    // A group that awaits its restore has a leader, and the restore needs the cluster to run.
    return response.ok || text.includes('"awaits_restore"') ? "ready" : text;
  } catch (error) {
    return String(error);
  }
}
