/** Runs Workers in a workerd process, by Miniflare 5, whose options may change until its release. */

import type { Miniflare, WorkerOptions } from "miniflare";
import { bundleWorker, stopBundler } from "./bundle.ts";
import { devRegistryPath } from "./dev-registry.ts";
import { loadTool } from "./tools.ts";
import { guardWorkerd } from "./workerd-guard.ts";

export interface LocalWorker {
  readonly name: string;
  /** The module that exports the Worker and its object classes. */
  readonly entry: string;
  /** The bundled entry; bundled on demand if missing. */
  readonly script?: string;
  readonly compatibilityDate: string;
  readonly compatibilityFlags?: readonly string[];
  /** Class names by binding. All classes use SQLite storage. */
  readonly objects?: Readonly<Record<string, string>>;
  /** Entrypoints of other Workers by binding. */
  readonly services?: Readonly<Record<string, LocalService>>;
  /** Workers KV namespaces by binding. */
  readonly namespaces?: readonly string[];
  /** R2 buckets by binding. */
  readonly buckets?: readonly string[];
  /** Other bindings with JSON values. */
  readonly variables?: Readonly<Record<string, unknown>>;
  /** The port of 127.0.0.1 to listen on; by default 0, which selects a free one. */
  readonly port?: number;
  /** What Wrangler has read from a project's configuration. The other fields add to it. */
  readonly configured?: WorkerOptions;
  /** Whether static assets are served before the Worker is asked. Only the first Worker of a process can have that. */
  readonly routesAssets?: boolean;
}

export interface LocalService {
  readonly worker: string;
  /** The entrypoint's name among the exports of `worker`. If it is missing, the default export is bound. */
  readonly exportName?: string;
  readonly props?: Readonly<Record<string, unknown>>;
}

interface ProcessOptions {
  /** The folder of the objects' databases. Without it, their data is lost when the process ends. */
  readonly statePath?: string;
  /** Called with each line that the Workers and workerd log. */
  readonly onLog?: (line: string) => void;
  /** Called when workerd has crashed, and runs again. */
  readonly onCrash?: () => void;
  /** Opens V8's inspector on a free port of 127.0.0.1. */
  readonly withInspector?: boolean;
  /** Whether these Workers and those of other dev servers can bind each other. */
  readonly joinsDevServers?: boolean | undefined;
  /** The project whose Miniflare runs; by default this package's. */
  readonly projectPath?: string | undefined;
}

/** Throws a `MiniflareError`, with the code `ERR_ADDRESS_IN_USE` if a port is taken. */
export async function startWorkers(
  workers: readonly LocalWorker[],
  {
    statePath,
    onLog = () => {},
    onCrash = () => {},
    withInspector = false,
    projectPath,
    joinsDevServers = false,
  }: ProcessOptions = {},
): Promise<Miniflare> {
  const options = await Promise.all(workers.map((worker) => toWorkerOptions(worker, projectPath)));
  await stopBundler(projectPath);
  guardWorkerd(projectPath);
  const { InstanceOptionsSchema, Log, LogLevel, Miniflare: Runtime } = loadTool("miniflare", projectPath);
  const [first] = workers;
  const miniflare = new Runtime({
    host: "127.0.0.1",
    port: first?.routesAssets === true ? (first.port ?? 0) : 0,
    // Requests carry no location, because all nodes are equally near.
    cf: {},
    log: new Log(LogLevel.NONE),
    logRequests: false,
    // The Miniflare of Wrangler 4.123 refuses this option, and joins the registry if it has the path.
    ...("enableDevRegistry" in InstanceOptionsSchema.shape && { enableDevRegistry: joinsDevServers }),
    ...(joinsDevServers && { unsafeDevRegistryPath: devRegistryPath() }),
    ...(statePath !== undefined && { resourcePersistencePath: statePath }),
    ...(withInspector && { inspectorPort: 0 }),
    handleStructuredLogs: ({ message }) => onLog(message),
    unsafeHandleRuntimeRestart: onCrash,
    workers: options,
  });
  try {
    await miniflare.ready;
    return miniflare;
  } catch (error) {
    await miniflare.dispose().catch(() => {});
    throw error;
  }
}

async function toWorkerOptions(worker: LocalWorker, projectPath: string | undefined): Promise<WorkerOptions> {
  const { name, compatibilityDate, compatibilityFlags = [], objects = {}, variables = {} } = worker;
  const { services = {}, namespaces = [], buckets = [], configured } = worker;
  // The fields of these bindings differ between previews of Miniflare 5, but each can convert those of Miniflare 4.
  const durableObjects = mapValues(objects, (className) => ({ className, useSQLite: true }));
  const [converted] = loadTool("miniflare", projectPath).convertV4MiniflareOptions({
    workers: [{ name, modules: true, script: "", durableObjects }],
  }).workers as readonly WorkerOptions[];
  const options = {
    ...configured,
    config: {
      ...converted?.config,
      ...configured?.config,
      name,
      compatibilityDate,
      compatibilityFlags: [...compatibilityFlags],
      manifest: {
        mainModule: "worker.mjs",
        modules: { "worker.mjs": { type: "esm", contents: worker.script ?? (await bundleWorker(worker.entry)) } },
      },
      env: {
        ...configured?.config.env,
        ...mapValues(variables, (value) => ({ type: "json", value })),
        ...mapValues(services, (service) => ({ type: "worker", ...service })),
        ...Object.fromEntries(namespaces.map((id) => [id, { type: "kv", id }])),
        ...Object.fromEntries(buckets.map((bucket) => [bucket, { type: "r2", name: bucket }])),
        ...converted?.config.env,
      },
      exports: { ...configured?.config.exports, ...converted?.config.exports },
    },
    // Through Miniflare's entry Worker each request would take about twice as long.
    dev: {
      ...configured?.dev,
      unsafeDirectSockets: worker.routesAssets === true ? [] : [{ host: "127.0.0.1", port: worker.port ?? 0 }],
    },
  };
  return options as WorkerOptions;
}

function mapValues<Value, Result>(
  record: Readonly<Record<string, Value>>,
  change: (value: Value) => Result,
): Record<string, Result> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, change(value)]));
}
