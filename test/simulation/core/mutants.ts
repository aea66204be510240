/** Deliberate bugs that the simulator must find. */

import { AlarmTimer } from "../../../src/node/base/timers.ts";
import { Applier } from "../../../src/node/turn/applier.ts";
import type { NodeStorage } from "../../../src/node/storage/storage.ts";
import { ReadRequests } from "../../../src/node/turn/reads.ts";
import { type Settle, Waiters } from "../../../src/node/turn/waiters.ts";
import { Candidate } from "../../../src/raft/candidate.ts";
import type { Configuration } from "../../../src/raft/configuration.ts";
import type { HardState, NodeId } from "../../../src/raft/entry.ts";
import { Follower } from "../../../src/raft/follower.ts";
import { Leader } from "../../../src/raft/leader.ts";
import { RaftLog } from "../../../src/raft/log.ts";
import type { AppendEntries, Message, VoteReply } from "../../../src/raft/message.ts";
import { Progress } from "../../../src/raft/progress.ts";
import { majority } from "../../../src/raft/quorum.ts";
import { Raft } from "../../../src/raft/raft.ts";
import type { Uncommitted } from "../../../src/raft/uncommitted.ts";
import { VoteHandler } from "../../../src/raft/vote-handler.ts";
import { Cells } from "./disk/cells.ts";
import { interceptStorage } from "./disk/recording-storage.ts";
import { type Insides, patchGetter, patchMethod } from "./patch.ts";
import { nodeIds, type Settings } from "./settings.ts";
import type { Tampering } from "./setup.ts";

export interface Mutant {
  /** The behaviour that is wrong. */
  readonly name: string;
  /** Its number in the list of known hazards, if it has one. */
  readonly hazard: number | null;
  /** The simulator must find it within this many seeds, starting at seed 1. */
  readonly withinSeeds: number;
  readonly tampering?: Tampering;
  /** Adjusts the settings to those in which it can be found. */
  readonly adjust?: (settings: Settings) => Settings;
  /** Installs the bug, and returns a function that removes it. */
  readonly install?: () => () => void;
}

