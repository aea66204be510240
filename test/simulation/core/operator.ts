/** An operator that keeps all nodes in the group: it removes nodes that lost their storage, and adds missing ones. */

import type { ChangeRequest, RequestedChange } from "../../../src/node/protocol/membership.ts";
import { members } from "../../../src/raft/configuration.ts";
import type { MemberChange, NodeId } from "../../../src/raft/entry.ts";
import type { Instance } from "./instance.ts";
import { isLost } from "./possible-configurations.ts";
import type { Setup } from "./setup.ts";
import type { SimulatedNode } from "./simulated-node.ts";

/** The mean interval between two checks, in election timeouts. */
const everyTimeouts = 2;
/** The timeout of a request, in election timeouts. */
const patience = 6;

export class Operator {
  private readonly setup: Setup;
  private readonly nodes: readonly SimulatedNode[];
  private stopped = false;
  /** The last request, until it has ended or can no longer take effect. */
  private asked: ChangeRequest | null = null;
  private requests = 0;

  constructor(setup: Setup, nodes: readonly SimulatedNode[]) {
    this.setup = setup;
    this.nodes = nodes;
  }

  start(): void {
    const { world, random, settings } = this.setup;
    world.after(random.faults.exponential(everyTimeouts * settings.options.electionMaxMs), () => {
      if (this.stopped) return;
      this.look();
      this.start();
    });
  }

  /** Sends no more requests. */
  stop(): void {
    this.stopped = true;
  }

  /** The possible effect of the last request. */
  get pending(): readonly MemberChange[] {
    return (this.asked?.changes ?? []).map((change): MemberChange => {
      const { id } = change;
      if (change.action === "add" && change.promote) return { type: "addPromotable", id };
      if (change.action === "remove") return { type: "remove", id };
      const votes = change.action === "promote" || (change.action === "add" && change.role === "voter");
      return { type: votes ? "addVoter" : "addLearner", id };
    });
  }

  /** Removes a member, unless the group refuses that. */
  remove(node: SimulatedNode): void {
    // While a node is lost, the others must stay members.
    if (this.nodes.some((each) => isLost(this.setup, each))) return;
    const force = this.setup.random.faults.chance(0.5);
    this.request({ changes: [{ action: "remove", id: node.id }], force });
  }

  private look(): void {
    const { random } = this.setup;
    const leader = this.leader();
    if (leader === null) return;
    const present = members(leader.driver?.raft.configuration ?? this.setup.checks.committedLog.configuration);
    for (const node of random.faults.shuffle(this.nodes)) {
      if (!present.includes(node.id)) return this.request({ changes: [this.addition(node.id)], force: true });
      if (node.instance?.place?.standing === "fenced" && isLost(this.setup, node)) {
        return this.request({ changes: [{ action: "remove", id: node.id }], force: true });
      }
    }
  }

  private addition(id: NodeId): RequestedChange {
    const { faults } = this.setup.random;
    const [role, promote] = faults.pick([
      ["voter", false],
      ["learner", true],
      ["learner", true],
      ["learner", false],
    ] as const);
    return { action: "add", id, role, promote };
  }

  private request(request: ChangeRequest): void {
    const { world, settings, random } = this.setup;
    const leader = this.leader();
    if (leader === null || this.asked !== null) return;
    this.requests += 1;
    const { requests } = this;
    const told = request.changes.map(({ action, id }) => `${action} ${id}`).join(", ");
    world.note("operator", `asks ${leader.watched.node}: ${told}${request.force ? ", by force" : ""}`);
    this.asked = request;
    const end = (how: string): void => {
      if (this.requests !== requests || this.asked === null) return;
      this.asked = null;
      world.note("operator", `hears: ${how}`);
      world.count(`asked to ${request.changes[0]?.action ?? "change nothing"}: ${how}`);
    };
    const timeoutMs = patience * settings.options.electionMaxMs;
    const delayMs = random.faults.exponential(settings.network.latencyMs);
    world.after(delayMs, () => {
      leader.place?.change(request, timeoutMs, (ended) => {
        if (ended.done) end("done");
        // A request with unknown outcome may still be on its way.
        else if (!ended.ambiguous) end(ended.code);
      });
    });
    world.after(2 * timeoutMs + 2 * settings.network.callTimeoutMs, () => end("nothing"));
  }

  private leader(): Instance | null {
    const leaders = this.nodes.flatMap(({ instance }) => (instance?.driver?.raft.role === "leader" ? [instance] : []));
    return leaders.length === 0 ? null : this.setup.random.faults.pick(leaders);
  }
}
