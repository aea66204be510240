/** The connection of a watcher to a node, with messages in order until it breaks. */

import type { Connection } from "../../../../src/node/turn/subscriptions.ts";
import type { Instance } from "../instance.ts";
import type { Setup } from "../setup.ts";
import type { SimulatedNode } from "../simulated-node.ts";

export interface WatchReader {
  readonly id: string;
  take(message: Uint8Array | string): void;
  /** Called when the connection has ended. */
  over(): void;
}

export type ConnectionKind = "stream" | "socket";

/** The interval at which a node with open streams checks the time. */
const lookMs = 1000;
/** Later messages arrive later. */
const leastGapMs = 0.001;

export class WatchConnection {
  private readonly setup: Setup;
  private readonly node: SimulatedNode;
  private readonly reader: WatchReader;
  private readonly slownessMs: number;
  private readonly kind: ConnectionKind | null;
  private pendingBytes = 0;
  /** The state from which another instance resumes, as of the last message. */
  private kept: Uint8Array | null = null;
  private instance: Instance | null = null;
  private leave: (() => void) | null = null;
  private isOpen = true;
  private arrivedAtMs = 0;

  /**
   * @param slownessMs the mean time that the reader needs for a message
   * @param kind a socket survives an eviction, and only a stream keeps a timer; null for a connection that does both
   */
  constructor(
    setup: Setup,
    node: SimulatedNode,
    reader: WatchReader,
    slownessMs: number,
    kind: ConnectionKind | null = null,
  ) {
    this.setup = setup;
    this.node = node;
    this.reader = reader;
    this.slownessMs = slownessMs;
    this.kind = kind;
  }

  /** Called when an instance of the node serves it. */
  begin(instance: Instance, request: Uint8Array): void {
    if (!this.isOpen) return;
    this.instance = instance;
    this.node.connections.add(this);
    const hasBegun = instance.enter((driver) => {
      if (instance.mayServe() !== null) this.lost();
      else this.leave = driver.subscribe(request, this.connectionOf(instance), instance.nowMs);
    });
    if (!hasBegun) this.lost();
    else if (this.kind !== "socket") this.look(instance);
  }

  /** Called when another instance of the node resumes it from its saved state. */
  resume(instance: Instance): void {
    this.setup.world.count("watch resumed");
    if (this.kept === null) this.lost();
    else this.begin(instance, this.kept);
  }

  /** Closes the connection from the reader's side. */
  close(): void {
    this.isOpen = false;
    this.node.connections.delete(this);
    const { leave } = this;
    this.instance?.enter(() => leave?.());
  }

  /** The node was evicted from memory without a message. */
  evicted(): void {
    if (this.kind === "stream") this.lost();
  }

  /** Breaks the connection. Both sides notice that later. */
  lost(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.node.connections.delete(this);
    const { world, random, settings } = this.setup;
    world.after(random.clients.exponential(settings.options.electionMaxMs), () => {
      this.close();
      this.reader.over();
    });
  }

  private connectionOf(instance: Instance): Connection {
    const pendingBytes = (): number => this.pendingBytes;
    return {
      get pendingBytes() {
        return pendingBytes();
      },
      write: (message) => this.say(instance, message),
      end: () => instance.gate.output(() => this.arrive(() => this.reader.over())),
      breakOff: () => this.lost(),
      ...(this.kind !== "stream" && {
        keep: (resumption: Uint8Array) => {
          this.kept = resumption.slice();
        },
      }),
    };
  }

  private say(instance: Instance, message: Uint8Array | string): void {
    const said = typeof message === "string" ? message : message.slice();
    this.pendingBytes += said.length;
    instance.gate.output(() => {
      this.arrive(() => {
        this.pendingBytes -= said.length;
        this.reader.take(said);
      });
    });
  }

  /** Delivers an event after all earlier ones, or breaks the connection with it. */
  private arrive(what: () => void): void {
    const { world, network, random, settings } = this.setup;
    const line = network.line(this.node.id, this.reader.id);
    if (line.blocked || random.clients.chance(line.lossRate)) {
      this.lost();
      return;
    }
    const { latencyMs, jitterMs } = settings.network;
    const delayMs = latencyMs + random.clients.exponential(jitterMs + this.slownessMs);
    this.arrivedAtMs = Math.max(this.arrivedAtMs + leastGapMs, world.nowMs + delayMs);
    world.at(this.arrivedAtMs, () => {
      if (this.isOpen) what();
    });
  }

  private look(instance: Instance): void {
    this.setup.world.after(lookMs, () => {
      const isServing = this.isOpen && this.instance === instance;
      if (isServing && instance.enter((driver) => driver.turn(instance.nowMs))) this.look(instance);
    });
  }
}
