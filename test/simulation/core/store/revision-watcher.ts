/** A client that watches the small store, and changes its node only when the connection is lost. */

import { demand } from "../../../../src/tools/lab/checks/violation.ts";
import type { Instance } from "../instance.ts";
import type { Setup } from "../setup.ts";
import type { SimulatedNode } from "../simulated-node.ts";
import { decodeRevision, encodeRevision } from "./watched-machine.ts";
import { type ConnectionKind, WatchConnection, type WatchReader } from "./watch-connection.ts";

/** The number of election timeouts without a message after which it finally asks another node. */
const finalPatience = 8;

export class RevisionWatcher implements WatchReader {
  readonly id: string;
  private readonly setup: Setup;
  private readonly nodes: readonly SimulatedNode[];
  private readonly kind: ConnectionKind;
  private connection: WatchConnection | null = null;
  private toldRevision = 0;
  private attempts = 0;
  private node: SimulatedNode | null = null;

  constructor(id: string, setup: Setup, nodes: readonly SimulatedNode[]) {
    this.id = id;
    this.setup = setup;
    this.nodes = nodes;
    this.kind = setup.random.clients.pick(["stream", "socket"] as const);
  }

  start(): void {
    this.connect();
  }

  get isComplete(): boolean {
    return this.toldRevision === this.setup.checks.attempts.model.revision;
  }

  /** Describes where it watches, and its newest revision. */
  get state(): string {
    const { revision } = this.setup.checks.attempts.model;
    return `${this.id}, a ${this.kind} at ${this.node?.id} knows ${this.toldRevision} of ${revision}`;
  }

  /** Asks another node from now on whenever it is behind for long, as some nodes stay out of reach. */
  settleDown(): void {
    if (!this.isComplete) this.connect();
    const { world, settings } = this.setup;
    world.after(finalPatience * settings.options.electionMaxMs, () => this.settleDown());
  }

  take(bytes: Uint8Array | string): void {
    const revision = typeof bytes === "string" ? 0 : decodeRevision(bytes);
    const { revision: newest } = this.setup.checks.attempts.model;
    demand(
      revision > this.toldRevision && revision <= newest,
      "watches",
      () => `${this.id} is told of ${revision} after ${this.toldRevision}; ${newest} is committed`,
    );
    this.toldRevision = revision;
    this.setup.world.count("watch revision");
  }

  over(): void {
    this.connect();
  }

  /** Asks a node that first confirms how new its state is, as the Worker does. */
  private connect(): void {
    const { world, random, network, settings } = this.setup;
    const { electionMaxMs } = settings.options;
    const node = random.clients.pick(this.nodes);
    this.node = node;
    this.attempts += 1;
    const attempt = this.attempts;
    let isOpen = false;
    const tryAgain = (): void => {
      if (attempt === this.attempts && !isOpen) this.connect();
    };
    const open = (instance: Instance): void => {
      if (attempt !== this.attempts || node.instance !== instance) return;
      isOpen = true;
      world.note(this.id, `watches at ${node.id} from ${this.toldRevision} on`);
      this.connection?.close();
      this.connection = new WatchConnection(this.setup, node, this, 0, this.kind);
      this.connection.begin(instance, encodeRevision(this.toldRevision));
    };
    const ask = (instance: Instance): void => {
      const expiresAtMs = instance.nowMs + electionMaxMs;
      const prove = instance.ask.bind(instance);
      prove(
        (driver) => driver.reads.query(null, "linearizable", expiresAtMs, instance.nowMs),
        (outcome) => outcome.done && open(instance),
      );
    };
    network.travel(
      this.id,
      node.id,
      () => node.deliver(ask, () => {}),
      () => {},
    );
    world.after(2 * electionMaxMs, tryAgain);
  }
}
