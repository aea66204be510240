/** Deliberate bugs that the system simulator must find. */

import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { CallBundler, type WaitingCall } from "../../../src/group/routing/transport/call-bundler.ts";
import { reportGroup } from "../../../src/group/administration/node-status.ts";
import { WaitQueue } from "../../../src/store/service/coordination/wait-queue.ts";
import { unreachable } from "../../../src/group/routing/transport/node-call.ts";
import { SentWrites } from "../../../src/group/client/sent-writes.ts";
import type { Target } from "../../../src/group/base/target.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { Deduplicator } from "../../../src/store/machine/idempotency/deduplicator.ts";
import { KeyRuns } from "../../../src/store/machine/idempotency/key-runs.ts";
import { Sessions } from "../../../src/store/machine/idempotency/sessions.ts";
import { AnswerStream } from "../../../src/node/base/answers.ts";
import { LateAttempts } from "../../../src/node/calls/late-attempts.ts";
import { FrameValidator } from "../../../src/node/membership/group-membership.ts";
import { supersedes } from "../../../src/node/storage/identity.ts";
import { LifecycleCalls } from "../../../src/node/calls/lifecycle-calls.ts";
import { ClientRequests } from "../../../src/node/calls/client-requests.ts";
import { RecoveryNotices } from "../../../src/node/membership/recovery-notices.ts";
import type { NodeLifecycle } from "../../../src/node/node-lifecycle.ts";
import { CapacityKeeper } from "../../../src/node/capacity/capacity-keeper.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import type { JoinRequest } from "../../../src/node/protocol/membership.ts";
import { LeaderCheck } from "../../../src/raft/leader-check.ts";
import { QuiescenceCheck } from "../../../src/raft/quiescence-check.ts";
import { type Insides, patchGetter, patchMethod } from "../core/patch.ts";
import type { Promised } from "./breach.ts";

export interface Mutant {
  /** What the mutant does wrong. */
  readonly name: string;
  /** Steps that can show it. The seed determines their details. */
  readonly shape: string;
  /** The number of seeds within which these steps usually show it. */
  readonly withinSeeds: number;
  /** The only promise whose breach counts. Missing: any. */
  readonly breaks?: Promised;
  /** Installs the mutant, and returns a function that removes it. */
  readonly install: () => () => void;
}

type Install = Mutant["install"];

const neverChecked = all(
  () => patchGetter(QuiescenceCheck.prototype, "nextProofAtMs", Number.POSITIVE_INFINITY),
  () => patchMethod(QuiescenceCheck.prototype, "isProven", () => true),
);

