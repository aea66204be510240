/** Tests the registry of a class with checks that reports overtake. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { HealthRegistry } from "../../../src/node/metrics/health-registry.ts";
import type { RegisteredGroup, RegistryReport } from "../../../src/node/protocol/registry.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const group = "a";
const fault = fc.constantFrom<RegistryReport>(
  { group, state: "suspect", code: "calls_failed" },
  { group, state: "start_failed", step: 0, text: "It throws." },
);

test("a check that has found a group well or deleted ends its fault only if no later report has come", async () => {
  const [before, meanwhile] = [fc.array(fault, { minLength: 1, maxLength: 3 }), fc.array(fault, { maxLength: 2 })];
  await fc.assert(
    fc.property(before, meanwhile, fc.constantFrom("well", "deleted"), (earlier, later, outcome) => {
      const registry = new HealthRegistry(new NodeSql(), "object");
      const faulty = () =>
        registry.answer({ kind: "groups", after: "", limit: 1, onlyFaults: true }) as RegisteredGroup[];
      registry.answer({ kind: "reports", reports: earlier });
      const { reports } = faulty()[0]!.fault!;
      registry.answer({ kind: "reports", reports: later });
      registry.answer({ kind: "summary", named: 0, due: 0, results: [{ group, reports, outcome }] });
      expect(faulty()).toHaveLength(Math.min(later.length, 1));
    }),
  );
});
