/** Programs that call `update`, `transaction`, `limit`, `withLock`, `withPermit` and `once` with the shipped client. */

import { sleep } from "../../../harness/workloads/caller.ts";
import { compete } from "../../../harness/workloads/workload.ts";
import { workloadKinds } from "../../../harness/workloads/workloads.ts";
import { begin, type StepKind } from "./step-kind.ts";

/** Leases keep a group active, and with the usual timing its heartbeats would take most of a run's time. */
const calm = { heartbeatMs: 150, electionMinMs: 450, electionMaxMs: 900, idleAfterMs: 1200 };

/** Each has the name of its method. The next step begins while its calls are under way, so that a fault meets them. */
export const callSteps: readonly StepKind[] = workloadKinds.map(({ method, create }) => ({
  name: method,
  phase: "time",
  weight: 0,
  adjust: (settings) => ({ ...settings, timing: { ...settings.timing, ...calm } }),
  act(system, random) {
    const workload = create(`${method}-${system.mark()}`, random);
    // The programs must not run on the clock of the node whose event came last, or end with it.
    system.timeline.current = system.timeline.self;
    const hasEnded = begin(compete(workload, () => system.connect(random), random));
    system.workloads.push({ workload, hasEnded });
    return begin(sleep(random.below(random.pick([30, 300, 1000]))));
  },
}));
