/** Lasting faults of a group that repairs itself, and faults and changes that aim at its repair. */

import { maxAttempts } from "../../../../src/node/membership/repair-plan.ts";
import { isWhole, repairStateOf } from "../../../../src/node/storage/repair-state.ts";
import { type Configuration, members } from "../../../../src/raft/configuration.ts";
import { majority } from "../../../../src/raft/quorum.ts";
import type { Random } from "../../core/random.ts";
import { Breach } from "../breach.ts";
import type { RepairAudit } from "../repair-audit.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { atOnce, type Done, send, type StepKind } from "./step-kind.ts";

const afterMs = 6000;
const regions = ["weur", "enam", "eeur", "wnam", "apac"];
/** Enough for all attempts, with their pauses. */
const settleMs = 30 * afterMs;

/** Only plots name these steps. With another phase, they would change the plots of all seeds. */
function step(name: string, act: (system: SimulatedSystem, random: Random, audit: RepairAudit) => Done): StepKind {
  const patienceMs = 2 * settleMs;
  return { name, phase: "time", weight: 0, patienceMs, act: (system, random) => act(system, random, system.repairs!) };
}

function wait(system: SimulatedSystem, durationMs: number): Done {
  const untilMs = system.timeline.nowMs + durationMs;
  system.timeline.at(untilMs, system.timeline.self, () => undefined);
  return () => system.timeline.nowMs >= untilMs;
}

/** The configuration of the node that has applied the most. A group at rest may have no leader. */
function configurationOf(system: SimulatedSystem): Configuration | undefined {
  const cores = system.ids.flatMap((id) => system.node(id)?.driver.raft ?? []);
  return cores.toSorted((one, other) => other.log.appliedIndex - one.log.appliedIndex)[0]?.configuration;
}

function isLost(audit: RepairAudit, id: string): boolean {
  return audit.isGone(`default/${id}`) || audit.wiped.has(id);
}

/** Whether a majority is left without this node, in each configuration that a node still has. */
function canLose(system: SimulatedSystem, audit: RepairAudit, victim: string): boolean {
  const isLeft = (id: string): boolean => id !== victim && !isLost(audit, id);
  const hasMajority = (ids: readonly string[]): boolean =>
    ids.length === 0 || ids.filter(isLeft).length >= majority(ids.length);
  const latest = configurationOf(system);
  if (latest === undefined) return false;
  return members(latest)
    .filter(isLeft)
    .every((id) => {
      const node = system.node(id);
      if (node === null) return false;
      if (node.membership.storageOf(victim) === null) return false;
      const { configuration, log } = node.driver.raft;
      const isSettled = log.unappliedChanges(log.lastIndex).length === 0;
      return isSettled && hasMajority(configuration.voters) && hasMajority(configuration.outgoing);
    });
}

function lose(name: string, strike: (system: SimulatedSystem, audit: RepairAudit, id: string) => void): StepKind {
  return step(name, (system, random, audit) => {
    const configuration = configurationOf(system);
    const victim = configuration && random.pick([system.leader ?? "n1", ...members(configuration)]);
    audit.noticedAfterMs = random.pick([5, 5, null]);
    if (victim !== undefined && canLose(system, audit, victim)) strike(system, audit, victim);
    return send(system, random, { kind: "other" }, "GET", "leases");
  });
}

/** Causes a fault right after one of the repair's next steps. */
function strikeStep(system: SimulatedSystem, random: Random, audit: RepairAudit): Done {
  let before = random.below(5);
  const strikes: readonly ((leader: string) => void)[] = [
    (leader) => system.deployment.object(leader).crash(),
    (leader) => system.deployment.object(leader).replace(),
    () => {
      for (const id of system.ids) system.deployment.object(id).crash();
    },
    (leader) => {
      for (const other of system.others(leader, false)) system.network.cut(`default/${leader}`, other, false);
    },
    () => void send(system, random, { kind: "other" }, "POST", "cluster/transfer"),
    () => void meddle(system, random),
  ];
  const listener = (leader: string): void => {
    before -= 1;
    if (before >= 0) return;
    audit.onStep.delete(listener);
    const { timeline } = system;
    timeline.at(timeline.nowMs + random.pick([0, 3, 10, 30]), timeline.self, () => random.pick(strikes)(leader));
  };
  audit.onStep.add(listener);
  return atOnce;
}