export const mutants: readonly Mutant[] = [
  {
    name: "a quiescent node takes itself for up to date, whatever its watches rely on",
    shape: "watch rest cut-off put rest heal",
    withinSeeds: 10,
    breaks: "a watch misses nothing",
    install: neverChecked,
  },
  {
    name: "a quiescent node takes itself for up to date, whatever the next in line relies on",
    shape: "grant grant first-acquire first-acquire rest cut-off release rest heal",
    withinSeeds: 100,
    breaks: "the next in line gets its turn",
    install: neverChecked,
  },
  {
    name: "a follower that hears its leader takes itself for heard",
    // A client waits for 60 s with a granted lease, and the node of its watch can no longer send. A write each second
    // keeps the group awake. Otherwise the heartbeats would end, and the node would notice that.
    shape: `grant first-acquire.17 first-acquire.27 rest cut-off.119 put pause release${" put pause.2090".repeat(45)}`,
    withinSeeds: 20,
    breaks: "the next in line gets its turn",
    install: () => patchMethod(LeaderCheck.prototype, "isProven", () => true),
  },
  {
    name: "a recovered node tells no former member of the recovery",
    shape: "rest recover heal",
    withinSeeds: 10,
    install: () => patchMethod(RecoveryNotices.prototype, "send", () => undefined),
  },
  {
    name: "a deleted group comes back",
    shape: "tenant-put tenant-cut tenant-delete tenant-recover heal",
    withinSeeds: 200,
    breaks: "a deleted group stays deleted",
    install: all(
      () => patchMethod(FrameValidator.prototype, "considerDeletion", () => undefined),
      // With the node's status, the Worker would refuse the recovery.
      () =>
        patchMethod(ClusterClient.prototype, "askNode", (_, inputs, original) =>
          inputs[2] === internalPath.status ? Promise.resolve(unreachable) : original(...inputs),
        ),
    ),
  },
  {
    name: "a leader from before a recovery takes nodes of the recovered group",
    shape: "recover put other-side renew heal put",
    withinSeeds: 10,
    breaks: "what was acknowledged is there",
    // A leader that knows of the recovery accepts no nodes.
    install: all(
      () => patchMethod(LifecycleCalls.prototype, "join", joinAny),
      () => patchMethod(RecoveryNotices.prototype, "send", () => undefined),
    ),
  },
  {
    name: "a key that joins a run is not stored",
    shape: "put put lose-answer put",
    withinSeeds: 40,
    install: () => patchMethod(KeyRuns.prototype, "add", () => true),
  },
  {
    name: "a session forgets keys with their results",
    shape: "lose-answer count-in-session",
    withinSeeds: 20,
    install: all(
      () =>
        patchMethod(Sessions.prototype, "insertCommand", (_, [key, index, result], original) => {
          return original(key, index, result, null);
        }),
      // The later lines of a batch would show which ones are forgotten.
      () => patchMethod(Deduplicator.prototype, "forgottenLines", () => []),
    ),
  },
  {
    name: "the one voter of a new group founds it without a look at other nodes",
    shape: "first-put rest wipe new-isolate put",
    withinSeeds: 10,
    install: () =>
      patchMethod(LifecycleCalls.prototype, "bootstrap", (self, inputs, original) => {
        self["groupSearch"] = Promise.resolve(null);
        return original(...inputs);
      }),
  },
  {
    name: "a recovered group gives numbers again that clients hold",
    shape: "put cut-off acquire put recover heal acquire put put-if-unchanged put-if-unchanged",
    withinSeeds: 50,
    install: () => patchMethod(KeyValueMachine.prototype, "recovered", () => undefined),
  },
  {
    name: "an attempt takes effect after a later one was answered",
    shape: "delay-request claim delete pause",
    withinSeeds: 50,
    install: () => patchMethod(LateAttempts.prototype, "take", () => null),
  },
  {
    name: "an error after a place in a lock was taken says that nothing happened",
    shape: "grant grant first-acquire acquire acquire acquire black-out get get get get get get",
    withinSeeds: 100,
    breaks: "a definite answer stays true",
    install: () => patchMethod(SentWrites.prototype, "qualify", (_, [error]) => error),
  },
  {
    name: "a candidate is told that it leads though its place has gone",
    shape: "grant first-acquire delay-request acquire release acquire",
    withinSeeds: 20,
    install: () =>
      patchMethod(WaitQueue.prototype, "change", async (_, inputs, original) => {
        const answer = (await original(...inputs)) as Awaited<ReturnType<WaitQueue["change"]>>;
        return { ...answer, txn: { ...answer.txn, succeeded: true } };
      }),
  },
  {
    name: "a waiter takes the holder's release for its turn, though another one is ahead",
    shape: "first-acquire acquire acquire acquire release",
    withinSeeds: 50,
    breaks: "a lock has one holder",
    install: () =>
      patchMethod(WaitQueue.prototype, "rank", async (_, inputs, original) => {
        const rank = (await original(...inputs)) as Awaited<ReturnType<WaitQueue["rank"]>>;
        return rank.ahead === 2 ? { ...rank, ahead: 1, before: rank.before.slice(1) } : rank;
      }),
  },
  {
    name: "a quiescent group looks for no member that waits to be promoted",
    shape: "add cut-off rest heal",
    withinSeeds: 200,
    install: () => patchGetter(QuiescenceCheck.prototype, "nextSearchAtMs", Number.POSITIVE_INFINITY),
  },
  {
    name: "a write is refused for lack of room after it was proposed",
    shape: "first-put small-disks fill fill",
    withinSeeds: 10,
    breaks: "a definite answer stays true",
    install: refuseLate,
  },
  {
    name: "a leader looks at its own storage alone",
    shape: "first-put uneven-disks fill fill fill",
    withinSeeds: 10,
    breaks: "a node stays whole",
    install: () =>
      patchMethod(CapacityKeeper.prototype, "sizes", (_, __, original) =>
        (original() as readonly unknown[]).slice(0, 1),
      ),
  },
  {
    name: "two callers of a bundle get each other's answers",
    shape: "first-put rush rush",
    withinSeeds: 10,
    install: () =>
      patchMethod(AnswerStream.prototype, "add", (_, [place, outcome], original) => {
        return original(place === 0 ? 1 : place === 1 ? 0 : place, outcome);
      }),
  },
  {
    name: "the writes of a lost bundle count as refused",
    shape: "first-put lose-answer rush rush",
    withinSeeds: 50,
    install: () =>
      patchMethod(CallBundler.prototype, "send", (_, [member, call, calls], original) => {
        return original(member, call, (calls as readonly WaitingCall[]).map(refuseLost));
      }),
  },
  {
    name: "the members are listed as the first nodes know them that answer",
    shape: "cut-off demote ambush members members heal members",
    withinSeeds: 300,
    install: () =>
      patchMethod(ClusterClient.prototype, "leaderStatus", async (self, [target]) => {
        return (await reportGroup(self as unknown as ClusterClient, target as Target)).newest;
      }),
  },
];

function all(...installs: readonly Install[]): Install {
  return () => {
    const undo = installs.map((install) => install());
    return () => {
      for (const one of undo) one();
    };
  };
}

function refuseLost({ settle, ...waiting }: WaitingCall): WaitingCall {
  const refusal = { code: "not_leader", message: "lost", ambiguous: false, members: [] } as const;
  const position = { node: "n1", term: "0", index: "0", leader: null, generation: 0 };
  return {
    ...waiting,
    settle: (attempt) => settle(attempt.kind === "unreachable" ? { kind: "refusal", refusal, position } : attempt),
  };
}

/** Refuses a command that it has already proposed. */
function refuseLate(): () => void {
  const refusals = new WeakMap<object, unknown>();
  const undo = [
    patchMethod(CapacityKeeper.prototype, "check", (_, [command, mayWait], original) => {
      const verdict = original(command, mayWait);
      if (typeof verdict !== "object") return verdict;
      refusals.set(command as Uint8Array, verdict);
      return 0;
    }),
    patchMethod(ClientRequests.prototype, "proposeAll", async (_, inputs, original) => {
      const outcomes = (await original(...inputs)) as unknown[];
      return (inputs[0] as Uint8Array[]).map((command, at) => refusals.get(command) ?? outcomes[at]);
    }),
  ];
  return () => {
    for (const one of undo) one();
  };
}

async function joinAny(
  self: Insides,
  [request, body]: readonly unknown[],
  original: (...inputs: readonly unknown[]) => unknown,
): Promise<unknown> {
  const { groupId, force } = JSON.parse(new TextDecoder().decode(body as Uint8Array)) as JoinRequest;
  const lifecycle = self["lifecycle"] as NodeLifecycle;
  const groupIdHere = lifecycle.running?.node.stored.identity.groupId;
  if (groupIdHere !== undefined && force && supersedes(groupIdHere, groupId)) await lifecycle.clear();
  return await original(request, body);
}
