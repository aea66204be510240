/** A cluster with one process for each node, and the network between them. */

import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Random } from "../../simulation/core/random.ts";
import { bundleWorker, stopBundler } from "../../../src/tools/local/bundle.ts";
import { Leaderships } from "../smoke/leaderships.ts";
import { Network } from "./network.ts";
import { NodeHandle } from "./node-handle.ts";
import { logLimits, settingsOf } from "./node-settings.ts";
import type { ChaosOptions } from "./options.ts";
import { Reaper } from "./reaper.ts";
import { callAny, untilReady } from "./serving-nodes.ts";

export class ProcessCluster {
  readonly nodes: readonly NodeHandle[];
  readonly network: Network;
  readonly leaderships = new Leaderships();
  readonly keptEntries = logLimits.maxEntries;
  /** How many snapshots each node has installed. */
  readonly snapshots = new Map<string, number>();
  /** Called when a node reports that it leads. */
  onLeader: (node: string, term: number) => void = () => {};
  private readonly folder: string;

  private constructor(folder: string, nodes: readonly NodeHandle[], network: Network) {
    this.folder = folder;
    this.nodes = nodes;
    this.network = network;
  }

  static async make({ nodes: count, seed, mutant }: ChaosOptions): Promise<ProcessCluster> {
    const script = await bundleWorker("test/runtime/chaos/worker.ts");
    await stopBundler();
    const folder = mkdtempSync(join(tmpdir(), "durable-raft-chaos-"));
    const reaper = new Reaper(folder);
    const scriptPath = join(folder, "worker.mjs");
    writeFileSync(scriptPath, script);
    const network: Network = new Network(new Random(seed, "network"), (id) => urlOf(id));
    const address = await network.listen();
    // Other processes may reuse these addresses, so the nodes only serve requests with this word.
    const word = randomUUID();
    const place = { folder, network: address, word, scriptPath };
    const nodes = settingsOf(count, place, { CHAOS_MUTANT: mutant }).map(
      (settings) => new NodeHandle(settings, word, reaper, (line) => cluster.heard(settings.node, line)),
    );
    const urlOf = (id: string): string | null =>
      nodes.find((node) => node.id === id && node.state !== "down")?.url ?? null;
    const cluster = new ProcessCluster(folder, nodes, network);
    return cluster;
  }

  async startAll(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.start()));
  }

  /** Waits until each node knows a serving leader. Throws after `timeoutMs`. */
  untilReady(timeoutMs: number): Promise<void> {
    return untilReady(this.nodes, timeoutMs);
  }

  leader(): NodeHandle | undefined {
    return this.nodes.find(({ id }) => id === this.leaderships.newest()?.node);
  }

  /** The addresses of all processes that have ever run, because a client cannot know which of them are dead. */
  urls(): readonly string[] {
    return this.nodes.flatMap(({ url }) => (url === null ? [] : [url]));
  }

  /** Tries one process after another until a request succeeds; null if none does. */
  call(method: string, path: string, body?: unknown): Promise<unknown> {
    return callAny(this.urls(), method, path, body);
  }

  async stop(): Promise<void> {
    await this.network.close();
    await Promise.all(this.nodes.map((node) => node.kill()));
    rmSync(this.folder, { recursive: true, force: true });
  }

  private heard(id: string, line: string): void {
    const before = this.leaderships.terms;
    this.leaderships.see(line);
    const newest = this.leaderships.newest();
    if (newest !== undefined && this.leaderships.terms > before) this.onLeader(newest.node, newest.term);
    if (!line.includes('"event":"snapshot"') || !line.includes('"installed"')) return;
    this.snapshots.set(id, (this.snapshots.get(id) ?? 0) + 1);
  }
}
