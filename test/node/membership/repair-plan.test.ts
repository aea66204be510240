/** Tests where a repair puts the successor of a node. */

import { expect, test } from "vitest";
import { firstConfiguration } from "../../../src/node/storage/identity.ts";
import { RepairPlan } from "../../../src/node/membership/repair-plan.ts";
import { fingerprintOf, repairStateOf } from "../../../src/node/storage/repair-state.ts";

test.each([
  ["takes a spare region without a voter", ["weur", "enam"], "r1-enam"],
  ["does not move the last voter out of a region into one that has the others", ["weur", "eeur"], "r1-eeur"],
])("after a failed attempt in the node's own region, a repair %s", (_, spareRegions, by) => {
  const configuration = firstConfiguration(["n1", "n2", "n3"].map((id) => ({ id, role: "voter" })));
  const damage = { missing: [{ id: "n2", sinceMs: 0 }], failed: ["eeur"], fingerprint: fingerprintOf(configuration) };
  const plan = new RepairPlan({
    configuration,
    state: { ...repairStateOf(configuration), ...damage },
    settings: { afterMs: 1000, spareRegions },
    nowMs: 2000,
    healthOf: (id) => (id === "n2" ? "unreachable" : "well"),
    regionOf: (id) => (id === "n2" ? "eeur" : "weur"),
  });
  expect(plan.next()).toMatchObject({ report: { repair: "begun", old: "n2", by } });
});
