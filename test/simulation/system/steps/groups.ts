/** Steps for a second group, which is deleted and created anew while its nodes fail. */

import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { Random } from "../../core/random.ts";
import type { Sent } from "../client.ts";
import type { TenantAction } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { atOnce, type Done, send, type StepKind } from "./step-kind.ts";

/** The second group. */
export const tenant = "tenant";
const nodes = ["n1", "n2", "n3"] as const;

function ask(
  system: SimulatedSystem,
  random: Random,
  action: TenantAction,
  method: string,
  path = "",
  sent?: Sent,
): Done {
  return send(system, random, { kind: "tenant", action }, method, `groups/${tenant}${path}`, sent);
}

/** Isolates one node of the group. Only the Worker may still reach it. */
function cutOff(system: SimulatedSystem, node: string, alsoFromWorker: boolean): void {
  const name = `${tenant}/${node}`;
  const isolates = system.deployment.isolates.map((isolate) => isolate.name);
  for (const other of [...nodes.map((id) => `${tenant}/${id}`), ...(alsoFromWorker ? isolates : [])]) {
    if (other === name) continue;
    system.network.cut(name, other, false);
    system.network.cut(other, name, false);
  }
}

/** These have a weight of 0, because only `drawGroupPlot` uses them. */
export const groupSteps: readonly StepKind[] = [
  {
    name: "tenant-put",
    phase: "time",
    weight: 0,
    act: (system, random) => ask(system, random, "put", "PUT", "/kv/key", { body: system.mark() }),
  },
  {
    name: "tenant-delete",
    phase: "time",
    weight: 0,
    act: (system, random) => ask(system, random, "delete", "DELETE", `?confirm=${tenant}`),
  },
  {
    name: "tenant-recreate",
    phase: "time",
    weight: 0,
    act: (system, random) => ask(system, random, "recreate", "PUT", "?recreate=true"),
  },
  {
    name: "tenant-cut",
    phase: "time",
    weight: 0,
    act(system, random) {
      cutOff(system, random.pick(nodes), true);
      return atOnce;
    },
  },
  {
    name: "tenant-crash",
    phase: "time",
    weight: 0,
    act(system, random) {
      system.deployment.objects.get(`${tenant}/${random.pick(nodes)}`)?.crash();
      return atOnce;
    },
  },
  {
    name: "tenant-recover",
    phase: "time",
    weight: 0,
    /** Lets the Worker reach the survivor only. So the other nodes appear to be lost. */
    act(system, random) {
      const node = random.pick(nodes);
      for (const id of nodes) cutOff(system, id, true);
      for (const { name } of system.deployment.isolates) {
        system.network.mend(name, `${tenant}/${node}`);
        system.network.mend(`${tenant}/${node}`, name);
      }
      const body = JSON.stringify({ node, confirm: recoveryConfirmation });
      return ask(system, random, "recover", "POST", "/cluster/recover?force=true", { body });
    },
  },
];
