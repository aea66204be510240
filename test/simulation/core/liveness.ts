/** The second phase of a run: a majority is healed, and all pending work must complete. */

import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { isMember } from "../../../src/raft/configuration.ts";
import { majority } from "../../../src/raft/quorum.ts";
import { Violation } from "../../../src/tools/lab/checks/violation.ts";
import { canDecide, isLost, possibleConfigurations } from "./possible-configurations.ts";
import type { Instance } from "./instance.ts";
import type { Simulation } from "./simulation.ts";
import type { SimulatedNode } from "./simulated-node.ts";
import { longestTimerMs } from "./store/timed-machine.ts";

/** The number of operations that each client must complete. */
const operationsEach = 3;
/** How many election timeouts there are to answer all requests, and then how long a leader must keep its leadership. */
const answeredWithin = 60;
const foundWithin = 60;
const lastingFor = 4;
/** The extra time for each node that stays faulty: each operation may have to wait for all of them. */
const waitForBroken = 30;
/** How many election timeouts after their expiry leases and sessions must have ended. */
const endedWithin = 60;
/** How many election timeouts watchers have to receive all events, besides the time to read the history. */
const toldWithin = 100;
const slowestReadingMs = 120_000;
/** How often a faulty node is asked. */
const maxWakings = 5;
/** How much slower the disks of the other nodes are. */
const slowDisk = 3;

/** Checks that a healed majority elects one stable leader, answers every request, and reaches one state. */
export async function demandLiveness(simulation: Simulation): Promise<void> {
  const { world, settings } = simulation.setup;
  const timeoutMs = settings.options.electionMaxMs;
  const core = healCore(simulation);
  const before = new Map(simulation.clients.map((client) => [client, client.completed]));
  const answered = await simulation.until(
    () => simulation.clients.every((client) => client.completed >= (before.get(client) ?? 0) + operationsEach),
    (answeredWithin + waitForBroken * (simulation.nodes.size - core.length)) * timeoutMs,
  );
  if (!answered) throw new Violation("liveness", `clients wait for answers; ${describe(core)}`);
  for (const client of simulation.clients) client.stop();
  await demandTimers(simulation, core);
  await demandWatches(simulation);
  for (const node of core) wake(simulation, node);
  const untilMs = world.nowMs + foundWithin * timeoutMs;
  // A leader outside of the healed majority may be lost once more. A leader of the majority must stay.
  for (let lasted = false; !lasted;) {
    const agreed = await world.run(untilMs, () => agree(simulation, core));
    if (!agreed) throw new Violation("liveness", `nodes do not come to one state for good; ${describe(core)}`);
    const term = raftOf(membersOf(simulation, core)[0])?.term;
    await world.run(world.nowMs + lastingFor * timeoutMs);
    lasted = agree(simulation, core) && raftOf(membersOf(simulation, core)[0])?.term === term;
  }
  for (const node of core) node.instance?.compareContent();
  if (settings.timers && settings.storage === "memory") await demandRings(simulation, core);
}

/**
 * Asks a node for a read. A quiescent member that missed its group's last entries receives them at the next request. A
 * node
 * that has restarted since, and cannot start an election, knows no leader to ask. The Worker then asks the leader, and
 * the
 * node once more.
 */
function wake(simulation: Simulation, node: SimulatedNode, attempts = maxWakings): void {
  const { world, settings } = simulation.setup;
  const { electionMaxMs } = settings.options;
  ask(simulation, node, (outcome) => {
    if (outcome.done || attempts === 1) return;
    const leader = simulation.leader();
    if (leader !== null) ask(simulation, leader, () => {});
    world.after(electionMaxMs, () => wake(simulation, node, attempts - 1));
  });
}

function ask({ setup }: Simulation, node: SimulatedNode, answer: (outcome: CallOutcome) => void): void {
  const { language, settings } = setup;
  const { electionMaxMs } = settings.options;
  const query = language.encodeRead("k0");
  const read = (instance: Instance): void =>
    instance.ask(
      (driver) => driver.reads.query(query, "linearizable", instance.nowMs + electionMaxMs, instance.nowMs),
      answer,
    );
  node.deliver(read, () => {});
}

/** Clients send no requests any more, so quiescent groups only wake for their timers. */
async function demandRings(simulation: Simulation, core: readonly SimulatedNode[]): Promise<void> {
  const withinMs = longestTimerMs + foundWithin * simulation.setup.settings.options.electionMaxMs;
  const rung = await simulation.until(
    () => agree(simulation, core) && membersOf(simulation, core).every(hasNoTimer),
    withinMs,
  );
  if (!rung) throw new Violation("liveness", `timers do not ring; ${describe(core)}`);
}

/** Ends all faults of a majority, of the links within it, and of those to the clients. The other voters stay faulty. */
function healCore(simulation: Simulation): readonly SimulatedNode[] {
  const { setup, nodes, clients, watchers, nemesis, operator, priorities } = simulation;
  const { network, world, rhythm } = setup;
  nemesis.stop();
  priorities?.stop();
  rhythm?.end();
  operator.stop();
  network.calm();
  const core = drawCore(simulation);
  network.heal([...nodes.keys(), ...[...clients, ...watchers].map(({ id }) => id)]);
  const version = core[0]?.newer ?? 0;
  for (const node of core) {
    if (node.newer !== version) node.speak(version);
    node.recover();
  }
  for (const node of nodes.values()) if (!core.includes(node)) breakForEver(simulation, node, version);
  for (const client of clients) client.persist();
  world.note("fault", `none any more for ${core.map(({ id }) => id).join(", ")}`);
  return core;
}

