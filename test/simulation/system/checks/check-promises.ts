/** Checks all promises at the end of a run. */

import { KeyValueMachine } from "../../../../src/store/machine/machine.ts";
import { generationOf } from "../../../../src/node/storage/identity.ts";
import { Breach, demand } from "../breach.ts";
import { describe } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { begin } from "../steps/step-kind.ts";
import { checkAnswers } from "./answers.ts";
import { checkCalls } from "./calls.ts";
import { isLevel, isViable, checkEqual, checkOneGroup, checkPromotions } from "./group.ts";
import { checkGroups } from "./groups.ts";
import { historyOf } from "./store-changes.ts";
import { checkMembers } from "./members.ts";
import { checkOrder } from "./order.ts";
import { checkPlaces, checkRevocations } from "./places.ts";
import { checkRecreation } from "./recreation.ts";
import { checkRoom } from "./room.ts";
import { CommittedHistory } from "./committed-history.ts";
import { checkStream } from "./streams.ts";
import { checkWatch } from "./watches.ts";

/** Clients wait up to a minute for a lock. */
const longestAnswerMs = 65_000;

/** The time of an election, and of a snapshot for a node that is far behind. */
const levelMs = 30_000;

/** Throws a `Breach` for the first broken promise. */
export async function checkPromises(system: SimulatedSystem): Promise<void> {
  const quietAtMs = system.timeline.nowMs;
  for (const asked of system.record) {
    const isLate = asked.open && quietAtMs - asked.atMs > longestAnswerMs;
    demand(!isLate, "every request is answered", () => describe(asked));
  }
  await checkGroups(system);
  await checkRecreation(system);
  if (!isViable(system)) return;
  checkPromotions(system);
  const leases = await wake(system);

  await checkRoom(system);
  const isSettled = await system.until(() => isLevel(system), levelMs);
  demand(isSettled, "a group recovers from faults", () => `not every member has caught up after ${levelMs} ms`);
  const committed = learn(system);
  const record = system.record.filter(({ intent }) => intent.kind !== "tenant");
  checkAnswers(record, committed);
  checkOrder(record, committed);
  checkPlaces(record, committed);
  checkRevocations(record, leases, committed);
  checkMembers(record);
  for (const { watches } of system.watchers) {
    for (const watch of watches) checkWatch(watch, watch === watches.at(-1), quietAtMs, committed);
  }
  for (const stream of system.streams) checkStream(stream, committed);
  await checkOneGroup(system);
  checkEqual(system);
  // It comes last, because it writes, and the watches have had no time for that.
  await checkCalls(system);
}

/** Wakes the group through a new isolate, which knows no leader, and returns the ids of all leases. */
async function wake(system: SimulatedSystem): Promise<ReadonlySet<string>> {
  system.newIsolate();
  const client = system.clientOf(system.deployment.isolates.length - 1);
  const asked = client.ask({ kind: "other" }, "GET", "leases?timeout=30s");
  await system.until(begin(asked), 2 * levelMs);
  const answer = await asked;
  if (answer?.status !== 200) throw new Breach("a group recovers from faults", `a read is answered ${answer?.text}`);
  return new Set((answer.body["leases"] as readonly { readonly id: string }[]).map(({ id }) => id));
}

/** Returns all changes that the remaining group has committed. */
function learn(system: SimulatedSystem): CommittedHistory {
  const leader = system.leader ?? "";
  const groupId = system.node(leader)?.stored.identity.groupId ?? "";
  const known = historyOf(new KeyValueMachine(system.deployment.object(leader).sql));
  const generation = generationOf(groupId);
  // Responses of two groups that were recovered in the same second look alike, so none counts for the remaining group.
  const rivals = system.recoveredHistories.groupIds.filter((id) => generationOf(id) === generation);
  const remaining = rivals.length > 1 ? generation + 1 : generation;
  return new CommittedHistory(
    system.recoveredHistories.whole(groupId, known),
    remaining,
    system.recoveredHistories.survivingTerm(groupId),
  );
}
