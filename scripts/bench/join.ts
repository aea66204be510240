/** Lets a new node join a large group while clients write. */

import { setTimeout as sleep } from "node:timers/promises";
import { internalHeader, internalOrigin, internalPath } from "../../src/protocol/calls.ts";
import { generateMembers } from "../lib/deployment.ts";
import type { LocalCluster } from "../lib/local-cluster.ts";
import { type Arena, withArena } from "./contestants.ts";
import { sendAll } from "./load.ts";
import { batch } from "./requests.ts";
import { SteadyWriters } from "./writers.ts";

interface JoinOptions {
  /** The number of keys in the group. */
  readonly keys: number;
  readonly valueBytes: number;
  /** The number of clients that write meanwhile, each one write at a time. */
  readonly connections: number;
  /** The number of voters before the new node joins. */
  readonly nodes: number;
}

export interface JoinFigures {
  readonly streamBytes: number;
  readonly streamMs: number;
  readonly writesPerSecond: { readonly before: number; readonly during: number };
}

const mebibyte = 1024 * 1024;
/** The log is so short that a new node needs a snapshot. */
const log = { keepEntries: 1000, keepBytes: mebibyte, maxEntries: 100_000, maxBytes: 64 * mebibyte };
const newcomer = "newcomer";
const batchPuts = 100;
const loadConnections = 8;
const withinMs = 600_000;

export async function measureJoin(options: JoinOptions): Promise<JoinFigures> {
  const members = generateMembers(options.nodes);
  return await withArena((arena) => measure(arena, options), { members, variables: { RAFT_LOG: log } });
}

async function measure({ raft, cluster }: Arena, options: JoinOptions): Promise<JoinFigures> {
  const { keys, valueBytes } = options;
  const request = batch(batchPuts, valueBytes, keys);
  await sendAll({ origin: raft.origin, connections: loadConnections, request }, Math.ceil(keys / batchPuts));
  const writers = new SteadyWriters(raft, options);
  await sleep(3000);
  const startedAtMs = performance.now();
  const before = writers.rate(startedAtMs - 2000, startedAtMs);
  await addLearner(raft.origin);
  const stream = await untilInstalled(cluster, startedAtMs);
  const during = writers.rate(startedAtMs, stream.endMs);
  await writers.stop();
  return { streamBytes: stream.bytes, streamMs: stream.endMs - stream.beginMs, writesPerSecond: { before, during } };
}

async function addLearner(origin: string): Promise<void> {
  const body = JSON.stringify({ id: newcomer, role: "learner" });
  const response = await fetch(`${origin}/v1/cluster/members?force=true`, { method: "POST", body });
  if (!response.ok) throw new Error(`the node could not be added: ${await response.text()}`);
  await response.arrayBuffer();
}

interface Stream {
  readonly bytes: number;
  readonly beginMs: number;
  readonly endMs: number;
}

/** Polls the new node's metrics until it has installed a snapshot, but rarely, because all nodes share one thread. */
async function untilInstalled(cluster: LocalCluster, startedAtMs: number): Promise<Stream> {
  for (let beginMs = startedAtMs; ;) {
    await sleep(100);
    const metrics = await readMetrics(cluster);
    const bytes = metric(metrics, 'durable_raft_snapshot_bytes_total{direction="received"');
    if (bytes === 0) beginMs = performance.now();
    const installed = metric(metrics, "durable_raft_snapshots_installed_total") > 0;
    if (installed) return { bytes, beginMs, endMs: performance.now() };
    if (performance.now() - startedAtMs > withinMs) throw new Error("no snapshot was installed within ten minutes");
  }
}

async function readMetrics(cluster: LocalCluster): Promise<string> {
  const object = await cluster.object(newcomer);
  const headers = { [internalHeader.group]: "default", [internalHeader.node]: newcomer };
  const response = await object.fetch(internalOrigin + internalPath.metrics, { method: "POST", headers });
  return await response.text();
}

/** The value of the first sample with the given labels; 0 if there is none. */
function metric(text: string, start: string): number {
  const [name = "", label = ""] = start.split("{");
  const line = text.split("\n").find((each) => each.startsWith(`${name}{`) && each.includes(label));
  return line === undefined ? 0 : Number(line.slice(line.lastIndexOf(" ") + 1));
}
