/** `npm run bench -- restarts [RESTARTS]`: the calls that fail or take effect twice when their object restarts. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../../../src/tools/local/testing.ts";
import { Random } from "../../../test/simulation/core/random.ts";
import type { Contestant } from "../restarts/worker.ts";

interface Call {
  readonly id: string;
  readonly hasFailed: boolean;
}

interface Run {
  readonly calls: readonly Call[];
  readonly stored: readonly string[];
}

const restarts = Number(process.argv[2] ?? 100);
if (!Number.isInteger(restarts) || restarts < 1) throw new Error("The number of restarts must be a positive integer.");
/** The calls start at random times within a round, and the restart is in its middle. */
const round = { calls: 20, durationMs: 1000 };
/** The objects of a contestant share its restarts, and wait side by side. */
const objects = 4;

await using cluster = await startCluster({
  config: join(import.meta.dirname, "../restarts/wrangler.toml"),
  network: true,
});
const rows: Record<string, object> = {};
for (const contestant of ["plain", "plain-retries", "plain-retries-ids", "replicated"] as const) {
  rows[contestant] = await measure(contestant);
}
console.table(rows);

async function measure(contestant: Contestant): Promise<object> {
  const runs = await Promise.all(Array.from({ length: objects }, (_, object) => runRounds(contestant, object)));
  const calls = runs.flatMap((run) => run.calls);
  const copies = Map.groupBy(
    runs.flatMap(({ stored }) => stored),
    (id) => id,
  );
  return {
    calls: calls.length,
    failed: calls.filter(({ hasFailed }) => hasFailed).length,
    "failed, but stored": calls.filter(({ id, hasFailed }) => hasFailed && copies.has(id)).length,
    doubled: [...copies.values()].filter(({ length }) => length > 1).length,
    lost: calls.filter(({ id, hasFailed }) => !hasFailed && !copies.has(id)).length,
  };
}

async function runRounds(contestant: Contestant, object: number): Promise<Run> {
  const path = `/${contestant}/${object}`;
  const calls: Call[] = [];
  // The object exists before its first restart.
  await ask(`${path}/add/first.${object}`);
  for (let number = object; number < restarts; number += objects) {
    const random = new Random(number);
    const made = Array.from({ length: round.calls }, async (_, at) => {
      await sleep(random.below(round.durationMs));
      calls.push(await add(path, `${number}.${at}`));
    });
    await Promise.all([...made, sleep(round.durationMs / 2).then(() => ask(`${path}/restart`))]);
  }
  return { calls, stored: (await ask(`${path}/list`)) as string[] };
}

async function add(path: string, id: string): Promise<Call> {
  const [outcome] = await Promise.allSettled([ask(`${path}/add/${id}`)]);
  return { id, hasFailed: outcome.status === "rejected" };
}

async function ask(path: string): Promise<unknown> {
  const response = await cluster.fetch(path, { method: "POST" });
  if (!response.ok) throw new Error(await response.text());
  return await response.json();
}
