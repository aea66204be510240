/**
 * The nodes of a group in memory, with the messages between them.
 *
 * Nothing is delivered by itself. A message stays in `network` until a scenario or a test takes it out, and decides
 * whether it arrives. The `witness` checks the invariants of Raft for each message and after each action.
 */

import type { NodeId } from "../../../raft/entry.ts";
import type { Message } from "../../../raft/message.ts";
import { InvariantChecker } from "../checks/invariant-checker.ts";
import type { Host } from "./host.ts";

export class Network<Node extends Host> {
  readonly nodes = new Map<NodeId, Node>();
  readonly witness = new InvariantChecker();
  /** The messages in flight, in the order in which they were sent. */
  network: Message[] = [];
  nowMs = 0;
  private readonly cuts = new Set<string>();
  private contexts = 0;

  node(id: NodeId): Node {
    const found = this.nodes.get(id);
    if (found === undefined) throw new Error(`no node ${id}`);
    return found;
  }

  get running(): Node[] {
    return [...this.nodes.values()].filter(({ down }) => !down);
  }

  /** Runs an action on one node, and checks all invariants after it. */
  act<T>(id: NodeId, action: (node: Node) => T): T {
    const node = this.node(id);
    node.nowMs = this.nowMs;
    const result = action(node);
    this.witness.looks(node);
    return result;
  }

  /**
   * Returns the context of a new read, which is the number that identifies it. The checker expects the read to see all
   * that is committed by now.
   */
  beginRead(): number {
    this.contexts += 1;
    this.witness.readBegins(this.contexts);
    return this.contexts;
  }

  /** Checks a message that leaves a node, and passes it to the network. */
  send(message: Message): void {
    this.witness.leaves(message);
    this.network.push(message);
  }

  /** Removes messages from the network. The caller may put them back. */
  hold(which: (message: Message) => boolean): Message[] {
    const delayed = this.network.filter(which);
    this.network = this.network.filter((message) => !which(message));
    return delayed;
  }

  put(...messages: readonly Message[]): void {
    this.network.push(...messages);
  }

  /** Cuts one direction of a link. */
  cut(from: NodeId, to: NodeId): void {
    this.cuts.add(`${from}>${to}`);
  }

  /** Cuts all links between these nodes and the others. */
  partition(...ids: readonly NodeId[]): void {
    for (const inside of ids) {
      for (const outside of this.nodes.keys()) {
        if (ids.includes(outside)) continue;
        this.cut(inside, outside);
        this.cut(outside, inside);
      }
    }
  }

  mend(from: NodeId, to: NodeId): void {
    this.cuts.delete(`${from}>${to}`);
  }

  heal(): void {
    this.cuts.clear();
  }

  isCut({ from, to }: Pick<Message, "from" | "to">): boolean {
    return this.cuts.has(`${from}>${to}`);
  }
}
