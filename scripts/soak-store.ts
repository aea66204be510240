/** `node scripts/soak-store.ts`: keeps a small store full for a long time, and prints memory, sizes and failures. */

import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { workerdBytes } from "./bench/memory.ts";
import { startSmallCluster } from "../test/harness/small-disks.ts";

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "5" },
    /** The limit of each node in MB. */
    megabytes: { type: "string", default: "5" },
    /** The most requests a second. */
    rate: { type: "string", default: "1000" },
    /** Let the nodes find out by themselves when their disks are full. */
    unknown: { type: "boolean", default: false },
  },
});

const bytes = Number(values.megabytes) * 1_000_000;
const endsAtMs = Date.now() + Number(values.minutes) * 60_000;
const everyMs = 60_000;
const clients = 4;
const pauseMs = (clients * 1000) / Number(values.rate);
const keys = 2000;
const counts = new Map<string, number>();
const cluster = await startSmallCluster(values.unknown ? { pages: Math.floor(bytes / 4096) } : { maxBytes: bytes });

const count = (what: string): void => void counts.set(what, (counts.get(what) ?? 0) + 1);

/** Writes and deletes keys, more of the first while there is room. */
async function work(): Promise<void> {
  let isFull = false;
  while (Date.now() < endsAtMs) {
    const url = new URL(`/v1/kv/k${Math.floor(Math.random() * keys)}`, cluster.url);
    const isDeletion: boolean = Math.random() < (isFull ? 0.9 : 0.1);
    const body = isDeletion ? null : "x".repeat(Math.floor(Math.random() * 40_000));
    const response: Response = await fetch(url, { method: isDeletion ? "DELETE" : "PUT", body });
    const text = await response.text();
    await sleep(pauseMs);
    if (!isDeletion) isFull = response.status === 507;
    count(`${isDeletion ? "DELETE" : "PUT"} ${response.status}`);
    if (response.status >= 500 && response.status !== 507) count(text.slice(0, 120));
  }
}

interface Status {
  readonly nodes: readonly { readonly store?: { readonly bytes: number; readonly limit: number } }[];
}

async function report(): Promise<void> {
  const status = await (await fetch(new URL("/v1/cluster", cluster.url))).json<Status>();
  const shares = status.nodes.map(({ store }) => (store ? `${((100 * store.bytes) / store.limit).toFixed(0)}%` : "?"));
  const memory = `${(workerdBytes() / 1_000_000).toFixed(0)} MB of memory`;
  const answers = [...counts].map(([what, times]) => `${what}: ${times}`).join(", ");
  console.log(
    `${new Date().toISOString()} ${memory}, stores ${shares.join(" ")}, ${cluster.aborts.length} aborts, ${answers}`,
  );
}

const timer = setInterval(() => void report(), everyMs);
await Promise.all(Array.from({ length: clients }, work));
clearInterval(timer);
await report();
for (const reason of new Set(cluster.aborts)) console.log(`abort: ${reason}`);
await cluster.stop();