/** An operator changes the nodes that the repair is concerned with. */
function meddle(system: SimulatedSystem, random: Random): Done {
  const configuration = configurationOf(system);
  const state = configuration && repairStateOf(configuration);
  const { old = state?.missing[0]?.id ?? "n1", by = "n4" } = state?.replacement ?? {};
  const changes = random.pick([
    [{ remove: by }],
    [{ promote: by }, { remove: old }],
    [{ add: { id: "n6", role: "learner" } }],
    [{ add: { id: "n7", promote: true } }],
    [{ add: { id: "n8", role: "voter" } }, { remove: old }],
  ]);
  return send(system, random, { kind: "other" }, "POST", "cluster/members", { body: JSON.stringify({ changes }) });
}

/** Ends the passing faults, and sends one request. Then the group must become whole and quiescent by itself, or give up. */
function settle(system: SimulatedSystem, random: Random, audit: RepairAudit): Done {
  audit.onStep.clear();
  system.heal();
  const hasAsked = send(system, random, { kind: "other" }, "GET", "leases");
  const isOver = wait(system, settleMs);
  return () => {
    if (!hasAsked() || !isOver()) return false;
    const configuration = configurationOf(system);
    const problem = configuration && problemOf(system, audit, configuration);
    if (typeof problem === "string") system.timeline.fail(new Breach("a group repairs itself", problem));
    audit.endFaults();
    return true;
  };
}

function problemOf(system: SimulatedSystem, audit: RepairAudit, configuration: Configuration): string | null {
  const { voters, promoting } = configuration;
  const state = repairStateOf(configuration);
  const lost = members(configuration).filter((id) => isLost(audit, id));
  const hasMajority = voters.filter((id) => !lost.includes(id)).length >= majority(voters.length);
  const mayGiveUp = state.attempts >= maxAttempts || lost.some((id) => promoting.includes(id));
  if (!hasMajority || mayGiveUp) return null;
  if (lost.length > 0 || !isWhole(state)) return `[${lost.join()}] are still members: ${JSON.stringify(state)}`;
  const awake = members(configuration).filter((id) => system.node(id)?.driver.raft.quiescent === false);
  return awake.length > 0 && system.settings.timing.idleAfterMs !== undefined ? `${awake.join()} stay awake` : null;
}

export const repairSteps: readonly StepKind[] = [
  {
    ...step("repairing", () => atOnce),
    adjust(settings, random) {
      const [voters, nodes] = random.pick([
        [3, 3],
        [3, 3],
        [3, 4],
        [5, 5],
      ] as const);
      const listed = regions.slice(0, nodes).map((locationHint, at) => {
        return { id: `n${at + 1}`, role: at < voters ? "voter" : "learner", locationHint } as const;
      });
      // The first spare region has a voter already.
      const repair = { afterMs, spareRegions: ["enam", "oc", "apac-ne", "me"] };
      return { ...settings, members: listed, grown: [], timing: { ...settings.timing, idleAfterMs: 400 }, repair };
    },
  },
  lose("lose-node", (_, audit, id) => audit.dead.add(id)),
  lose("lose-region", (system, audit, id) => {
    const region = system.deployment.hints.get(`default/${id}`);
    const sharing = [...system.deployment.hints].filter(([name, one]) => name.startsWith("default/") && one === region);
    if (region !== undefined && sharing.length === 1) audit.sickRegions.add(region);
  }),
  lose("lose-storage", (system, audit, id) => {
    audit.wiped.add(id);
    system.deployment.object(id).wipe();
  }),
  step("lose-new-nodes", (_, __, audit) => {
    audit.isBarren = true;
    return atOnce;
  }),
  step("return", (_, __, audit) => {
    audit.endFaults();
    return atOnce;
  }),
  step("wait", (system, random) => wait(system, afterMs * random.pick([0.2, 0.5, 1, 1.2, 1.5, 3]))),
  step("strike-step", strikeStep),
  step("meddle", meddle),
  step("settle", settle),
];
