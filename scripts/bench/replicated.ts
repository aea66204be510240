/** Measures calls of a replicated object beside a plain one with the same methods, and what many of them cost at rest. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type LocalCluster, startLocalCluster } from "../lib/local-cluster.ts";
import { sendAll } from "./load.ts";
import { workerdBytes } from "./memory.ts";
import { serverSeconds } from "./processor-time.ts";
import type { Options } from "./options.ts";
import type { LoadRequest } from "./requests.ts";
import { figuresOf, measureInTurn } from "./rounds.ts";
import { deleteFolder, newFolder } from "./scratch.ts";
import { scaled, type Settings } from "./section.ts";
import { quantile } from "./statistics.ts";

const documentedObjects = 10_000;
const wokenObjects = 50;
const connections = 16;
const batch = 100;
/** Objects leave memory 10 s after their last event. */
const restMs = 20_000;

const kinds = ["replicated", "plain"] as const;
type Kind = (typeof kinds)[number];

/** Only the `calls` or the `many`, if `only` says so. A folder for the state keeps the many for the next run. */
export async function measureReplicated({ settings, only, turns: { statePath } }: Options): Promise<void> {
  const folder = statePath === "" ? newFolder() : statePath;
  const cluster = await startLocalCluster({
    entry: "scripts/bench/replicated-object.ts",
    statePath: folder,
    objects: { REPLICATED: "ReplicatedCart", PLAIN: "PlainCart" },
  });
  try {
    if ("calls".includes(only)) await measureCalls(cluster, settings);
    if ("many".includes(only)) await measureMany(cluster, scaled(documentedObjects, settings), join(folder, "made"));
  } finally {
    await cluster.stop();
    if (statePath === "") deleteFolder(folder);
  }
}

function requestOf(kind: Kind, method: "PUT" | "GET", object: string): LoadRequest {
  return { method, path: `/${kind}/${object}` };
}

async function measureCalls({ url: { origin } }: LocalCluster, settings: Settings): Promise<void> {
  for (const kind of kinds) {
    await sendAll({ origin, connections: 1, request: () => requestOf(kind, "PUT", "one") }, 1);
  }
  for (const method of ["PUT", "GET"] as const) {
    for (const count of [1, 32]) {
      const contenders = kinds.map((name) => {
        return { name, origin, connections: count, request: () => requestOf(name, method, "one") };
      });
      const load = `${method === "PUT" ? "add()" : "total()"} at ${count} ${count === 1 ? "connection" : "connections"}`;
      const cells = await measureInTurn(load, contenders, settings);
      const [ours, plain] = kinds.map((name) => figuresOf(cells, { name }));
      if (ours === undefined || plain === undefined) throw new Error(`${load} was not measured`);
      const each = [ours, plain].map(({ perSecond, medianMs, p99Ms }) => {
        return `${perSecond.toFixed(0)}/s, ${medianMs.toFixed(1)} ms (p99 ${p99Ms.toFixed(1)})`;
      });
      const ratio = count === 1 ? ours.medianMs / plain.medianMs : ours.perSecond / plain.perSecond;
      console.log(`${load.padEnd(28)}${each.join("  beside ")}: ${ratio.toFixed(2)}`);
    }
  }
}

/** @param countPath the file with the number of objects that exist already */
async function measureMany({ url: { origin } }: LocalCluster, objects: number, countPath: string): Promise<void> {
  const nameOf = (object: number): string => `cart-${object}`;
  tell("before", "");
  const made = existsSync(countPath) ? Number(readFileSync(countPath, "utf8")) : 0;
  const [startMs, startSeconds] = [performance.now(), serverSeconds()];
  for (let from = made; from < objects; from += batch) {
    const create = (number: number): LoadRequest => requestOf("replicated", "PUT", nameOf(from + number));
    await sendAll({ origin, connections, request: create }, Math.min(batch, objects - from));
    writeFileSync(countPath, String(Math.min(from + batch, objects)));
  }
  const eachMs = ((serverSeconds() - startSeconds) * 1000) / Math.max(1, objects - made);
  const took = `${((performance.now() - startMs) / 1000).toFixed(0)} s`;
  tell(`${objects} objects`, `${objects - made} made in ${took}, ${eachMs.toFixed(0)} ms of processor time each`);
  await sleep(restMs);
  const beforeSeconds = serverSeconds();
  await sleep(restMs);
  tell(
    "at rest",
    `${((serverSeconds() - beforeSeconds) * 1000).toFixed(0)} ms of processor time in ${restMs / 1000} s`,
  );
  const chosen = Array.from({ length: Math.min(wokenObjects, objects) }, () => Math.floor(Math.random() * objects));
  const tookMs = await Promise.all(
    chosen.map(async (object) => {
      const sentMs = performance.now();
      const response = await fetch(`${origin}/replicated/${nameOf(object)}`);
      const total = await response.text();
      // An interrupted run may have filled some of them twice.
      if (!(Number(total) >= 1)) throw new Error(`${nameOf(object)} has lost its item: ${total}`);
      return performance.now() - sentMs;
    }),
  );
  const [medianMs, slowestMs] = [quantile(tookMs, 0.5), Math.max(...tookMs)];
  tell(`${chosen.length} woken together`, `median ${medianMs.toFixed(0)} ms, slowest ${slowestMs.toFixed(0)} ms`);
}

/** Also prints the memory of workerd. */
function tell(what: string, result: string): void {
  const megabytes = `${(workerdBytes() / 1_000_000).toFixed(0)} MB`;
  console.log(`${what.padEnd(24)}${megabytes.padStart(8)}  ${result}`);
}
