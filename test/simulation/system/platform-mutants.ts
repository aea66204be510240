/** Deliberate bugs that only the rules of Cloudflare's network show. */

import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { MonotonicClock, ObjectTimers } from "../../../src/node/base/timers.ts";
import { CallBudget } from "../../../src/node/transport/call-budget.ts";
import { ClusterTime } from "../../../src/raft/cluster-time.ts";
import { OtherClocks } from "../../../src/raft/other-clocks.ts";
import { plainTimers } from "../../node/manual-timers.ts";
import { patchGetter, patchMethod } from "../core/patch.ts";
import type { Mutant } from "./mutants.ts";

const ignoreOtherClocks = (): (() => void) => patchMethod(OtherClocks.prototype, "observe", () => 0);

export const platformMutants: readonly Mutant[] = [
  {
    name: "on the network, each step of a long read sets the timer of the next one",
    shape: "on-network far slow-steps read-long",
    withinSeeds: 1,
    breaks: "work leaves the clock running",
    install: () =>
      patchMethod(ObjectTimers.prototype, "start", (_, [work, afterMs]) =>
        plainTimers.start(work as () => void, afterMs as number),
      ),
  },
  {
    name: "on the network, an alarm does not advance a clock that stands",
    shape: "on-network far stand-still",
    withinSeeds: 2,
    breaks: "a majority serves",
    install: () => patchMethod(MonotonicClock.prototype, "reached", () => undefined),
  },
  {
    name: "on the network, a lease begins by the leader's clock alone",
    shape: "on-network far outlive",
    withinSeeds: 30,
    breaks: "a lease ends, and never early",
    install: ignoreOtherClocks,
  },
  {
    name: "on the network, a jump of the clock counts for a lease that is not committed yet",
    shape: "on-network far outlive",
    withinSeeds: 30,
    breaks: "a lease ends, and never early",
    install: () => patchGetter(ClusterTime.prototype, "maxJumpMs", Number.POSITIVE_INFINITY),
  },
  {
    name: "on the network, a lease ends without a margin",
    shape: "on-network far outlive",
    withinSeeds: 30,
    breaks: "a lease ends, and never early",
    install: () =>
      patchMethod(KeyValueMachine.prototype, "nextTimerMs", (self, _, original) => {
        self["graceMs"] = 0;
        return original();
      }),
  },
  {
    name: "on the network, a leader reads by a lease while other clocks show that its own lags",
    shape: "on-network far lease-reads read-behind",
    withinSeeds: 3,
    breaks: "linearizable",
    install: ignoreOtherClocks,
  },
  {
    name: "on the network, calls to hanging peers may fill the platform's queue",
    shape: "on-network far five-voters hang",
    withinSeeds: 1,
    breaks: "a majority serves",
    install: () => patchMethod(CallBudget.prototype, "mayStart", () => true),
  },
];
