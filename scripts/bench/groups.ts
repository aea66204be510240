/** Measures what many groups cost: their creation, their rest, a list of them, and their waking. */

import { setTimeout as sleep } from "node:timers/promises";
import { internalOrigin } from "../../src/protocol/calls.ts";
import { type Activity, wholeActivityPath } from "../idle/activity.ts";
import { type LocalCluster, startLocalCluster } from "../lib/local-cluster.ts";
import { sendAll } from "./load.ts";
import { workerdBytes } from "./memory.ts";
import { serverSeconds } from "./processor-time.ts";
import type { LoadRequest } from "./requests.ts";
import { deleteFolder, newFolder } from "./scratch.ts";
import { quantile } from "./statistics.ts";

const documentedGroups = 1000;
const wokenGroups = 50;
const connections = 16;
/** How long the resting groups are watched. Their objects leave memory after 10 s. */
const restMs = 20_000;
/** Longer than any timer of a group in use. */
const lookMs = 3000;

export async function measureGroups(scale: number): Promise<void> {
  const folder = newFolder();
  const cluster = await startLocalCluster({ entry: "scripts/idle/counting-worker.ts", statePath: folder });
  try {
    await cluster.untilReady(60_000);
    await measure(cluster, Math.max(1, Math.round(documentedGroups * scale)));
  } finally {
    await cluster.stop();
    deleteFolder(folder);
  }
}

async function measure(cluster: LocalCluster, groups: number): Promise<void> {
  const { origin } = await cluster.addressOf();
  const pathOf = (group: number): string => `/v1/groups/tenant-${group}/kv/a?timeout=60s`;
  const put = (group: number): LoadRequest => ({ method: "PUT", path: pathOf(group), body: "1" });
  const each = ({ processorMs }: Timed<unknown>): string =>
    `${(processorMs / groups).toFixed(1)} ms of processor time each`;
  tell("before", "");
  const creation = await timed(() => sendAll({ origin, connections, request: put }, groups));
  tell(`${groups} groups created`, `${seconds(creation.tookMs)}, ${each(creation)}`);
  const resting = await timed(() => untilAllRest(cluster));
  tell("until all rest", `${seconds(resting.tookMs)}, ${each(resting)}`);
  const before = await read(cluster);
  const rest = await timed(() => sleep(restMs));
  const after = await read(cluster);
  const work = `${rest.processorMs.toFixed(0)} ms of processor time`;
  tell(`at rest, in ${seconds(restMs)}`, `${changesOf(before, after)}, ${work}`);
  const listing = await timed(() => countGroups(origin));
  const listed = `${listing.value} groups, ${listing.tookMs.toFixed(0)} ms`;
  tell("a list of all", `${listed}, ${changesOf(after, await read(cluster))}`);
  const chosen = Array.from({ length: Math.min(wokenGroups, groups) }, () => Math.floor(Math.random() * groups));
  const waking = await timed(() => Promise.all(chosen.map(async (group) => await timedRead(origin + pathOf(group)))));
  const [medianMs, slowestMs] = [quantile(waking.value, 0.5), Math.max(...waking.value)];
  tell(`${chosen.length} woken together`, `median ${medianMs.toFixed(0)} ms, slowest ${slowestMs.toFixed(0)} ms`);
}

interface Timed<Value> {
  readonly value: Value;
  readonly tookMs: number;
  /** Of workerd. */
  readonly processorMs: number;
}

async function timed<Value>(work: () => Promise<Value>): Promise<Timed<Value>> {
  const [startMs, startSeconds] = [performance.now(), serverSeconds()];
  const value = await work();
  return { value, tookMs: performance.now() - startMs, processorMs: (serverSeconds() - startSeconds) * 1000 };
}

async function timedRead(url: string): Promise<number> {
  const { value, tookMs } = await timed(async () => await fetch(url));
  const text = await value.text();
  if (!value.ok) throw new Error(`a group did not respond: ${text}`);
  return tookMs;
}

/** Waits until no object has done anything for a while. */
async function untilAllRest(cluster: LocalCluster): Promise<void> {
  for (let before = await read(cluster); ;) {
    await sleep(lookMs);
    const after = await read(cluster);
    if (JSON.stringify(before) === JSON.stringify(after)) return;
    before = after;
  }
}

/** What all objects have done since the start. */
async function read(cluster: LocalCluster): Promise<Activity> {
  // An object without a node, so that this wakes no group.
  const object = await cluster.object("activity", "none");
  return await (await object.fetch(internalOrigin + wholeActivityPath)).json();
}

function changesOf(before: Activity, after: Activity): string {
  const calls = after.requests - before.requests;
  return `${calls} calls, ${after.alarmsFired - before.alarmsFired} alarms fired, ${after.alarmsPending} alarms set`;
}

async function countGroups(origin: string): Promise<number> {
  let [count, cursor]: [number, string | null] = [0, ""];
  while (cursor !== null) {
    const response = await fetch(`${origin}/v1/groups?limit=1000&cursor=${cursor}`);
    const page = (await response.json()) as { readonly groups: readonly unknown[]; readonly cursor: string | null };
    count += page.groups.length;
    cursor = page.cursor;
  }
  return count;
}

/** Also prints the memory of workerd. */
function tell(what: string, result: string): void {
  const megabytes = `${(workerdBytes() / 1_000_000).toFixed(0)} MB`;
  console.log(`${what.padEnd(24)}${megabytes.padStart(8)}  ${result}`);
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(0)} s`;
}
