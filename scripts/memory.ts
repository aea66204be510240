/** `node scripts/memory.ts`: measures what an isolate holds after a collection, with many groups, unread watches, large reads, a backup or a mix. */

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { heapMeter } from "./lib/heap.ts";
import { startLocalCluster } from "../test/harness/local-cluster.ts";
import { backUpAndRestore, backupWorker } from "../test/harness/object-backup.ts";

const usage = `node scripts/memory.ts groups|watches|reads|backup|machine|mixed [--count N] [--keys N] [--value-bytes N]
  groups   each group imports --keys keys (1000) with values of --value-bytes (300), and its nodes stay in memory
  watches  server-sent watches of one key are never read, while it gets ten values of --value-bytes (1000000)
  reads    transactions at the same time each read seven such values
  backup   a replicated object goes to R2 while it takes writes, and is restored and compared
  machine  the same for a state machine of one's own
  mixed    clients write, read, import and export such values, beside unread watches, short writes and scrapes
  --count  the number of groups, watches or reads (100), the megabytes of that object (200), or the clients of each kind (20)`;

/** An object without events leaves memory after 10 s. */
const visitMs = 6000;
const importers = 6;

const text = { type: "string" } as const;
const options = { count: text, keys: text, "value-bytes": text, help: { type: "boolean" } } as const;
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const [kind] = positionals;
const isBackup = kind === "backup" || kind === "machine";
const [count, keys] = [
  Number(values.count ?? (isBackup ? 200 : kind === "mixed" ? 20 : 100)),
  Number(values.keys ?? 1000),
];
const valueBytes = Number(values["value-bytes"] ?? (kind === "groups" ? 300 : 1e6));
const isValid =
  (kind === "groups" || kind === "watches" || kind === "reads" || isBackup || kind === "mixed") &&
  [count, keys, valueBytes].every(Number.isInteger);
if (values.help === true || !isValid) {
  console.log(usage);
  process.exit(values.help === true ? 0 : 2);
}

process.env["MINIFLARE_WORKERD_V8_FLAGS"] ??= "--max-old-space-size=128";
const statePath = mkdtempSync(join(tmpdir(), "raft-memory-"));
process.once("exit", () => rmSync(statePath, { recursive: true, force: true }));
// A collection stops all nodes, which the timing for one machine would take for a failure.
const cluster = await startLocalCluster({
  ...(kind === "backup" && backupWorker),
  ...(kind === "machine" && { entry: "scripts/bench/backup-machine.ts" }),
  statePath,
  withInspector: true,
  variables: { RAFT_PROFILE: "world" },
});
if (!isBackup) await cluster.untilReady(30_000);
const liveBytes = await heapMeter(await cluster.inspectorUrl());
const value = "v".repeat(valueBytes);
await measure("at the start");
const loads = {
  groups: fillGroups,
  watches: fillWatches,
  reads: readAtOnce,
  backup: backUp,
  machine: backUp,
  mixed: mix,
};
const heldBytes = await loads[kind]();
await cluster.stop();
process.exit(heldBytes <= (kind === "groups" ? 100e6 : 128e6) ? 0 : 1);

async function fillGroups(): Promise<number> {
  const body = Array.from({ length: keys }, (_, at) => JSON.stringify({ key: `k${at}`, value })).join("\n");
  const visit = async (path: string): Promise<void> => {
    // A visit that fails shows in the count of the nodes.
    for (;;) await Promise.all([sleep(visitMs), call(path).catch(() => undefined)]);
  };
  const groups = Array.from({ length: count }, (_, group) => `g${group}`);
  const left = groups.values();
  const importAll = async (): Promise<void> => {
    for (const group of left) {
      await call(`${group}/import?timeout=60s`, { method: "POST", body });
      for (const { id } of cluster.members) void visit(`${group}/kv/k0?consistency=stale&node=${id}`);
      if (group.endsWith("9")) console.log(`${group} has its import`);
    }
  };
  await Promise.all(Array.from({ length: importers }, importAll));
  const bytes = await measure(`with ${count} groups`);
  const metrics = await Promise.all(groups.map((group) => call(`${group}/metrics`)));
  const stayed = metrics.join("").match(/^\w+_incarnation\{.*\} 1$/gm)?.length ?? 0;
  console.log(`${stayed} of their ${count * cluster.members.length} nodes have been in memory since their import`);
  return bytes;
}

async function backUp(): Promise<number> {
  const peaks: number[] = [];
  const { bytes, laterWrites } = await backUpAndRestore(cluster.url, count, async (step, work) => {
    const startMs = performance.now();
    const ended = work.then(() => true);
    let peak = 0;
    for (let sample: number | boolean = 0; typeof sample === "number";) {
      peak = Math.max(peak, sample);
      sample = await Promise.race([ended, sleep(500).then(liveBytes)]);
    }
    peaks.push(peak);
    console.log(`${step}: ${Math.round((performance.now() - startMs) / 1000)} s, up to ${Math.round(peak / 1e6)} MB`);
  });
  console.log(`The export has ${Math.round(bytes / 1e6)} MB, and none of the ${laterWrites} writes after its start.`);
  console.log("The restored rows are the same.");
  return Math.max(...peaks);
}