export const mutants: readonly Mutant[] = [
  {
    name: "a restarted node loses its vote",
    hazard: 2,
    withinSeeds: 20,
    tampering: changedStorage((storage) => ({
      saveHardState: ({ term }) => storage.saveHardState({ term, vote: null }),
    })),
  },
  {
    name: "a node reports the digest of its present state, whichever entry the check names",
    hazard: null,
    withinSeeds: 20,
    install: () =>
      patchMethod(Applier.prototype, "inspectAt", (self, [, look]) =>
        (look as (machine: unknown) => void)(self["instance"]),
      ),
  },
  {
    name: "a restarted node loses its term",
    hazard: 38,
    withinSeeds: 20,
    tampering: changedStorage(() => ({ saveHardState: () => {} })),
  },
  {
    name: "a node sends messages before the writes behind them are durable",
    hazard: 2,
    withinSeeds: 20,
    tampering: { gate: (gate) => ({ output: (release) => release(), fact: (becomesTrue) => gate.fact(becomesTrue) }) },
  },
  {
    name: "the applied index and the state are not stored atomically",
    hazard: 30,
    withinSeeds: 100,
    tampering: changedStorage((storage) => {
      let saves = 0;
      return {
        saveAppliedIndex: (index) => {
          saves += 1;
          if (saves % 2 === 0) storage.saveAppliedIndex(index);
        },
      };
    }),
  },
  {
    name: "a leader commits an entry of an earlier term by counting replicas",
    hazard: 1,
    withinSeeds: 300,
    install: () => patchMethod(Leader.prototype, "commit", (self) => commitCounted(self, votersOf(self), 0, false)),
  },
  {
    name: "one node less than a majority commits",
    hazard: 16,
    withinSeeds: 100,
    install: () => patchMethod(Leader.prototype, "commit", (self) => commitCounted(self, votersOf(self), 1, true)),
  },
  {
    name: "learners count as voters",
    hazard: 16,
    withinSeeds: 100,
    install: () =>
      patchMethod(Leader.prototype, "commit", (self) => {
        const { learners } = raftOf(self).configuration;
        commitCounted(
          self,
          votersOf(self)
            .slice(0, majority(votersOf(self).length))
            .concat(learners),
          0,
          true,
        );
      }),
  },
  {
    name: "an append without a conflict truncates the log",
    hazard: 12,
    withinSeeds: 100,
    install: () =>
      patchMethod(RaftLog.prototype, "merge", (self, [entries]) => {
        const log = self as unknown as RaftLog;
        const behindCommit = (entries as AppendEntries["entries"]).filter(({ index }) => index > log.commitIndex);
        log.append(behindCommit);
      }),
  },
  {
    name: "a follower does not compare the term of the previous entry",
    hazard: 39,
    withinSeeds: 100,
    adjust: withManyLeaders,
    install: () =>
      patchMethod(Follower.prototype, "append", (self, [given], original) => {
        const message = given as AppendEntries;
        original({ ...message, prevLogTerm: raftOf(self).log.term(message.prevLogIndex) ?? message.prevLogTerm });
      }),
  },
  {
    name: "a follower adopts the commit index of an append before it compares the logs",
    hazard: 11,
    withinSeeds: 100,
    adjust: withManyLeaders,
    install: () =>
      patchMethod(Follower.prototype, "append", (self, [given], original) => {
        const { log } = raftOf(self);
        log.commitTo(Math.min((given as AppendEntries).commitIndex, log.lastIndex));
        original(given);
      }),
  },
  {
    name: "a heartbeat's commit index exceeds the follower's match index",
    hazard: 11,
    withinSeeds: 100,
    install: () =>
      patchMethod(Raft.prototype, "step", (self, [given, nowMs], original) => {
        const message = given as Message;
        const { log } = self as unknown as Raft;
        const commitIndex = Math.min(newestCommit.get(message.from) ?? 0, log.lastIndex);
        original(message.type === "heartbeat" ? { ...message, commitIndex } : message, nowMs);
        newestCommit.set((self as unknown as Raft).id, log.commitIndex);
      }),
  },
  {
    name: "a node votes for a candidate with an outdated log",
    hazard: 39,
    withinSeeds: 100,
    install: () => patchMethod(RaftLog.prototype, "isUpToDate", () => true),
  },
  {
    name: "a node that steps down votes again in the same term",
    hazard: 3,
    withinSeeds: 100,
    install: () =>
      patchMethod(Raft.prototype, "becomeFollower", (self, inputs, original) => {
        const hardState = self["hardState"] as { current: HardState };
        hardState.current = { term: hardState.current.term, vote: null };
        return original(...inputs);
      }),
  },
  {
    name: "a granted pre-vote counts as a vote",
    hazard: 21,
    withinSeeds: 300,
    adjust: (settings) => withSlowPreVotes(withFewRequests(withManyLeaders(settings))),
    install: () =>
      patchMethod(Candidate.prototype, "recordVote", (self, [given, nowMs], original) => {
        const { name } = self as unknown as Candidate;
        const { term } = raftOf(self);
        const preVote = name === "preCandidate";
        original({ ...(given as VoteReply), preVote, term: preVote ? term + 1 : term }, nowMs);
      }),
  },
  {
    name: "a leader serves reads without confirming its leadership",
    hazard: 9,
    withinSeeds: 100,
    adjust: withManyLeaders,
    install: () =>
      patchMethod(Leader.prototype, "readIndex", (self, [context]) => {
        const raft = raftOf(self);
        raft.confirmRead({ context: context as number, index: raft.log.commitIndex });
        return true;
      }),
  },
  {
    name: "a leader serves reads before it commits an entry of its term",
    hazard: 7,
    withinSeeds: 200,
    adjust: withManyLeaders,
    install: () => patchGetter(Leader.prototype, "hasCommittedInTerm", true),
  },
  {
    name: "a read ignores its bounds",
    hazard: 9,
    withinSeeds: 100,
    install: () =>
      patchMethod(ReadRequests.prototype, "query", (_self, inputs, original) => original(...inputs.slice(0, 4), {})),
  },
  {
    name: "a command with an early response is never applied",
    hazard: 30,
    withinSeeds: 20,
    install: () =>
      patchMethod(Applier.prototype, "applyDeferred", (self) => {
        [self["unapplied"], self["unappliedBytes"]] = [[], 0];
      }),
  },
  {
    name: "a read at an index returns before the state machine has applied that index",
    hazard: 30,
    withinSeeds: 200,
    install: () =>
      patchMethod(Applier.prototype, "applyDeferred", (self, [nowMs], original) => {
        const { raft } = self["driver"] as { readonly raft: Raft };
        original(nowMs, true);
        (self as unknown as Applier).changed(raft.log.appliedIndex, nowMs as number);
      }),
  },
  {
    name: "a command with an early response is applied at an earlier time",
    hazard: null,
    withinSeeds: 200,
    install: () =>
      patchMethod(Applier.prototype, "applyDeferred", (_self, [nowMs], original) => original((nowMs as number) - 5)),
  },
  {
    name: "a command returns before it is committed",
    hazard: 45,
    withinSeeds: 20,
    install: () =>
      patchMethod(Waiters.prototype, "addProposal", (_self, [index, given]) => {
        const { settle } = given as Parameters<Waiters["addProposal"]>[1];
        settle({ done: true, result: new Uint8Array(9), index: index as number });
      }),
  },
  {
    name: "a timeout is reported as a certain failure",
    hazard: 32,
    withinSeeds: 100,
    install: () =>
      patchMethod(Waiters.prototype, "addProposal", (_self, [index, given], original) => {
        const proposal = given as Parameters<Waiters["addProposal"]>[1];
        const settle: Settle = (outcome) => proposal.settle(outcome.done ? outcome : { ...outcome, ambiguous: false });
        original(index, { ...proposal, settle });
      }),
  },
  {
    name: "a repeated command is applied again",
    hazard: 31,
    withinSeeds: 100,
    adjust: withManyLeaders,
    install: () =>
      patchMethod(Cells.prototype, "get", (_self, [name], original) =>
        String(name).startsWith("answer to") ? undefined : original(name),
      ),
  },
  {
    name: "an append announces a commit that is not durable on the leader",
    hazard: 35,
    withinSeeds: 300,
    // The only voter commits an entry in the turn that stores it, and its learners apply it.
    adjust: (settings) => ({ ...withManyLeaders(settings), voters: nodeIds(1), learners: nodeIds(3).slice(1) }),
    install: () => patchGetter(RaftLog.prototype, "savedIndex", Number.POSITIVE_INFINITY),
  },
  {
    name: "a lost append is not retried",
    hazard: 20,
    withinSeeds: 100,
    install: () => patchMethod(Progress.prototype, "heartbeatAnswered", () => {}),
  },
  {
    name: "an alarm that fires early is not set again",
    hazard: 52,
    withinSeeds: 100,
    adjust: withFewRequests,
    install: () => patchMethod(AlarmTimer.prototype, "fired", () => {}),
  },
  {
    name: "a leader of an earlier term does not learn of the later term",
    hazard: 22,
    withinSeeds: 600,
    adjust: (settings) => withFewRequests(withManyLeaders(settings)),
    install: () => patchMethod(VoteHandler.prototype, "replyToStaleMessage", () => {}),
  },
];

