/** Deliberate bugs in the repair of a group. */

import { RepairPlan, type RepairStep, type RepairView } from "../../../src/node/membership/repair-plan.ts";
import type { Replacement } from "../../../src/node/storage/repair-state.ts";
import { Repairer } from "../../../src/node/membership/repairer.ts";
import { type Insides, patchGetter, patchMethod } from "../core/patch.ts";
import type { Mutant } from "./mutants.ts";

const start = "repairing first-put rest";
const viewOf = (self: Insides): RepairView => self["view"] as RepairView;
const patchPlan = (name: string, method: Parameters<typeof patchMethod>[2]) => () =>
  patchMethod(RepairPlan.prototype, name, method);

export const repairMutants: readonly Mutant[] = [
  {
    name: "a repair removes the old voter without promoting the new one",
    shape: `${start} lose-storage settle`,
    withinSeeds: 5,
    breaks: "a repair keeps the fault tolerance",
    install: patchPlan("swap", (_, inputs, original) => {
      const step = original(...inputs) as Extract<RepairStep, { kind: "change" }>;
      return { ...step, changes: step.changes.filter(({ type }) => type === "remove") };
    }),
  },
  {
    name: "a repair promotes a node that has no data",
    shape: `${start} lose-storage settle`,
    withinSeeds: 10,
    breaks: "a repair keeps the fault tolerance",
    install: patchPlan("advance", (self, [replacement], original) =>
      (replacement as Replacement).stage === "added"
        ? (self as unknown as RepairPlan)["swap"](replacement as Replacement)
        : original(replacement),
    ),
  },
  {
    name: "a repair puts a second voter into a region",
    shape: `${start} lose-region settle`,
    withinSeeds: 10,
    breaks: "a repair keeps the fault tolerance",
    install: patchPlan("regionsFor", (self) => viewOf(self).settings.spareRegions),
  },
  {
    name: "a repair stays in a sick region",
    shape: `${start} lose-region wait wait wait settle`,
    withinSeeds: 10,
    breaks: "a group repairs itself",
    install: patchPlan("failToJoin", () => null),
  },
  {
    name: "a repair does not wait for an unreachable node",
    shape: `${start} lose-node settle`,
    withinSeeds: 5,
    breaks: "a repair replaces only missing nodes",
    install: patchPlan("isDue", (self, [id]) => viewOf(self).healthOf(id as string) === "unreachable"),
  },
  {
    name: "a repair goes on after an operator's change",
    shape: `${start} lose-node wait meddle settle`,
    withinSeeds: 30,
    breaks: "a repair yields to an operator",
    install: patchPlan("hasOperatorActed", () => false),
  },
  {
    name: "a repair creates nodes without a limit",
    shape: `${start} lose-new-nodes lose-node settle`,
    withinSeeds: 5,
    breaks: "a repair ends",
    install: patchPlan("obstacle", () => null),
  },
  {
    name: "a quiescent group sets no alarm for its repair",
    shape: `${start} lose-node settle`,
    withinSeeds: 5,
    breaks: "a group repairs itself",
    install: () => patchGetter(Repairer.prototype, "deadlineMs", Number.POSITIVE_INFINITY),
  },
  {
    name: "a repair takes a lost storage for a node that responds",
    shape: `${start} lose-storage settle`,
    withinSeeds: 5,
    breaks: "a group repairs itself",
    install: () =>
      patchMethod(Repairer.prototype, "examine", async (_, inputs, original) => {
        const health = await original(...inputs);
        return health === "lost" ? "unknown" : health;
      }),
  },
];
