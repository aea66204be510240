/** Runs Workers in workerd without Miniflare, whose own Workers would blur the CPU time. */

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { promisify } from "node:util";
import { deleteFolder, newFolder } from "./scratch.ts";

export interface BundledWorker {
  /** The first is the main module. */
  readonly modules: readonly Module[];
  readonly compatibilityDate: string;
  readonly compatibilityFlags: readonly string[];
  readonly variables: Readonly<Record<string, unknown>>;
  /** The names of its object classes, by binding. */
  readonly classes: Readonly<Record<string, string>>;
}

export interface Module {
  readonly name: string;
  /** As in workerd's configuration. */
  readonly type: string;
  readonly content: string | Uint8Array;
}

export interface Workerd {
  /** The address of each isolate. The first one hosts the objects of all. */
  readonly origins: readonly string[];
  /** The CPU time of the process so far. It needs Linux. */
  readonly usedMs: () => number;
  readonly stop: () => Promise<void>;
}

const { default: program } = createRequire(import.meta.url)("workerd") as { default: string };

/** Returns a function that starts so many isolates of the Worker, with its objects' data in a folder. */
export async function prepareWorkerd(worker: BundledWorker, isolates = 1): Promise<(data: string) => Promise<Workerd>> {
  const folder = newFolder();
  for (const [at, { content }] of worker.modules.entries()) writeFileSync(join(folder, `module-${at}`), content);
  writeFileSync(join(folder, "config.capnp"), configOf(worker, isolates));
  // Compiling the configuration takes longer for a larger script, and must not count for its start.
  const options = { cwd: folder, encoding: "buffer", maxBuffer: Infinity } as const;
  const { stdout: config } = await promisify(execFile)(program, ["compile", "config.capnp", "--config-only"], options);
  deleteFolder(folder);
  return async (data) => {
    writeFileSync(join(data, "config.bin"), config);
    return await serve(data, isolates);
  };
}

async function serve(folder: string, isolates: number): Promise<Workerd> {
  const child = spawn(program, ["serve", "--binary", "config.bin", "--control-fd=3"], {
    cwd: folder,
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  const exited = once(child, "exit");
  const kill = (): void => void child.kill("SIGKILL");
  process.setMaxListeners(process.getMaxListeners() + 1).once("exit", kill);
  return {
    origins: await readOrigins(child.stdio[3] as Readable, isolates),
    usedMs: () => usedMs(`/proc/${child.pid}/task`),
    async stop() {
      process.off("exit", kill).setMaxListeners(process.getMaxListeners() - 1);
      kill();
      await exited;
    },
  };
}

/** workerd reports its sockets after it has loaded all scripts. */
async function readOrigins(control: Readable, isolates: number): Promise<string[]> {
  const origins: string[] = [];
  let count = 0;
  for await (const line of createInterface(control)) {
    const { socket, port } = JSON.parse(line) as { socket: string; port: number };
    origins[Number(socket)] = `http://127.0.0.1:${port}`;
    if (++count === isolates) return origins;
  }
  throw new Error("workerd did not start");
}

/** `schedstat` begins with a thread's nanoseconds, while `stat` counts only hundredths of a second. */
function usedMs(threadsPath: string): number {
  const threads = readdirSync(threadsPath).map((id) => readFileSync(join(threadsPath, id, "schedstat"), "utf8"));
  return threads.reduce((sum, line) => sum + Number.parseInt(line, 10) / 1e6, 0);
}

function configOf({ modules, variables, classes, ...worker }: BundledWorker, isolates: number): string {
  const bindings = [
    ...Object.entries(variables).map(([name, value]) => {
      return `(name = "${name}", json = ${JSON.stringify(JSON.stringify(value))})`;
    }),
    ...Object.entries(classes).map(([name, className]) => {
      return `(name = "${name}", durableObjectNamespace = (className = "${className}", serviceName = "0"))`;
    }),
  ];
  const common = `
    modules = [${modules.map(({ name, type }, at) => `(name = "${name}", ${type} = embed "module-${at}")`).join()}],
    compatibilityDate = "${worker.compatibilityDate}",
    compatibilityFlags = ${JSON.stringify(worker.compatibilityFlags)},
    bindings = [${bindings.join()}]`;
  const namespaces = Object.values(classes).map(
    (name) => `(className = "${name}", uniqueKey = "${name}", enableSql = true)`,
  );
  const objects = `, durableObjectNamespaces = [${namespaces.join()}], durableObjectStorage = (localDisk = "disk")`;
  const numbers = Array.from({ length: isolates }, (_, at) => at);
  return `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "disk", disk = (path = ".", writable = true)),
        (name = "internet", network = (allow = [])),
        ${numbers.map((at) => `(name = "${at}", worker = (${common}${at === 0 ? objects : ""}))`).join()}
      ],
      sockets = [${numbers.map((at) => `(name = "${at}", address = "127.0.0.1:0", service = "${at}")`).join()}]
    );`;
}
