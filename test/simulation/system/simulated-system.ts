/** The simulated product with its clients, and the actions that steps need. */

import type { Node } from "../../../src/node/node.ts";
import type { Configuration } from "../../../src/raft/configuration.ts";
import type { Connection } from "../../harness/workloads/caller.ts";
import type { Workload } from "../../harness/workloads/workload.ts";
import { Random } from "../core/random.ts";
import { Client } from "./client.ts";
import { Deployment } from "./deployment.ts";
import type { Runtime } from "./exchange.ts";
import { Network } from "./network.ts";
import { RecoveredHistories } from "./recovered-histories.ts";
import type { RecordedRequest } from "./record.ts";
import { RepairAudit } from "./repair-audit.ts";
import type { StreamedPuts } from "./steps/streams.ts";
import type { Settings } from "./settings.ts";
import { Timeline } from "./timeline.ts";
import type { TraceHash } from "./trace-hash.ts";
import { Watcher } from "./watcher.ts";

export class SimulatedSystem {
  readonly settings: Settings;
  readonly timeline = new Timeline();
  readonly network: Network;
  readonly deployment: Deployment;
  readonly runtime: Runtime;
  readonly record: RecordedRequest[] = [];
  readonly clients: Client[] = [];
  readonly watchers: Watcher[] = [];
  readonly streams: StreamedPuts[] = [];
  readonly workloads: { readonly workload: Workload; readonly hasEnded: () => boolean }[] = [];
  readonly recoveredHistories = new RecoveredHistories();
  /** Null unless the run has settings of its own for repairs. */
  readonly repairs: RepairAudit | null;
  private readonly undo: (() => void)[];
  private markers = 0;
  private sharedIsolate: number | null = null;

  constructor(settings: Settings, trace: TraceHash) {
    this.settings = settings;
    const { timeline } = this;
    const { seed, members, timing, format, repair, commitMs } = settings;
    const network = new Network(new Random(seed, "network"), settings.network);
    const vars = {
      RAFT_MEMBERS: members,
      RAFT_PROFILE: "simulated",
      RAFT_TIMINGS: { simulated: timing },
      ...(format !== undefined && { RAFT_FORMAT: format }),
      ...(repair !== undefined && { RAFT_REPAIR: repair ?? undefined }),
    };
    this.deployment = new Deployment({ seed, timeline, network, vars, commitMs });
    this.deployment.onNote = (actor, what) => trace.note(timeline.nowMs, actor, what);
    this.network = network;
    this.runtime = this.deployment.runtime;
    this.undo = [this.recoveredHistories.listen()];
    this.repairs = settings.repair ? new RepairAudit(this.runtime, this.deployment, settings.repair) : null;
    if (this.repairs !== null) this.undo.push(this.repairs.listen());
    this.newIsolate();
    this.newIsolate();
  }

  close(): void {
    this.deployment.close();
    for (const undo of this.undo) undo();
  }

  /** Returns a value that no request has written before. */
  mark(): string {
    this.markers += 1;
    return `m${this.markers}`;
  }

  newIsolate(): void {
    this.deployment.startIsolate();
  }

  /** A client of one of the two newest isolates. */
  newClient(random: Random): Client {
    return this.clientOf(this.sharedIsolate ?? this.pickIsolate(random));
  }

  /** A connection for the shipped client. When its isolate has ended, another one gets its requests. */
  connect(random: Random): Connection {
    const client = this.newClient(random);
    const { url, fetch } = client.connection();
    return {
      url,
      fetch: (address, init) => {
        if (!client.isolate.actor.alive) client.isolate = this.deployment.isolates.at(-1) ?? client.isolate;
        return fetch(address, init);
      },
    };
  }

  /** Gives all clients that `come` creates the same isolate. */
  shareIsolate<Result>(random: Random, come: () => Result): Result {
    this.sharedIsolate = this.pickIsolate(random);
    try {
      return come();
    } finally {
      this.sharedIsolate = null;
    }
  }

  private pickIsolate(random: Random): number {
    // On the network, many requests meet an isolate that knows nothing.
    if (this.timeline.rules !== null && random.chance(0.3)) this.newIsolate();
    return this.deployment.isolates.length - 1 - random.below(2);
  }

  clientOf(position: number): Client {
    const isolate = this.deployment.isolates[position];
    if (isolate === undefined) throw new Error(`there is no isolate ${position}`);
    const client = new Client(`client${this.clients.length + 1}`, isolate, this.runtime, this.record);
    this.clients.push(client);
    return client;
  }

  watch(client: Client, prefix: string): void {
    const watcher = new Watcher(client, prefix, this.runtime);
    this.watchers.push(watcher);
    void watcher.watch();
  }

  /** The ids of all nodes of the default group that have an object. */
  get ids(): string[] {
    const names = [...this.deployment.objects.keys()].filter((name) => name.startsWith("default/"));
    const ids = names.map((name) => name.slice(name.indexOf("/") + 1));
    // The record of a group's members has an object, too.
    return ids.filter((id) => /^[nr]\d/.test(id)).toSorted();
  }

  node(id: string): Node | null {
    return this.deployment.object(id).node;
  }

  /** The leader of the latest term. */
  get leader(): string | null {
    const leading = this.ids.filter((id) => this.node(id)?.driver.raft.role === "leader");
    const termOf = (id: string): number => this.node(id)?.driver.raft.term ?? 0;
    return leading.toSorted((one, other) => termOf(other) - termOf(one))[0] ?? null;
  }

  /** The leader's configuration. Null without a leader. */
  get configuration(): Configuration | null {
    const { leader } = this;
    return leader === null ? null : (this.node(leader)?.driver.raft.configuration ?? null);
  }

  /** Returns a node, preferably the leader, or one that serves a watch, is isolated, or is about to be promoted. */
  pickNode(random: Random): string {
    const { leader, ids } = this;
    const serving = ids.filter((id) => (this.node(id)?.driver.subscriptions.count ?? 0) > 0);
    const lonely = ids.filter((id) =>
      this.others(id, false).every((other) => this.network.isCut(other, `default/${id}`)),
    );
    const coming = this.configuration?.promoting ?? [];
    const matters = [leader === null ? [] : [leader], serving, lonely, coming, ids].filter((some) => some.length > 0);
    return random.pick(random.pick(matters));
  }

  /** Whether all running nodes are quiescent. */
  get isAtRest(): boolean {
    return this.ids.every((id) => this.node(id)?.driver.raft.quiescent ?? true);
  }

  /** The names of all other objects, and with `all` those of the isolates. */
  others(id: string, all: boolean): string[] {
    const nodes = [...this.deployment.objects.keys()].filter((name) => name !== `default/${id}`);
    return all ? [...nodes, ...this.deployment.isolates.map(({ name }) => name)] : nodes;
  }

  /** Advances time until the condition holds, by at most `mostMs`. Returns whether it holds. */
  async until(holds: () => boolean, mostMs: number): Promise<boolean> {
    return await this.timeline.run(this.timeline.nowMs + mostMs, holds);
  }

  async pass(durationMs: number): Promise<void> {
    await this.timeline.run(this.timeline.nowMs + durationMs);
  }

  /** Ends all faults of the network, the objects and the alarms. */
  heal(): void {
    this.deployment.heal();
  }
}
