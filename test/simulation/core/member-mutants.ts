/** Mutants of membership changes. */

import { FrameValidator } from "../../../src/node/membership/group-membership.ts";
import { Proposals } from "../../../src/node/turn/proposals.ts";
import { Leader } from "../../../src/raft/leader.ts";
import { Membership } from "../../../src/raft/membership.ts";
import { Raft } from "../../../src/raft/raft.ts";
import type { Mutant } from "./mutants.ts";
import { type Insides, patchMethod } from "./patch.ts";
import { nodeIds, type Settings } from "./settings.ts";

export const memberMutants: readonly Mutant[] = [
  {
    name: "a leader accepts a membership change while another is pending",
    hazard: 4,
    withinSeeds: 200,
    adjust: withRoleChanges,
    install: () =>
      patchMethod(Leader.prototype, "proposeChange", (self, inputs, original) => {
        (self["changes"] as Insides)["lastChangeIndex"] = 0;
        return original(...inputs);
      }),
  },
  {
    name: "a membership change returns before a majority has applied it",
    hazard: 36,
    withinSeeds: 200,
    adjust: withReplacements,
    install: () =>
      patchMethod(Proposals.prototype, "confirm", () =>
        Promise.resolve({ done: true, result: new Uint8Array(0), index: 0 }),
      ),
  },
  {
    name: "a voter acknowledges entries after a committed change before it has applied the change",
    hazard: 36,
    withinSeeds: 50,
    adjust: withSlowReplacements,
    install: () =>
      patchMethod(Raft.prototype, "ready", (self, inputs, original) => {
        const log = self["log"] as Insides;
        const change = log["committedChange"];
        log["committedChange"] = 0;
        const ready = original(...inputs);
        log["committedChange"] = change;
        return ready;
      }),
  },
  {
    name: "a configuration is applied but not stored",
    hazard: 26,
    withinSeeds: 20,
    adjust: withRoleChanges,
    install: () => patchMethod(Membership.prototype, "takeUnsaved", () => null),
  },
  {
    name: "a snapshot does not install its configuration",
    hazard: 19,
    withinSeeds: 50,
    adjust: withRoleChanges,
    install: () => patchMethod(Membership.prototype, "restore", () => {}),
  },
  {
    name: "a node that lost its storage still counts as a member",
    hazard: 36,
    withinSeeds: 300,
    adjust: withReplacements,
    install: () => patchMethod(FrameValidator.prototype, "check", () => {}),
  },
  {
    name: "a node refuses a leader that rejoined with a new storage",
    hazard: 36,
    withinSeeds: 600,
    adjust: withReplacements,
    install: () => patchMethod(FrameValidator.prototype, "isAhead", () => false),
  },
];

/** Nodes lose their storages or are removed, and return while others are away. */
function withReplacements(settings: Settings): Settings {
  const { electionMaxMs } = settings.options;
  const weights = { ...settings.faults.weights, wipe: 2, removal: 2, isolation: 1, "member change": 0 };
  return {
    ...settings,
    voters: nodeIds(4),
    learners: [],
    storage: "memory",
    store: null,
    options: { ...settings.options, preVote: true, checkQuorum: true },
    faults: { everyMs: electionMaxMs, lastsMs: 4 * electionMaxMs, weights },
    faultyMs: 60 * electionMaxMs,
  };
}

/** The same with nodes that apply one entry in each turn. */
function withSlowReplacements(settings: Settings): Settings {
  return withReplacements({ ...settings, options: { ...settings.options, maxApplyWork: 0 } });
}

/** Roles change all the time, on nodes that may be healed at the end. */
function withRoleChanges(settings: Settings): Settings {
  const weights = { ...settings.faults.weights, "member change": 4, crash: 1, isolation: 1 };
  return {
    ...settings,
    options: { ...settings.options, preVote: true, checkQuorum: true },
    faults: { ...settings.faults, everyMs: settings.options.electionMaxMs * 0.3, weights },
  };
}