async function openUnreadWatches(): Promise<void> {
  for (let watch = 0; watch < count; watch += 1) {
    const socket = connect(Number(cluster.url.port), cluster.url.hostname);
    socket.write(`GET /v1/watch?key=k HTTP/1.1\r\nHost: ${cluster.url.host}\r\n\r\n`);
    await once(socket, "readable");
    socket.on("error", () => undefined);
  }
}

async function fillWatches(): Promise<number> {
  await openUnreadWatches();
  for (let write = 0; write < 10; write += 1) await call("default/kv/k", { method: "PUT", body: value });
  let mostBytes = 0;
  for (let round = 1; round <= 8; round += 1) {
    await sleep(4000);
    mostBytes = Math.max(mostBytes, await measure(`with ${count} unread watches, round ${round}`));
  }
  return mostBytes;
}

async function readAtOnce(): Promise<number> {
  for (let key = 0; key < 7; key += 1) await call(`default/kv/k${key}`, { method: "PUT", body: value });
  const reads = { open: count, answered: 0 };
  const read = async (): Promise<void> => {
    const body = '{"then":[{"get":{"prefix":"k"}}]}';
    const answer = await call("default/txn?timeout=60s", { method: "POST", body }).catch(() => undefined);
    reads.answered += Number(answer !== undefined);
    reads.open -= 1;
  };
  for (let at = 0; at < count; at += 1) void read();
  let mostBytes = 0;
  while (reads.open > 0) {
    await sleep(500);
    mostBytes = Math.max(mostBytes, await measure(`with ${reads.open} open reads`));
  }
  console.log(`${reads.answered} of ${count} reads have their result`);
  return mostBytes;
}

/**
 * All requests start at once, and each must succeed, because refusing work would be an easy way to save memory. The forced
 * collections stop all nodes, which on a slow machine causes elections and overload. So writes have keys, with which the Worker
 * repeats them, and a request that is told to try again later does so.
 */
async function mix(): Promise<number> {
  for (let key = 0; key < 4; key += 1) await call(`default/kv/r${key}`, { method: "PUT", body: value });
  await openUnreadWatches();
  let repetitions = 0;
  const send = async (path: string, init?: RequestInit): Promise<string> => {
    const untilMs = performance.now() + 60_000;
    for (; ; repetitions += 1) {
      try {
        return await call(`default/${path}`, init);
      } catch (error) {
        if ((error as Error).cause !== 429 || performance.now() > untilMs) throw error;
        await sleep(1000);
      }
    }
  };
  const write = (method: string, path: string, body: string): Promise<string> =>
    send(`${path}?timeout=60s`, { method, body, headers: { "idempotency-key": crypto.randomUUID() } });
  const requests = Array.from({ length: count }, (_, at) => [
    write("PUT", "kv/k", value),
    send("txn?timeout=60s", { method: "POST", body: '{"then":[{"get":{"prefix":"r"}}]}' }),
    write("POST", "import", JSON.stringify({ key: `i${at}`, value })),
    send("export?prefix=r&timeout=60s"),
    send("metrics?timeout=60s"),
    ...Array.from({ length: 10 }, (__, key) => write("PUT", `kv/s${at}-${key}`, value.slice(0, 8000))),
  ]).flat();
  const open = new Set(requests);
  for (const request of requests) void request.then(() => open.delete(request));
  let mostBytes = 0;
  while (open.size > 0) {
    await sleep(250);
    mostBytes = Math.max(mostBytes, await measure(`with ${open.size} open requests`));
  }
  console.log(`All ${requests.length} requests have succeeded, with up to ${(mostBytes / 1e6).toFixed(1)} MB.`);
  console.log(`${repetitions} attempts were refused as overload.`);
  return mostBytes;
}

async function call(path: string, init?: RequestInit): Promise<string> {
  const response = await fetch(new URL(`/v1/groups/${path}`, cluster.url), init);
  const answer = await response.text();
  if (!response.ok) throw new Error(`${path}: ${response.status} ${answer}`, { cause: response.status });
  return answer;
}

async function measure(when: string): Promise<number> {
  // The collection waits for an event of the isolate (workerd 1.20261023).
  const timer = setInterval(() => void fetch(new URL("/healthz", cluster.url)).catch(() => undefined), 200);
  const bytes = await liveBytes().finally(() => clearInterval(timer));
  console.log(`${(bytes / 1e6).toFixed(1)} MB ${when}`);
  return bytes;
}