/** Returns nodes that form a quorum without the others in every configuration that may come into force. */
function drawCore({ setup, nodes, operator }: Simulation): readonly SimulatedNode[] {
  const { faults } = setup.random;
  const all = [...nodes.values()];
  const possible = possibleConfigurations(setup, all, operator.pending);
  let core: readonly SimulatedNode[] = all;
  let left = faults.below(majority(all.length) + 1);
  for (const node of faults.shuffle(all)) {
    const others = core.filter((each) => each !== node);
    if (left === 0 || !canDecide(setup, others, possible)) continue;
    left -= 1;
    core = others;
  }
  if (!canDecide(setup, core, possible)) throw new Error("the group can't go on, whatever is healed");
  return core;
}

/**
 * A node may be down, deaf, mute or slow, but equally for all peers and clients. A leader that only a part of the
 * majority
 * can hear stays in office, because that part refuses to elect another. That is the price of
 * leader stickiness (thesis, section 4.2.3).
 */
function breakForEver({ setup, nodes, clients, watchers }: Simulation, node: SimulatedNode, version: number): void {
  const { random, network, world } = setup;
  const way = random.faults.pick(["dead", "cut off", "deaf", "mute", "slow", "new"] as const);
  world.note("fault", `${node.id} is ${way} for ever`);
  world.count(`${way} for ever`);
  if (way === "new") node.speak(version + 1);
  if (way === "dead") node.crash("for ever", Number.POSITIVE_INFINITY);
  const others = [...nodes.keys(), ...[...clients, ...watchers].map(({ id }) => id)].filter((id) => id !== node.id);
  for (const other of others) {
    network.line(other, node.id).blocked = way === "cut off" || way === "deaf";
    network.line(node.id, other).blocked = way === "cut off" || way === "mute";
  }
  node.slowDown(slowDisk);
}

/** Waits until all watchers have received all events. Nodes read old history for them in small steps. */
async function demandWatches({ watchers, world, setup }: Simulation): Promise<void> {
  const withinMs = slowestReadingMs + toldWithin * setup.settings.options.electionMaxMs;
  for (const watcher of watchers) watcher.settleDown();
  const told = await world.run(world.nowMs + withinMs, () => watchers.every(({ isComplete }) => isComplete));
  if (!told) throw new Violation("liveness", "watchers do not receive all events");
}

/** Waits until all leases and sessions have ended, and all requests have responses. */
async function demandTimers(simulation: Simulation, core: readonly SimulatedNode[]): Promise<void> {
  const { checks, settings } = simulation.setup;
  const { store } = checks;
  if (store === null) return;
  const { retention } = settings.store?.options ?? {};
  const ageMs = retention?.kind === "age" ? retention.ageMs : 0;
  const withinMs = 2 * ((settings.store?.maxTtlMs ?? 0) + ageMs) + endedWithin * settings.options.electionMaxMs;
  const ended = await simulation.until(
    () => !store.awaitsTimers && !store.awaitsCompaction && !simulation.clients.some(({ isWaiting }) => isWaiting),
    withinMs,
  );
  const what = store.awaitsTimers ? "leases or sessions do not end" : "history is not compacted";
  if (!ended) throw new Violation("timers", `${what}; ${describe(core)}`);
}

/** The nodes of the core that are members, with the storages that the group knows. */
function membersOf({ setup }: Simulation, core: readonly SimulatedNode[]): readonly SimulatedNode[] {
  const { configuration } = setup.checks.committedLog;
  return core.filter((node) => isMember(configuration, node.id) && !isLost(setup, node));
}

function agree(simulation: Simulation, core: readonly SimulatedNode[]): boolean {
  const { clients, watchers } = simulation;
  const within = membersOf(simulation, core);
  const first = raftOf(within[0]);
  if (first === null || clients.some((client) => client.isWaiting)) return false;
  if (!watchers.every((watcher) => watcher.isComplete)) return false;
  return within.every((node) => {
    const raft = raftOf(node);
    return (
      raft !== null &&
      raft.leader !== null &&
      raft.leader === first.leader &&
      raft.term === first.term &&
      raft.log.appliedIndex === first.log.appliedIndex &&
      raft.log.lastIndex === first.log.appliedIndex
    );
  });
}

function hasNoTimer(node: SimulatedNode): boolean {
  return node.instance?.timerMs === null;
}

function raftOf(node: SimulatedNode | undefined): Raft | null {
  return node?.instance?.driver?.raft ?? null;
}

function describe(core: readonly SimulatedNode[]): string {
  return core
    .map((node) => {
      const raft = raftOf(node);
      if (raft === null) return `${node.id} does not run`;
      const { role, term, leader, log } = raft;
      return `${node.id} is ${role} in term ${term}, leader ${leader}, ${log.appliedIndex}/${log.commitIndex}/${log.lastIndex}`;
    })
    .join("; ");
}
