/** Checks what the shipped client has promised to the programs that called it. */

import { connect } from "../../../../src/client/index.ts";
import { checkWorkload } from "../../../harness/workloads/workload.ts";
import { demand } from "../breach.ts";
import { requestsOf } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { begin } from "../steps/step-kind.ts";

/** Longer than any lease or window of a workload, with the margin of a waiter and an election. */
const patienceMs = 30_000;

export async function checkCalls(system: SimulatedSystem): Promise<void> {
  const { workloads, deployment, timeline } = system;
  if (workloads.length === 0 || requestsOf(system.record, "recover").length > 0) return;
  const raft = connect({ ...system.clientOf(deployment.isolates.length - 1).connection(), timeoutMs: patienceMs });
  const hasTrueClocks = [...deployment.objects.values()].every(({ stands }) => stands.length === 0);
  timeline.current = timeline.self;
  const checked = Promise.all(
    workloads.map(({ workload }) => checkWorkload(workload, { raft, patienceMs, hasTrueClocks })),
  );
  const hasEnded = await system.until(begin(checked), 3 * patienceMs);
  demand(hasEnded, "every request is answered", () => "the last calls of the workloads do not end");
  await checked;
}
