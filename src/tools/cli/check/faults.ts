/**
 * Transfers the leadership and restarts nodes while clients work.
 *
 * Each fault is measured by how long the clients of the `Workload` get no write acknowledged.
 */

import { formatDuration } from "../../../support/format.ts";
import { settledState } from "./nodes.ts";
import type { Scratch } from "./scratch.ts";
import type { FaultRow } from "./verdict.ts";
import type { Workload } from "./workload.ts";

export type FaultKind = "transfer" | "follower" | "leader" | "all";

export const faultsOfRound: readonly FaultKind[] = ["transfer", "follower", "leader", "transfer", "all"];

/**
 * How long the group may accept no write after a fault. It allows for two elections with a timeout of 10 s, the
 * `electionLimitMs` of the profile `world`.
 */
const maxPauseMs = 20_000;

/**
 * Causes a fault, and waits until a write that began after it is acknowledged. Returns the longest time between two
 * acknowledgements meanwhile, or undefined if the group has too few nodes for the fault.
 */
export async function injectFault(kind: FaultKind, scratch: Scratch, load: Workload): Promise<FaultRow | undefined> {
  const startMs = performance.now();
  const fault = await cause(kind, scratch);
  if (fault === undefined) return undefined;
  const causedMs = performance.now();
  while (!load.acknowledged.some(({ invokedAtMs }) => invokedAtMs > causedMs)) {
    if (performance.now() > causedMs + maxPauseMs) {
      throw new Error(`No write succeeded for ${formatDuration(maxPauseMs)} after the ${fault}. ${load.lastError}`);
    }
    await scratch.wait(50);
  }
  const times = [startMs, ...load.acknowledged.map(({ atMs }) => atMs).filter((atMs) => atMs > startMs)];
  return { fault, pause_ms: Math.round(Math.max(...times.map((atMs, at) => atMs - (times[at - 1] ?? atMs)))) };
}

async function cause(kind: FaultKind, scratch: Scratch): Promise<string | undefined> {
  const { leader, nodes } = await settledState(scratch);
  const reachable = nodes.filter((node) => node.reachable);
  const followers = reachable.filter(({ id, member }) => id !== leader && member === "voter");
  const follower = followers[Math.floor(Math.random() * followers.length)]?.id;
  if (kind === "all") {
    await Promise.all(reachable.map(({ id }) => scratch.callNode(id, "restart")));
    return "restart of all nodes";
  }
  const node = kind === "leader" ? (leader ?? undefined) : follower;
  if (node === undefined) return undefined;
  if (kind !== "transfer") {
    await scratch.callNode(node, "restart");
    return `restart of the ${kind} ${node}`;
  }
  await transfer(scratch, node);
  return `transfer to ${node}`;
}

/**
 * Retries a failed transfer. The leader gives a transfer up after one election timeout, and a single late call can
 * exceed that.
 */
async function transfer(scratch: Scratch, to: string): Promise<void> {
  await scratch.retry(async () => {
    await scratch.admin.transferLeadership(to, { signal: scratch.signal });
    if ((await settledState(scratch)).leader !== to) throw new Error(`${to} does not lead after a transfer to it.`);
  });
}
