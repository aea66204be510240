/** `--processes`: measures writes with a workerd for the Worker, for each node and for a plain object, so that each role has its own CPU time. */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { presets, variablesFor } from "../../src/tools/config/defaults.ts";
import { bundleWorker, stopBundler } from "../../src/tools/local/bundle.ts";
import { NodeHandle } from "../../test/runtime/chaos/node-handle.ts";
import { Reaper } from "../../test/runtime/chaos/reaper.ts";
import { readDeployment } from "../../test/harness/deployment.ts";
import { runLoad } from "./load.ts";
import { describeMachine } from "./machine.ts";
import type { Options } from "./options.ts";
import { groupSeconds } from "./processor-time.ts";
import { batch, type RequestOf, rest } from "./requests.ts";
import { deleteFolder, newFolder } from "../../test/harness/scratch.ts";
import { writeOver } from "./sections/stream.ts";
import { quantile } from "./statistics.ts";
import { formatNumber, formatTable } from "./tables.ts";

const nodeIds = ["n1", "n2", "n3"];
const roles = [...nodeIds, "worker", "plain"];
const [keys, connections, batchPuts] = [1000, 64, 100];
/** So many that each gets a request only now and then, and has nothing to bundle. */
const manyIsolates = 256;

type Processes = ReadonlyMap<string, NodeHandle>;

interface Load {
  readonly name: string;
  /** The process that takes the requests. */
  readonly at: "worker" | "plain";
  /** Returns the latency of each put. */
  readonly run: (origin: string, durationMs: number) => Promise<readonly number[]>;
}

export async function measureProcesses({ settings, only }: Options): Promise<void> {
  const loads = [100, 1000].flatMap(loadsOf).filter(({ name }) => name.includes(only));
  if (loads.length === 0) throw new Error(`no load has ${JSON.stringify(only)} in its name`);
  const lines = await withProcesses(async (processes) => {
    const measured: string[][] = [];
    for (const load of loads) {
      console.error(load.name);
      measured.push(await measure(load, processes, settings.seconds * 1000));
    }
    return measured;
  });
  const head = ["load", "puts a second", "p99, ms", "Worker, µs", "leader, µs", "follower, µs", "derived ceiling"];
  console.log(`\n${describeMachine()}\n\n${formatTable({ head, lines })}\n`);
  console.log("The µs are the CPU time of that process for one put. A plain object stands under leader.");
  console.log("The ceiling is a second divided by that time: the puts a second that a core of its own would allow.");
}

function loadsOf(valueBytes: number): Load[] {
  const put = rest.put(valueBytes, keys);
  const spread: RequestOf = (number) => ({ ...put(number), headers: { "x-isolate": String(number % manyIsolates) } });
  const requests =
    (request: RequestOf, count: number, puts = 1): Load["run"] =>
    async (origin, durationMs) => {
      const { latenciesMs, failures, refusedMs } = await runLoad({ origin, connections: count, request }, durationMs);
      if (failures + refusedMs.length > 0) throw new Error(`${failures + refusedMs.length} requests have failed`);
      return latenciesMs.flatMap((tookMs) => Array.from({ length: puts }, () => tookMs));
    };
  const stream: Load["run"] = (origin, durationMs) =>
    writeOver(`${origin.replace("http", "ws")}/v1/stream`, durationMs, { valueBytes, warmUpMs: 0 });
  const loads: Load[] = [
    { name: "one plain object", at: "plain", run: requests(put, connections) },
    { name: "single puts, many isolates", at: "worker", run: requests(spread, connections) },
    { name: "single puts, one isolate", at: "worker", run: requests(put, connections) },
    { name: `batches of ${batchPuts}`, at: "worker", run: requests(batch(batchPuts, valueBytes, keys), 8, batchPuts) },
    { name: "a stream", at: "worker", run: stream },
  ];
  return loads.map((load) => ({ ...load, name: `${load.name}, ${valueBytes} bytes` }));
}

async function measure({ name, at, run }: Load, processes: Processes, durationMs: number): Promise<string[]> {
  const origin = originOf(processes.get(at));
  const used = (): number[] => roles.map((role) => groupSeconds(processes.get(role)?.group ?? 0));
  // V8 compiles for some seconds.
  await run(origin, durationMs);
  const [leader, before, startMs] = [await leaderOf(processes), used(), performance.now()];
  const latenciesMs = await run(origin, durationMs);
  const [after, tookMs] = [used(), performance.now() - startMs];
  if ((await leaderOf(processes)) !== leader) throw new Error("the leader has changed, so its time is unknown");
  const microsOf = (role: string): number =>
    (1e6 * ((after[roles.indexOf(role)] ?? 0) - (before[roles.indexOf(role)] ?? 0))) / latenciesMs.length;
  const followers = nodeIds.filter((id) => id !== leader).map(microsOf);
  const own = microsOf(at === "plain" ? at : leader);
  const others = at === "plain" ? ["", ""] : [microsOf(at), Math.max(...followers)].map(formatNumber);
  const [rate, p99] = [(1000 * latenciesMs.length) / tookMs, quantile(latenciesMs, 0.99)].map(formatNumber);
  return [name, rate, p99, others[0], formatNumber(own), others[1], formatNumber(1e6 / own)].map(String);
}

async function leaderOf(processes: Processes): Promise<string> {
  const members = await fetch(`${originOf(processes.get("worker"))}/v1/cluster/members?timeout=60s`);
  const { leader } = await members.json<{ readonly leader?: string }>();
  if (leader === undefined) throw new Error("the group has no leader");
  return leader;
}

function originOf(handle: NodeHandle | undefined): string {
  return new URL(handle?.url ?? "").origin;
}

/** The nodes have the variables of a new project. A reaper ends all processes, even if this one is killed. */
async function withProcesses<Result>(work: (processes: Processes) => Promise<Result>): Promise<Result> {
  const folder = newFolder();
  const reaper = new Reaper(folder);
  writeFileSync(join(folder, "process-worker.mjs"), await bundleWorker("scripts/bench/process-worker.ts"));
  writeFileSync(join(folder, "plain-object.mjs"), await bundleWorker("scripts/bench/plain-object.ts"));
  await stopBundler();
  const handleOf = (node: string): NodeHandle => {
    mkdirSync(join(folder, node));
    const settings = {
      node,
      statePath: join(folder, node),
      deployment: readDeployment(),
      scriptPath: join(folder, node === "plain" ? "plain-object.mjs" : "process-worker.mjs"),
      variables: { ...variablesFor({ layout: presets.europe }), RAFT_OPEN: "loopback", OWN_NODE: node },
      ...(node === "plain" && { objects: { PLAIN_OBJECT: "PlainObject" } }),
    };
    return new NodeHandle(settings, "", reaper, () => {});
  };
  const processes = new Map(roles.map((role) => [role, handleOf(role)]));
  try {
    await Promise.all([...processes.values()].map((handle) => handle.start()));
    const body = JSON.stringify(Object.fromEntries(nodeIds.map((id) => [id, originOf(processes.get(id))])));
    for (const role of [...nodeIds, "worker"]) {
      await (await fetch(`${originOf(processes.get(role))}/origins`, { method: "POST", body })).arrayBuffer();
    }
    await leaderOf(processes);
    return await work(processes);
  } finally {
    await Promise.all([...processes.values()].map((handle) => handle.kill()));
    deleteFolder(folder);
  }
}
