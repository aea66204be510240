/** Steps that disturb the creation of a group after its deletion, and write keys that the new group must keep. */

import { internalPath } from "../../../../src/node/protocol/calls.ts";
import type { Random } from "../../core/random.ts";
import type { Delivery, Rule } from "../network.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { tenant } from "./groups.ts";
import { atOnce, send, type StepKind } from "./step-kind.ts";

function pickObject({ settings }: SimulatedSystem, random: Random): string {
  return `${tenant}/${random.pick(settings.members).id}`;
}

/** Delays or loses the next calls that create or delete one node, or their responses. */
function disturbNode(system: SimulatedSystem, random: Random): void {
  const object = pickObject(system, random);
  const late: Delivery = { kind: "arrives", afterMs: random.pick([200, 2000, 8000]), givenUpAfterMs: 1 };
  const lost: Delivery = { kind: "lost", noticedAfterMs: random.pick([1, null]) };
  const [way, delivery] = random.pick([
    ["request", late],
    ["request", lost],
    ["answer", lost],
  ] as const);
  const paths: readonly string[] = [internalPath.found, internalPath.delete];
  let left = 1 + random.below(3);
  const rule: Rule = (passage) => {
    if (passage.way !== way || ![passage.from, passage.to].includes(object) || !paths.includes(passage.what)) {
      return null;
    }
    left -= 1;
    if (left === 0) system.network.rules.delete(rule);
    return delivery;
  };
  system.network.rules.add(rule);
}

/** Ends an isolate right after one of its next calls, and starts two others for later clients. */
function endIsolate(system: SimulatedSystem, random: Random): void {
  let before = random.below(12);
  const rule: Rule = ({ from, way }) => {
    const isolate = system.deployment.isolates.find(({ name }) => name === from);
    if (isolate === undefined || way !== "request") return null;
    before -= 1;
    if (before >= 0) return null;
    system.network.rules.delete(rule);
    system.timeline.after(0, system.timeline.self, () => {
      system.runtime.note("plot", `${from} ends`);
      isolate.end();
      system.newIsolate();
      system.newIsolate();
    });
    return null;
  };
  system.network.rules.add(rule);
}

function fault(name: string, cause: (system: SimulatedSystem, random: Random) => void): StepKind {
  return {
    name,
    phase: "time",
    weight: 0,
    act(system, random) {
      cause(system, random);
      return atOnce;
    },
  };
}

/** These have a weight of 0, because only `drawRecreationPlot` uses them. */
export const recreationSteps: readonly StepKind[] = [
  {
    name: "tenant-keep",
    phase: "time",
    weight: 0,
    act(system, random) {
      const key = system.mark();
      return send(system, random, { kind: "tenant", action: "put", key }, "PUT", `groups/${tenant}/kv/${key}`);
    },
  },
  fault("tenant-late", disturbNode),
  fault("end-isolate", endIsolate),
  fault("tenant-down", (system, random) => {
    const object = system.deployment.object(pickObject(system, random));
    object.crash();
    object.isDown = true;
  }),
];
