/** The membership of an instance: the real validator and administration in a simulated host. */

import { RemovalCheck } from "../../../src/node/membership/peer-probes.ts";
import type { Refusal } from "../../../src/node/protocol/calls.ts";
import type { ChangeRequest, JoinRequest, MembershipStatus } from "../../../src/node/protocol/membership.ts";
import { Administration, type Ended } from "../../../src/node/membership/administration.ts";
import { GroupMembership } from "../../../src/node/membership/group-membership.ts";
import type { Driver } from "../../../src/node/turn/driver.ts";
import { decideJoin, joinRefusal } from "../../../src/node/membership/bootstrap.ts";
import type { MembershipStorage } from "../../../src/node/membership/membership-storage.ts";
import type { Configuration } from "../../../src/raft/configuration.ts";
import { demand } from "../../../src/tools/lab/checks/violation.ts";
import { Correspondence } from "./correspondence.ts";
import { intercept } from "./disk/recording-storage.ts";
import type { Instance } from "./instance.ts";
import type { Reply } from "./network.ts";
import type { SimulatedNode } from "./simulated-node.ts";

export class PlaceInGroup {
  /** The connection to its peers. */
  readonly correspondence: Correspondence;
  private readonly instance: Instance;
  private readonly node: SimulatedNode;
  private readonly belonging: GroupMembership;
  private readonly inquiry = new RemovalCheck();
  /** The indexes of the configurations that its administration is about to confirm. */
  private readonly inForceAt = new WeakMap<Configuration, number>();
  private running: { readonly driver: Driver; readonly administration: Administration } | null = null;

  constructor(instance: Instance, node: SimulatedNode, membership: MembershipStorage) {
    this.instance = instance;
    this.node = node;
    this.belonging = new GroupMembership(membership, instance.stored, {
      view: () => {
        const { role, term, leader, log } = this.driver.raft;
        return { term, leads: role === "leader", leader, appliedIndex: log.appliedIndex };
      },
      onDeleted: () => {},
      invite: () => Promise.resolve(),
      onRetired: ({ standing, reason }) => {
        node.note(() => `is ${standing}: ${reason}`);
        node.setup.world.count(`node ${standing}`);
        this.running?.driver.membershipEnded(instance.nowMs);
      },
      listedHint: () => undefined,
    });
    this.correspondence = new Correspondence(instance, node, this.belonging.frameValidator);
  }

  /** Called when the driver runs. */
  begin(driver: Driver): void {
    this.running = { driver, administration: this.administrationOf(driver) };
  }

  /** Returns the membership status, as far as this node knows it. */
  get standing(): MembershipStatus {
    return this.belonging.status;
  }

  /** Applies a new configuration. Returns whether this node may start elections in it. */
  configured(configuration: Configuration): boolean {
    return this.belonging.configured(configuration);
  }

  /** The reason why a node that is not a member refuses clients; null for a member. */
  outsider(): Refusal | null {
    const { standing } = this;
    if (standing === "member") return null;
    return { code: standing === "superseded" ? "fenced" : standing, message: standing, ambiguous: false };
  }

  /** Handles a client's request. A node that may have missed its own removal asks its peers, as the real one does. */
  inquire({ raft }: Driver): void {
    if (!this.inquiry.isDue(raft, this.instance.nowMs)) return;
    for (const { id } of this.belonging.members) {
      if (id === raft.id) continue;
      this.inquiry.asked();
      void this.correspondence.call(id, []).then(({ result }) => {
        this.inquiry.ended(result === "ok" || result === "refused" ? this.instance.nowMs : null);
      });
    }
  }

  /** Changes the members, as an operator requests. Never settles once the instance has ended. */
  change(request: ChangeRequest, timeoutMs: number, ended: (how: Ended) => void): void {
    this.instance.enter(() => {
      this.running?.administration.change(request, timeoutMs).then(
        (how) => {
          if (!this.instance.alive) return;
          this.instance.gate.output(() => {
            if (how.done) this.requireEstablished(how.body);
            ended(how);
          });
        },
        (error: unknown) => this.instance.caught(error),
      );
    });
  }

  /** Handles a leader's request to prepare for membership. */
  join(request: JoinRequest, answer: (reply: Reply) => void): void {
    // The instance has crashed while it started.
    if (this.running === null) return;
    const { node, instance, standing } = this;
    const { groupId } = instance.stored.identity;
    const { appliedIndex, lastIndex } = this.driver.raft.log;
    const claim = decideJoin({ groupId, standing, appliedIndex, lastIndex }, request);
    const say = (by: Instance, what: unknown): void => {
      const bytes = new TextEncoder().encode(JSON.stringify(what));
      by.gate.output(() => answer({ refused: false, bytes }));
    };
    if (claim !== "keep" && claim !== "replace") {
      say(instance, { code: "node_in_use", message: joinRefusal(claim, node.id) });
      return;
    }
    if (claim === "keep" && !instance.write(() => this.belonging.askedAgain(request))) return;
    const joined = claim === "keep" ? instance : node.join(request);
    say(joined, { storageId: joined.stored.identity.storageId });
  }

  /** Once a change is confirmed, every majority of its voters can continue, even if all others fail. */
  private requireEstablished(configuration: Configuration): void {
    const { node } = this;
    const index = this.inForceAt.get(configuration);
    // A leader that removed itself cannot check this.
    if (index === undefined) return;
    const established = node.setup.checks.committedLog.isEstablished(index);
    demand(established, "answered changes", () => `${node.id} answers a change that only a minority knows`);
  }

  private get driver(): Driver {
    if (this.running === null) throw new Error("the instance has not started");
    return this.running.driver;
  }

  private administrationOf(driver: Driver): Administration {
    const { instance, node } = this;
    // Starts a read, and does not wait for its result.
    const query: Driver["reads"]["query"] = (...inputs) => {
      const outcome = driver.reads.query(...inputs);
      outcome.catch((error: unknown) => instance.caught(error));
      return outcome;
    };
    const confirm: Driver["proposals"]["confirm"] = (...inputs) => {
      const { configuration, log } = driver.raft;
      this.inForceAt.set(configuration, log.appliedIndex);
      return driver.proposals.confirm(...inputs);
    };
    return new Administration({
      driver: intercept(driver, {
        reads: intercept(driver.reads, { query }),
        proposals: intercept(driver.proposals, { confirm }),
      }),
      membership: {
        identity: this.belonging.identity,
        joinRequest: (appliedIndex, force) => {
          node.setup.world.expectPromises();
          return this.belonging.joinRequest(appliedIndex, force);
        },
      },
      events: { transferEnded: () => {} },
      environment: {
        clock: {
          nowMs: () => {
            node.setup.world.expectPromises();
            return instance.nowMs;
          },
        },
        join: ({ id }, request) => this.correspondence.join(id, request),
      },
    });
  }
}
