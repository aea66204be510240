/** `npm run bench -- --calls`: the CPU time, rows, requests and price of each way to call the product, beside a plain object. */

import { setTimeout as sleep } from "node:timers/promises";
import { stopBundler } from "../../src/tools/local/bundle.ts";
import { prices } from "../../src/support/platform/prices.ts";
import { projectPath } from "../../test/harness/deployment.ts";
import { type Load, loads } from "./call-loads.ts";
import type { Counts } from "../../test/runtime/meter/meter.ts";
import { type Kind, type MeteredWorker, type Source, startMetered } from "../../test/runtime/meter/metered-worker.ts";
import { checkOut } from "./checkout.ts";
import type { Options } from "./options.ts";
import { quantile } from "./statistics.ts";
import { formatNumber, formatTable } from "./tables.ts";

/** The followers apply the last entries after the caller has its result. */
const settleMs = 300;

/** One load on one version. */
interface Contestant {
  readonly load: Load;
  readonly version: string;
  readonly worker: MeteredWorker;
  readonly group: string;
  /** Of a new group, and then of a round in which as many results expire as are added. */
  readonly counts: Counts[];
  readonly usedMs: number[];
}

/** Returns false if no load has this name. */
export async function measureCalls({ only, against, next, trace, settings }: Options): Promise<boolean> {
  const named = loads.filter(({ name }) => name.includes(only));
  if (named.length === 0) {
    console.error(
      `no call has ${JSON.stringify(only)} in its name; they are:\n${loads.map(({ name }) => name).join("\n")}`,
    );
    return false;
  }
  const chosen = loads.filter((load) => named.some((one) => one === load || one.plain === load.name));
  const contestants = await enter(chosen, {
    ...(against !== undefined && { [against]: { root: checkOut(against) } }),
    now: { root: projectPath },
    ...(next && { next: { root: projectPath, isNext: true } }),
  });
  const workers = [...new Set(contestants.map(({ worker }) => worker))];
  // The meter takes time, so the two rounds that count only warm the code up.
  for (let round = -2; round < settings.rounds; round++) {
    console.error(`round ${round + 3} of ${settings.rounds + 2}`);
    for (const contestant of contestants) await (round < 0 ? count(contestant) : time(contestant));
    if (round === settings.rounds - 1) break;
    await Promise.all(workers.map((worker) => worker.skipDay()));
  }
  for (const worker of workers) await worker.stop();
  report(contestants);
  if (trace) for (const contestant of contestants) reportStatements(contestant);
  return true;
}

/** Each version and kind has its own process, so that no other work counts for its CPU time. */
async function enter(chosen: readonly Load[], versions: Readonly<Record<string, Source>>): Promise<Contestant[]> {
  const workers = new Map<`${string} ${Kind}`, MeteredWorker>();
  const contestants: Contestant[] = [];
  for (const [at, load] of chosen.entries()) {
    for (const [version, source] of Object.entries(versions)) {
      if (load.kind === "plain" && version !== "now") continue;
      const worker = workers.get(`${version} ${load.kind}`) ?? (await startMetered(load.kind, source));
      workers.set(`${version} ${load.kind}`, worker);
      contestants.push({ load, version, worker, group: `group-${at}`, counts: [], usedMs: [] });
    }
  }
  await stopBundler();
  return contestants;
}

async function count({ load, worker, group, counts }: Contestant): Promise<void> {
  await load.wake(worker, group);
  await sleep(counts.length === 0 ? settleMs : 0);
  const settle = load.isDeferred ? worker.untilIdle : () => sleep(settleMs);
  counts.push(await worker.count(() => load.run(worker, group, load.count).then(settle)));
}

async function time({ load, worker, group, usedMs }: Contestant): Promise<void> {
  await load.wake(worker, group);
  const beforeMs = worker.usedMs();
  await load.run(worker, group, load.count);
  usedMs.push((worker.usedMs() - beforeMs) / load.count);
}

function usageOf({ requests, alarmsSet, statements }: Counts, calls: number) {
  const sum = (name: "read" | "written"): number => Object.values(statements).reduce((all, one) => all + one[name], 0);
  return { read: sum("read") / calls, written: (sum("written") + alarmsSet) / calls, requests: requests / calls };
}

function report(contestants: readonly Contestant[]): void {
  const lines = contestants.map(({ load, version, counts, usedMs }, at) => {
    const [young, steady] = counts.map((one) => usageOf(one, load.count));
    const plainMs = contestants.find((other) => other.load.name === load.plain)?.usedMs;
    if (young === undefined || steady === undefined || plainMs === undefined) throw new Error("a round is missing");
    const { read, written, requests } = steady;
    const dollars = written * prices.rowWritten + read * prices.rowRead + requests * prices.objectRequest;
    const ratios = usedMs.map((ms, round) => ms / (plainMs[round] ?? Number.NaN));
    const numbers = [1000 * quantile(usedMs, 0.5), quantile(ratios, 0.5), young.written, written, read, requests];
    const name = contestants[at - 1]?.load === load ? "" : load.name;
    return [name, version, ...numbers.map(formatNumber), `$${(1e6 * dollars).toFixed(2)}`];
  });
  const head = ["call", "version", "CPU µs", "times plain", "written, before any expiry", "written", "read"];
  console.log(formatTable({ head: [...head, "requests", "a million"], lines }));
}

function reportStatements({ load, version, counts }: Contestant): void {
  const lines = Object.entries(counts.at(-1)?.statements ?? {})
    .toSorted(([, a], [, b]) => b.written - a.written || b.read - a.read)
    .slice(0, 12)
    .map(([text, { runs, read, written }]) => [
      ...[runs, read, written].map((sum) => (sum / load.count).toFixed(2)),
      text.replaceAll(/\s+/g, " ").slice(0, 100),
    ]);
  const title = `${load.name}, ${version}`;
  console.log(`\n${formatTable({ head: ["runs", "read", "written", title], lines })}`);
}
