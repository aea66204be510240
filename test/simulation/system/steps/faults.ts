/** Faults of the network, instances and storages. */

import { internalPath } from "../../../../src/node/protocol/calls.ts";
import type { Random } from "../../core/random.ts";
import type { Delivery, Rule, Way } from "../network.ts";
import { calls } from "../settings.ts";
import { requestsOf } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { atOnce, type Done, type StepKind } from "./step-kind.ts";

/** Changes the delivery of one of the next messages of a kind. */
function affectNextCall(system: SimulatedSystem, random: Random, way: Way, delivery: Delivery): Done {
  const what = random.chance(0.7) ? system.settings.affectedCalls : random.pick(calls);
  let before = random.pick([0, 0, 1, 1, 2]);
  const rule: Rule = (passage) => {
    if (!what.includes(passage.what) || passage.way !== way) return null;
    before -= 1;
    if (before >= 0) return null;
    system.network.rules.delete(rule);
    return delivery;
  };
  system.network.rules.add(rule);
  return atOnce;
}

/** Partitions a node from others, in one direction or both. */
function cut(system: SimulatedSystem, random: Random, id: string, others: readonly string[]): Done {
  const [out, into] = random.pick([
    [true, true],
    [true, true],
    [true, false],
    [false, true],
  ] as const);
  const isSilent = random.chance(0.3);
  for (const other of others) {
    if (out) system.network.cut(`default/${id}`, other, isSilent);
    if (into) system.network.cut(other, `default/${id}`, isSilent);
  }
  return atOnce;
}

/**
 * Whether the group tolerates the loss of a storage: a majority of its voters remains, and the members know each other's
 * storages. Otherwise they would accept the new storage as the old one.
 */
function canLose(system: SimulatedSystem, id: string): boolean {
  const nodes = system.ids.flatMap((other) => system.node(other) ?? []);
  const { voters = [], outgoing = [] } = system.configuration ?? {};
  const isWhole = nodes.every(
    ({ membership }) => membership.status === "member" && membership.peersWithUnknownStorage.length === 0,
  );
  // Until a recovered group has a leader, `configuration` is that of the former group. The survivor may be the only new
  // member.
  const own = system.node(id)?.driver.raft.configuration.voters.length;
  const isSurvivor = requestsOf(system.record, "recover").some(({ intent }) => intent.node === id);
  if (own === undefined ? isSurvivor : own < 3) return false;
  return isWhole && outgoing.length === 0 && voters.length >= 3 && voters.includes(id);
}

/** Causes a fault right after one of the next messages, which a fault at a random time seldom does. */
function ambush(system: SimulatedSystem, random: Random): Done {
  const isOfClients = random.chance(0.7);
  let before = random.below(isOfClients ? 8 : 30);
  const fault = random.pick(plainFaults.filter(({ name }) => strikesAtOnce.has(name)));
  const rule: Rule = ({ what }) => {
    if ((what === internalPath.raft) === isOfClients || !what.startsWith("/")) return null;
    before -= 1;
    if (before >= 0) return null;
    system.network.rules.delete(rule);
    system.runtime.note("plot", `${fault.name} in ambush`);
    fault.act(system, random);
    return null;
  };
  system.network.rules.add(rule);
  return atOnce;
}

const strikesAtOnce: ReadonlySet<string> = new Set(["cut-off", "black-out", "crash", "replace", "take-down"]);

function strike(name: string, weight: number, how: "crash" | "replace"): StepKind {
  return {
    name,
    phase: "fault",
    weight,
    act(system, random) {
      system.deployment.object(system.pickNode(random))[how]();
      return atOnce;
    },
  };
}

const plainFaults: readonly StepKind[] = [
  {
    name: "cut-off",
    phase: "fault",
    weight: 4,
    act(system, random) {
      const id = system.pickNode(random);
      const isolates = system.deployment.isolates.map(({ name }) => name);
      const nodes = system.others(id, false);
      return cut(system, random, id, random.pick([nodes, nodes, nodes, isolates, [...nodes, ...isolates]]));
    },
  },
  {
    name: "cut-line",
    phase: "fault",
    weight: 1,
    act(system, random) {
      const id = system.pickNode(random);
      return cut(system, random, id, [random.pick(system.others(id, true))]);
    },
  },
  {
    name: "heal",
    phase: "time",
    weight: 0,
    act(system) {
      system.heal();
      return atOnce;
    },
  },
  {
    name: "lose-answer",
    phase: "fault",
    weight: 3,
    act: (system, random) =>
      affectNextCall(system, random, "answer", { kind: "lost", noticedAfterMs: random.pick([1, 1, 500, null]) }),
  },
  {
    name: "lose-request",
    phase: "fault",
    weight: 1,
    act: (system, random) =>
      affectNextCall(system, random, "request", { kind: "lost", noticedAfterMs: random.pick([1, 500, null]) }),
  },
  {
    name: "delay-request",
    phase: "fault",
    weight: 3,
    /** The caller may get an error before the request arrives. */
    act: (system, random) =>
      affectNextCall(system, random, "request", {
        kind: "arrives",
        afterMs: random.pick([100, 1000, 5000]),
        givenUpAfterMs: random.pick([1, 1, null]),
      }),
  },
  {
    name: "black-out",
    phase: "fault",
    weight: 2,
    /** The network loses all requests of the Worker, or all responses to it. */
    act(system, random) {
      const isHeard = random.chance(0.5);
      for (const { name } of system.deployment.isolates) {
        for (const object of system.deployment.objects.keys()) {
          if (isHeard) system.network.cut(object, name, false);
          else system.network.cut(name, object, false);
        }
      }
      return atOnce;
    },
  },
  {
    name: "split",
    phase: "fault",
    weight: 2,
    /** Draws for each pair of nodes whether they can communicate. */
    act(system, random) {
      for (const id of system.ids) {
        for (const other of system.others(id, false).filter((name) => name > `default/${id}`)) {
          system.network.mend(`default/${id}`, other);
          system.network.mend(other, `default/${id}`);
          if (random.chance(0.5)) continue;
          system.network.cut(`default/${id}`, other, false);
          system.network.cut(other, `default/${id}`, false);
        }
      }
      return atOnce;
    },
  },
  {
    name: "other-side",
    phase: "fault",
    weight: 2,
    /** The Worker reaches exactly the nodes that it did not reach before. */
    act({ deployment, network }) {
      for (const { name } of deployment.isolates) {
        for (const object of deployment.objects.keys()) {
          const isReached = !network.isCut(name, object);
          network.mend(name, object);
          network.mend(object, name);
          if (isReached) network.cut(name, object, false);
        }
      }
      return atOnce;
    },
  },
  strike("crash", 2, "crash"),
  strike("replace", 2, "replace"),
  {
    name: "wipe",
    phase: "fault",
    weight: 1,
    act(system, random) {
      const id = system.pickNode(random);
      if (canLose(system, id)) system.deployment.object(id).wipe();
      return atOnce;
    },
  },
  {
    name: "take-down",
    phase: "fault",
    weight: 1,
    act(system, random) {
      const object = system.deployment.object(system.pickNode(random));
      object.crash();
      object.isDown = true;
      return atOnce;
    },
  },
  {
    name: "delay-alarms",
    phase: "fault",
    weight: 0.5,
    act(system, random) {
      system.deployment.object(system.pickNode(random)).alarmLagMs = random.pick([100, 1000, 30_000]);
      return atOnce;
    },
  },
];

export const faultSteps: readonly StepKind[] = [
  ...plainFaults,
  { name: "ambush", phase: "fault", weight: 6, act: ambush },
];
