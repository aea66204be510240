/** Checks each change that a repair proposes, and keeps the faults that only a repair ends. */

import type { Repair } from "../../../src/support/settings/env.ts";
import { maxAttempts } from "../../../src/node/membership/repair-plan.ts";
import { isWhole, repairStateOf } from "../../../src/node/storage/repair-state.ts";
import { wholeGroup } from "../../../src/raft/configuration.ts";
import type { Core, Proposal } from "../../../src/raft/core.ts";
import type { ConfigurationChange, MemberChange } from "../../../src/raft/entry.ts";
import { Leader } from "../../../src/raft/leader.ts";
import { patchMethod, type Undo } from "../core/patch.ts";
import { demand } from "./breach.ts";
import type { Deployment } from "./deployment.ts";
import type { Runtime } from "./exchange.ts";

interface Proposed {
  readonly index: number;
  readonly term: number;
  readonly atMs: number;
  readonly byRepair: boolean;
  /** Whether the group knew of a missing node. */
  readonly wasDamaged: boolean;
}

export class RepairAudit {
  /** The nodes of the default group that never respond again. */
  readonly dead = new Set<string>();
  /** The storages that were deleted. */
  readonly wiped = new Set<string>();
  readonly sickRegions = new Set<string>();
  /** Whether all objects that a repair creates are dead. */
  isBarren = false;
  /** Called after each proposal of a repair. */
  readonly onStep = new Set<(leader: string) => void>();
  private readonly proposed: Proposed[] = [];
  private readonly runtime: Runtime;
  private readonly deployment: Deployment;
  private readonly settings: Repair;

  constructor(runtime: Runtime, deployment: Deployment, settings: Repair) {
    this.runtime = runtime;
    this.deployment = deployment;
    this.settings = settings;
    runtime.network.lastingRules.add(({ from, to }) =>
      this.isGone(from) || this.isGone(to) ? { kind: "lost", noticedAfterMs: this.noticedAfterMs } : null,
    );
  }

  /** When a caller gets an error for a call to a dead node. Null: the call hangs. */
  noticedAfterMs: number | null = 5;

  get hasOperatorActed(): boolean {
    return this.proposed.some(({ byRepair }) => !byRepair);
  }

  /** Whether a lasting fault affects the object or isolate of this name. */
  isGone(name: string): boolean {
    const [group, id = ""] = name.split("/");
    const isDead = group === "default" && (this.dead.has(id) || (this.isBarren && id.startsWith("r")));
    return isDead || this.sickRegions.has(this.deployment.hints.get(name) ?? "");
  }

  endFaults(): void {
    this.dead.clear();
    this.sickRegions.clear();
    this.isBarren = false;
  }

  listen(): Undo {
    return patchMethod(Leader.prototype, "proposeChange", (self, [change, nowMs], original) => {
      const proposal = original(change, nowMs) as Proposal;
      const core = self["raft"] as Core;
      if (!proposal.accepted || !this.runtime.timeline.current.name.startsWith("default/")) return proposal;
      const { changes } = change as ConfigurationChange;
      const byRepair = changes.some(({ id }) => id === wholeGroup);
      try {
        if (byRepair) this.check(self as unknown as Leader, core, changes);
      } catch (error) {
        // The check reads the log. That ends an instance that was replaced, whose proposal is never stored.
        this.runtime.timeline.caught(error);
      }
      const wasDamaged = !isWhole(repairStateOf(core.configuration));
      this.proposed.push({ ...proposal, atMs: this.runtime.timeline.nowMs, byRepair, wasDamaged });
      if (byRepair) for (const listener of this.onStep) listener(core.id);
      return proposal;
    });
  }

  private check(leader: Leader, core: Core, changes: readonly MemberChange[]): void {
    const idsOf = (wanted: MemberChange["type"]): string[] =>
      changes.filter(({ type, id }) => type === wanted && id !== wholeGroup).map(({ id }) => id);
    const [added, promoted, removed] = [idsOf("addLearner"), idsOf("addVoter"), idsOf("remove")];
    this.checkAttempts();
    if (added.length + promoted.length + removed.length === 0) return;
    const { voters, learners } = core.configuration;
    const after = [...voters.filter((id) => !removed.includes(id)), ...promoted];
    const describe = (): string => `${core.id} adds [${added.join()}] and changes ${voters.join()} to ${after.join()}`;
    const hasData = (id: string): boolean => (leader.peers.get(id)?.matchIndex ?? 0) > 0;
    demand(after.length === voters.length && promoted.every(hasData), "a repair keeps the fault tolerance", describe);
    const committed = this.proposed.filter(({ index, term }) => core.log.term(index) === term);
    const byOperator = committed.findLast(({ byRepair, wasDamaged }) => !byRepair && wasDamaged);
    demand(byOperator === undefined || this.hasWaitedSince(byOperator), "a repair yields to an operator", describe);
    for (const id of removed.filter((one) => voters.includes(one))) this.checkNeed(leader, core, id);
    if (this.hasOperatorActed) return;
    const regions = new Set(after.map((id) => this.deployment.hints.get(`default/${id}`)));
    demand(regions.size === after.length, "a repair keeps the fault tolerance", describe);
    const size = voters.length + learners.length + added.length;
    demand(size <= (this.deployment.envOf("").RAFT_MEMBERS as unknown[]).length + 1, "a repair ends", describe);
  }

  /** No run lasts a day. */
  private checkAttempts(): void {
    const created = [...this.deployment.objects.keys()].filter((name) => name.startsWith("default/r"));
    const allowed = maxAttempts * (1 + this.proposed.filter(({ byRepair }) => !byRepair).length);
    demand(created.length <= allowed, "a repair ends", () => `it has created ${created.join(", ")}`);
  }

  private checkNeed(leader: Leader, core: Core, id: string): void {
    const [first] = this.proposed.filter(({ byRepair }) => byRepair);
    const isDue = this.wiped.has(id) || (first !== undefined && this.hasWaitedSince(first));
    const isSilent =
      leader.peers.get(id)?.state !== "replicate" || leader.peers.get(id)?.matchIndex !== core.log.lastIndex - 1;
    demand(isDue && isSilent, "a repair replaces only missing nodes", () => `${core.id} removes ${id}`);
  }

  /** On the network, clocks lag by seconds. */
  private hasWaitedSince({ atMs }: Proposed): boolean {
    const { nowMs, rules } = this.runtime.timeline;
    return rules !== null || nowMs - atMs >= this.settings.afterMs - 1;
  }
}
