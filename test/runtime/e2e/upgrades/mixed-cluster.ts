/** A group on this machine whose nodes run different releases, each behind a Worker of its own release. */

import { randomUUID } from "node:crypto";
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { existingHistory } from "../../../../src/tools/config/defaults.ts";
import { bundleWorker, stopBundler } from "../../../../src/tools/local/bundle.ts";
import { Network } from "../../chaos/network.ts";
import { type NodeServer, type NodeSettings, serveNode } from "../../chaos/node-server.ts";
import { settingsOf } from "../../chaos/node-settings.ts";
import { callAny, untilReady } from "../../chaos/serving-nodes.ts";
import { bundleReleased } from "../../../releases/bundle.ts";
import { Random } from "../../../simulation/core/random.ts";
import { Leaderships } from "../../smoke/leaderships.ts";
import { indexStatement } from "../../../harness/store-content.ts";
import { patience } from "../patience.ts";

export type Release = "released" | "present";

export class MixedNode {
  /** Where the Worker in front of this node takes requests, or took them last. */
  url: string | null = null;
  private readonly settings: NodeSettings;
  private readonly word: string;
  private readonly onLog: (line: string) => void;
  private server: NodeServer | null = null;

  constructor(settings: NodeSettings, word: string, onLog: (line: string) => void) {
    this.settings = settings;
    this.word = word;
    this.onLog = onLog;
  }

  get id(): string {
    return this.settings.node;
  }

  get isUp(): boolean {
    return this.server !== null;
  }

  /** Starts the node with the script at `scriptPath` and its stored state. Ends it first if it runs. */
  async start(scriptPath: string): Promise<void> {
    await this.stop();
    this.server = await serveNode({ ...this.settings, scriptPath }, this.onLog);
    this.url = `${this.server.url}/${this.word}`;
  }

  /** Every row of the state machine on this quiescent node's disk, with the index as it is after a merge. */
  rows(): readonly string[] {
    const copy = mkdtempSync(`${this.settings.statePath}-copy-`);
    cpSync(this.settings.statePath, copy, { recursive: true });
    const isDatabase = (path: string): boolean => path.endsWith(".sqlite") && !path.endsWith("metadata.sqlite");
    // The deployment's monitor has a database too.
    const databases = readdirSync(copy, { recursive: true, encoding: "utf8" })
      .filter(isDatabase)
      .map((path) => new DatabaseSync(join(copy, path)));
    const isNode = (one: DatabaseSync): boolean =>
      one.prepare("SELECT 1 FROM sqlite_master WHERE name = 'kv_meta'").get() !== undefined;
    const [database, ...others] = databases.filter(isNode);
    if (database === undefined || others.length > 0) throw new Error(`${this.id} must have exactly one node.`);
    database.exec(`CREATE TABLE kv_merged AS ${indexStatement}; DROP TABLE kv_keys`);
    database.exec("UPDATE kv_meta SET merged_position = last_position");
    const tables = database.prepare("SELECT name FROM sqlite_master WHERE type = 'table' AND name LIKE 'kv_%'").all();
    const rows = tables.flatMap(({ name }) =>
      database
        .prepare(`SELECT * FROM ${String(name)}`)
        .all()
        .map((row) => `${String(name)} ${JSON.stringify(row)}`),
    );
    for (const one of databases) one.close();
    return rows.toSorted();
  }

  async stop(): Promise<void> {
    const { server } = this;
    this.server = null;
    await server?.stop();
  }
}

export class MixedCluster {
  readonly nodes: readonly MixedNode[];
  readonly leaderships = new Leaderships();
  /** The logs of the nodes, in order. */
  readonly lines: string[] = [];
  private readonly folder: string;
  private readonly network: Network;

  private constructor(folder: string, network: Network, nodes: readonly MixedNode[]) {
    this.folder = folder;
    this.network = network;
    this.nodes = nodes;
  }

  /** Three nodes that do not run yet. */
  static async make(commit: string): Promise<MixedCluster> {
    const folder = mkdtempSync(join(tmpdir(), "durable-raft-upgrade-"));
    writeFileSync(scriptOf(folder, "released"), await bundleReleased(commit, folder));
    writeFileSync(scriptOf(folder, "present"), await bundleWorker("test/runtime/chaos/worker.ts"));
    await stopBundler();
    const urlOf = (id: string): string | null => nodes.find((node) => node.id === id && node.isUp)?.url ?? null;
    const network: Network = new Network(new Random(0), urlOf);
    const word = randomUUID();
    const place = { folder, network: await network.listen(), word, scriptPath: "" };
    const nodes = settingsOf(3, place, { CHAOS_MUTANT: "", RAFT_HISTORY: existingHistory }).map(
      (settings) => new MixedNode(settings, word, (line) => cluster.heard(line)),
    );
    const cluster = new MixedCluster(folder, network, nodes);
    return cluster;
  }

  /** Starts these nodes with a release, as a deploy does. */
  async deploy(release: Release, ...ids: readonly string[]): Promise<void> {
    const nodes = this.nodes.filter(({ id }) => ids.includes(id));
    await Promise.all(nodes.map((node) => node.start(scriptOf(this.folder, release))));
  }

  /** Waits until these nodes see a leader that serves. */
  async untilReady(...ids: readonly string[]): Promise<void> {
    const nodes = this.nodes.filter(({ id }) => ids.includes(id));
    await untilReady(nodes, patience.timeout);
  }

  urls(): readonly string[] {
    return this.nodes.flatMap(({ url }) => (url === null ? [] : [url]));
  }

  call(method: string, path: string, body?: unknown): Promise<unknown> {
    return callAny(this.urls(), method, path, body);
  }

  async stop(): Promise<void> {
    await this.network.close();
    await Promise.all(this.nodes.map((node) => node.stop()));
    rmSync(this.folder, { recursive: true });
  }

  private heard(line: string): void {
    this.lines.push(line);
    this.leaderships.see(line);
  }
}

function scriptOf(folder: string, release: Release): string {
  return join(folder, `${release}.mjs`);
}
