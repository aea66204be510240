/** Mutants that only a search finds, because they need many steps in a certain order. */

import { Outbox } from "../../../../src/node/transport/transport.ts";
import type { NodeId } from "../../../../src/raft/entry.ts";
import type { Message } from "../../../../src/raft/message.ts";
import { QuiescenceCheck } from "../../../../src/raft/quiescence-check.ts";
import { Raft } from "../../../../src/raft/raft.ts";
import type { Mutant } from "../mutants.ts";
import { patchGetter, patchMethod } from "../patch.ts";
import { type FaultKind, nodeIds, noFaults, type Settings } from "../settings.ts";
import { withSearch } from "./searched-world.ts";

export const searchMutants: readonly Mutant[] = [
  {
    name: "a request travels in the response to a call and reaches a replaced instance",
    hazard: 48,
    withinSeeds: 1500,
    adjust: (settings) => about(withSearch(settings), { voters: 3, kinds: ["twin"] }),
    install: putQuestionsIntoAnswers,
  },
  {
    name: "a quiescent node serves watches without confirming that it is up to date",
    hazard: null,
    withinSeeds: 200,
    adjust: (settings) => withQuietTimes(about(withSearch(settings), { voters: 3, kinds: ["isolation"] })),
    install: () => patchMethod(Raft.prototype, "setCheckInterval", () => {}),
  },
  {
    name: "a quiescent group does not contact a learner that waits for its promotion",
    hazard: null,
    withinSeeds: 200,
    // Watchers would also cause a contact with the learner.
    adjust: (settings) =>
      withQuietTimes(about(withSearch(settings), { voters: 3, kinds: ["member change", "removal"] }), 0),
    install: () => patchGetter(QuiescenceCheck.prototype, "nextSearchAtMs", Number.POSITIVE_INFINITY),
  },
  {
    name: "the only voter bootstraps its group again after it lost its storage",
    hazard: 36,
    withinSeeds: 200,
    tampering: { foundsBlindly: true },
    adjust: (settings) => about(withSearch(settings), { voters: 1, learners: 2, kinds: ["member change", "wipe"] }),
  },
];

interface Theme {
  readonly voters: number;
  readonly learners?: number;
  readonly kinds: readonly FaultKind[];
}

/** Settings of a search with other members and faults. */
function about(settings: Settings, { voters, learners = 0, kinds }: Theme): Settings {
  const weights = { ...noFaults };
  for (const kind of kinds) weights[kind] = 1;
  return {
    ...settings,
    voters: nodeIds(voters),
    learners: nodeIds(learners, voters + 1),
    faults: { ...settings.faults, weights },
  };
}

/** Groups that soon become quiescent and stay so for long. */
function withQuietTimes(settings: Settings, watchers = 2): Settings {
  const { options, search } = settings;
  const { heartbeatMs, electionMaxMs } = options;
  return {
    ...settings,
    options: { ...options, idleAfterMs: heartbeatMs },
    search: search && { ...search, watchers, busyMs: electionMaxMs, quietMs: 6 * electionMaxMs },
  };
}

function putQuestionsIntoAnswers(): () => void {
  return patchMethod(Outbox.prototype, "dispatch", (self, [answering]) => {
    const outgoing = self["waiting"] as Map<NodeId, readonly Message[]>;
    self["waiting"] = new Map();
    const send = self["send"] as (to: NodeId, messages: readonly Message[]) => void;
    for (const [to, messages] of outgoing) if (to !== answering) send(to, messages);
    return outgoing.get(answering as NodeId) ?? [];
  });
}
