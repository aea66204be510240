/** Changes of members, and recoveries from one survivor. */

import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { Random } from "../../core/random.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { ask, begin, type Done, send, type StepKind } from "./step-kind.ts";

const nodes = ["n1", "n2", "n3", "n4"];

function change(system: SimulatedSystem, random: Random, action: string, id: string): Done {
  const intent = { kind: "change", action, id } as const;
  const force = random.chance(0.5) ? "?force=true" : "";
  if (action === "add") {
    return send(system, random, intent, "POST", `cluster/members${force}`, { body: JSON.stringify({ id }) });
  }
  const path = `cluster/members/${id}${action === "remove" ? "" : `/${action}`}${force}`;
  return send(system, random, intent, action === "remove" ? "DELETE" : "POST", path);
}

/** Removes a node and adds it again, as an operator does if it does not respond. */
async function renew(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const id = system.pickNode(random);
  const removed = { kind: "change", action: "remove", id } as const;
  await ask(client, random, removed, "DELETE", `cluster/members/${id}?force=true`);
  const body = JSON.stringify({ id });
  for (let tries = 0; tries < 6; tries += 1) {
    const added = await ask(client, random, { ...removed, action: "add" }, "POST", "cluster/members?force=true", {
      body,
    });
    if (added?.status === 200) return;
    await new Promise((resolve) => setTimeout(resolve, 3000));
  }
}

export const memberSteps: readonly StepKind[] = [
  {
    name: "add",
    phase: "change",
    weight: 2,
    act: (system, random) => change(system, random, "add", random.pick(["n4", "n4", ...nodes])),
  },
  {
    name: "remove",
    phase: "change",
    weight: 1,
    act: (system, random) => change(system, random, "remove", random.pick(nodes)),
  },
  {
    name: "demote",
    phase: "change",
    weight: 1,
    act: (system, random) => change(system, random, "demote", random.pick(nodes)),
  },
  {
    name: "promote",
    phase: "change",
    weight: 0.5,
    act: (system, random) => change(system, random, "promote", random.pick(nodes)),
  },
  {
    name: "transfer",
    phase: "change",
    weight: 1,
    act: (system, random) => send(system, random, { kind: "other" }, "POST", "cluster/transfer"),
  },
  {
    name: "members",
    phase: "change",
    weight: 2,
    act: (system, random) => send(system, random, { kind: "members" }, "GET", "cluster/members"),
  },
  { name: "renew", phase: "change", weight: 1, act: (system, random) => begin(renew(system, random)) },
  {
    name: "recover",
    phase: "fault",
    weight: 1.5,
    /** Isolates the survivor, and lets the Worker reach it only. So the other nodes appear to be lost. */
    act(system, random) {
      const node = system.pickNode(random);
      const survivor = `default/${node}`;
      const isolates = system.deployment.isolates.map(({ name }) => name);
      for (const other of system.others(node, false)) {
        for (const from of [survivor, ...isolates]) {
          system.network.cut(from, other, false);
          system.network.cut(other, from, false);
        }
      }
      for (const isolate of isolates) {
        system.network.mend(isolate, survivor);
        system.network.mend(survivor, isolate);
      }
      const body = JSON.stringify({ node, confirm: recoveryConfirmation });
      return send(system, random, { kind: "recover", node }, "POST", "cluster/recover?force=true", { body });
    },
  },
];
