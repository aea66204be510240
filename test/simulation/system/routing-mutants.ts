/** Deliberate bugs in reads without the leader, and in repetitions of writes without a key. */

import { QuorumRead } from "../../../src/group/routing/quorum-read.ts";
import { ClientRequests } from "../../../src/node/calls/client-requests.ts";
import { WriteAttempts } from "../../../src/node/calls/write-attempts.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import { patchGetter, patchMethod } from "../core/patch.ts";
import type { Mutant } from "./mutants.ts";

const reading = { shape: "world-routing put-and-get cut-off put-and-get put-and-get", breaks: "linearizable" } as const;

export const routingMutants: readonly Mutant[] = [
  {
    name: "a quorum read takes the first answer",
    ...reading,
    withinSeeds: 30,
    install: () => patchGetter(QuorumRead.prototype, "hasMajority", true),
  },
  {
    name: "a quorum read counts answers that differ",
    ...reading,
    withinSeeds: 30,
    install: () => patchMethod(QuorumRead.prototype, "agrees", () => true),
  },
  {
    name: "a voter answers a quorum read before it has applied its log",
    ...reading,
    shape: "world-routing transfer put-and-get transfer put-and-get",
    withinSeeds: 80,
    install: () => patchGetter(ClientRequests.prototype, "isSettled", true),
  },
  {
    name: "a leader does not look for the earlier attempt of a keyless write",
    shape: "world-routing lose-answer count-keyless",
    withinSeeds: 11,
    install: () => patchMethod(WriteAttempts.prototype, "earlierOutcome", () => null),
  },
  {
    name: "a leader looks for the earlier attempt of a keyless write in its results only",
    shape: "world-routing count-keyless count-keyless",
    withinSeeds: 20,
    install: () =>
      patchMethod(WriteAttempts.prototype, "earlierOutcome", (_, inputs, original) => {
        const outcome = original(...inputs) as CallOutcome | null;
        return outcome?.done === true ? outcome : null;
      }),
  },
  {
    name: "a leader takes the first attempt of a keyless write after its repetition",
    shape: "world-routing delay-request count-keyless",
    withinSeeds: 11,
    install: () => patchMethod(WriteAttempts.prototype, "lateAttemptRefusal", () => null),
  },
];
