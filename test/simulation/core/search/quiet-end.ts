/** The end of a searched world: all faults end, no client sends requests, and all pending work must complete. */

import { maxOutOfTouchMs } from "../../../../src/node/turn/subscriptions.ts";
import { isJoint } from "../../../../src/raft/configuration.ts";
import { mayPromote } from "../../../../src/raft/promotions.ts";
import { Violation } from "../../../../src/tools/lab/checks/violation.ts";
import { canDecide, isLost, possibleConfigurations } from "../possible-configurations.ts";
import type { Setup } from "../setup.ts";
import type { SimulatedNode } from "../simulated-node.ts";
import type { Simulation } from "../simulation.ts";

/**
 * The time for all watchers to receive all events. A node that only serves sockets confirms once a minute that it is up
 * to
 * date, and stops serving some time after a failure.
 */
const toldWithinMs = 60_000 + 2 * maxOutOfTouchMs;
/** Additional election timeouts, for elections and for watchers that change their node. */
const foundWithin = 100;

/** Checks that all requests have responses, watchers receive all events, and learners are promoted. */
export async function demandQuietEnd(simulation: Simulation): Promise<void> {
  const { setup, clients, watchers, nodes, operator, nemesis, priorities } = simulation;
  const { world, settings, random, network } = setup;
  const timeoutMs = settings.options.electionMaxMs;
  for (const client of clients) client.stop();
  // Clients retry until they give up. That happens before all is healed, and the group may already be quiescent.
  const answered = await simulation.until(() => !clients.some(({ isWaiting }) => isWaiting), waitMs(simulation));
  if (!answered) throw new Violation("liveness", "a client waits, and its time is over");
  if (random.search.chance(0.7)) await simulation.runFor(random.search.between(0, 30) * timeoutMs);
  nemesis.stop();
  operator.stop();
  priorities?.stop();
  network.calm();
  network.heal([...nodes.keys(), ...[...clients, ...watchers].map(({ id }) => id)]);
  for (const node of nodes.values()) node.recover();
  const away = random.search.chance(0.3) ? cutOffOne(simulation) : null;
  world.note("fault", "none any more, and no client asks for anything");
  const present = [...nodes.values()].filter((node) => node !== away);
  const unpromoted = (): readonly string[] => missedPromotions(setup, present);
  const isOver = (): boolean => watchers.every(({ isComplete }) => isComplete) && unpromoted().length === 0;
  if (await simulation.until(isOver, toldWithinMs + foundWithin * timeoutMs)) {
    for (const client of clients) client.start();
    return;
  }
  const untold = watchers.filter(({ isComplete }) => !isComplete).map(({ state }) => state);
  throw new Violation(
    "liveness",
    `in quiet, not promoted: ${unpromoted().join() || "none"}; not told: ${untold.join()}`,
  );
}

/** The learners that could have been promoted. */
function missedPromotions(setup: Setup, present: readonly SimulatedNode[]): readonly string[] {
  const { configuration } = setup.checks.committedLog;
  // Only an operator ends an explicit joint configuration.
  if (isJoint(configuration) && !configuration.autoLeave) return [];
  const ids = present.filter((node) => !isLost(setup, node)).map(({ id }) => id);
  const missed = configuration.promoting.filter((id) => ids.includes(id));
  return mayPromote(configuration, missed) ? missed : [];
}

/** Cuts one node off from its peers forever, but not from its clients. Returns null if the others need it. */
function cutOffOne({ setup, nodes, operator }: Simulation): SimulatedNode | null {
  const { network, random, world } = setup;
  const all = [...nodes.values()];
  const away = random.search.pick(all);
  const others = all.filter((node) => node !== away);
  if (!canDecide(setup, others, possibleConfigurations(setup, all, operator.pending))) return null;
  for (const line of others.flatMap(({ id }) => network.between(id, away.id))) line.blocked = true;
  world.note("fault", `${away.id} is cut off from its peers for ever`);
  return away;
}

/** The maximum time for which a client retries. */
function waitMs({ setup }: Simulation): number {
  const { clients, search } = setup.settings;
  return 100 * (clients.patienceMs + clients.thinkMs + (search?.quietMs ?? 0));
}