const newestCommit = new Map<NodeId, number>();

function changedStorage(change: (storage: NodeStorage) => Partial<NodeStorage>): Tampering {
  return { storage: (storage) => interceptStorage(storage, change(storage)) };
}

export function raftOf(self: Insides): Raft {
  return self["raft"] as Raft;
}

function votersOf(self: Insides): Configuration["voters"] {
  return raftOf(self).configuration.voters;
}

/** The leader's commit rule with a smaller quorum, or without the check of the term. */
function commitCounted(self: Insides, counted: readonly NodeId[], tooFew: number, ownTermOnly: boolean): void {
  const { id, term, log } = raftOf(self);
  const { peers } = self as unknown as Leader;
  const matches = counted.map((voter) => (voter === id ? log.lastIndex : (peers.get(voter)?.matchIndex ?? 0)));
  const needed = Math.max(1, majority(counted.length) - tooFew);
  const index = matches.sort((left, right) => right - left)[needed - 1] ?? 0;
  if (index <= log.commitIndex || (ownTermOnly && log.term(index) !== term)) return;
  log.commitTo(index);
  (self["uncommitted"] as Uncommitted).committed(index);
}

/** On a slow network that repeats messages, elections overlap, and pre-votes arrive after their round. */
function withSlowPreVotes(settings: Settings): Settings {
  const delayMs = settings.options.electionMaxMs / 10;
  return {
    ...settings,
    storage: "memory",
    store: null,
    options: { ...settings.options, preVote: true },
    network: { ...settings.network, latencyMs: delayMs, jitterMs: delayMs, duplicateRate: 0.5, lossRate: 0 },
  };
}

/** Few requests: each of them also does the work of a lost alarm. */
function withFewRequests(settings: Settings): Settings {
  return { ...settings, clients: { ...settings.clients, count: 1, thinkMs: settings.options.electionMaxMs } };
}

/** Three voters, of which one or two are faulty all the time, under many requests. */
export function withManyLeaders(settings: Settings): Settings {
  const { electionMaxMs } = settings.options;
  const weights = { ...settings.faults.weights, crash: 1, isolation: 1, deploy: 1, partition: 1 };
  return {
    ...settings,
    voters: nodeIds(3),
    learners: [],
    clients: { ...settings.clients, count: 4, thinkMs: electionMaxMs / 20 },
    faults: { weights, everyMs: electionMaxMs, lastsMs: electionMaxMs },
  };
}
