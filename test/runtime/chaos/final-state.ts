/** Checks the final state when all processes run again: all keys, watches and locks, and each node's copy. */

import { setTimeout as sleep } from "node:timers/promises";
import { clientTimeoutMs } from "./client-api.ts";
import { send } from "./http.ts";
import { keysOf, lastingKeys, type Round } from "./keys.ts";
import { locks } from "./lock-clients.ts";
import type { NodeHandle } from "./node-handle.ts";
import type { ProcessCluster } from "./process-cluster.ts";
import type { Record } from "./record.ts";
import { restApi } from "./rest-api.ts";
import type { Watcher } from "./watchers.ts";

type Cluster = Pick<ProcessCluster, "urls" | "call"> & { readonly nodes: readonly Pick<NodeHandle, "id" | "url">[] };

const withinMs = 60_000;
/** How long watchers may take to receive the last change, and abandoned locks to expire. */
const settleMs = 30_000;

/** Reads each key that was ever written, so that no acknowledged write can be missing. */
export async function readEverything(cluster: Cluster, rounds: readonly Round[], record: Record): Promise<void> {
  const calls = [
    ...lastingKeys.map((key) => ({ kind: "get", key }) as const),
    ...rounds.flatMap((round) => round.singles.map((key) => ({ kind: "get", key }) as const)),
    ...rounds.map(({ together }) => ({ kind: "list", keys: together }) as const),
  ];
  for (const [position, call] of calls.entries()) {
    for (const untilMs = performance.now() + withinMs; ;) {
      const url = cluster.urls()[position % cluster.nodes.length] ?? "";
      const invokedAtMs = performance.now();
      const result = await restApi.ask(url, call, null);
      record.add("end", call, invokedAtMs, performance.now(), result);
      if (result.kind === "answered") break;
      if (performance.now() > untilMs) throw new Error("the final reads got no response");
      await sleep(50);
    }
  }
}

/** Lists the watchers that did not receive the last change. */
export async function watchersBehind(cluster: Cluster, watchers: readonly Watcher[]): Promise<string[]> {
  const read = (await cluster.call("GET", "/v1/kv?limit=1")) as { readonly revision: number } | null;
  if (read === null) throw new Error("the read of the store's revision got no response");
  const { revision } = read;
  const reached = await Promise.all(watchers.map((watcher) => watcher.until(revision, settleMs)));
  return watchers.flatMap(({ id }, at) => {
    const through = reached[at] ?? 0;
    return through >= revision
      ? []
      : [`${id} received changes up to revision ${through}, but the store is at ${revision}`];
  });
}

/** Lists the locks that are still held although their holders have stopped renewing them. */
export async function heldLocks(cluster: Cluster): Promise<string[]> {
  const isHeld = async (lock: string): Promise<boolean> => {
    const answer = (await cluster.call("GET", `/v1/locks/${lock}`)) as { readonly held: boolean } | null;
    return answer?.held !== false;
  };
  let held = [...locks];
  for (const untilMs = performance.now() + settleMs; held.length > 0 && performance.now() < untilMs;) {
    await sleep(200);
    const answers = await Promise.all(held.map(isHeld));
    held = held.filter((_lock, at) => answers[at]);
  }
  return held;
}

/** Waits until each node has applied what the leader had. Returns the number of different states and of keys. */
export async function compareStates(
  cluster: Cluster,
  rounds: readonly Round[],
): Promise<{ readonly states: number; readonly keys: number }> {
  const keys = [...lastingKeys, ...rounds.flatMap(keysOf)];
  // Keys with a TTL still expire, so the states count only if all pages show the same revision.
  for (const untilMs = performance.now() + withinMs; performance.now() < untilMs;) {
    const position = await send("GET", `${cluster.urls()[0]}/v1/kv/${lastingKeys[0]}?format=json`);
    const index = typeof position === "object" ? String(position.headers["x-raft-index"]) : "0";
    const states = await Promise.all(cluster.nodes.map(({ id, url }) => pagesOf(url ?? "", id, index)));
    if (new Set(states.flat().map(({ revision }) => revision)).size > 1) continue;
    const contents = states.map((pages) => JSON.stringify(pages.flatMap(({ items }) => items)));
    return { states: new Set(contents).size, keys: keys.length };
  }
  throw new Error("the nodes never showed the same revision");
}

/** Reads all keys of a node's own state, with values and revisions. */
async function pagesOf(url: string, node: string, index: string): Promise<Page[]> {
  const pages: Page[] = [];
  const query = `consistency=stale&node=${node}&min_index=${index}&limit=1000&timeout=${clientTimeoutMs}ms`;
  for (let cursor: string | null = ""; cursor !== null;) {
    const page = JSON.parse(await untilAnswered(`${url}/v1/kv?${query}&cursor=${cursor}`, node)) as Page;
    pages.push(page);
    cursor = page.cursor;
  }
  return pages;
}

interface Page {
  readonly revision: number;
  readonly items: readonly unknown[];
  readonly cursor: string | null;
}

/** A node that was away may need time to catch up. */
async function untilAnswered(url: string, node: string): Promise<string> {
  for (const untilMs = performance.now() + settleMs; ;) {
    const answer = await send("GET", url);
    if (typeof answer === "object" && answer.status === 200) return answer.text;
    if (performance.now() > untilMs) {
      throw new Error(`${node} did not return its state: ${typeof answer === "object" ? answer.text : answer}`);
    }
    await sleep(200);
  }
}
