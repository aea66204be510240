/**
 * Checks each part of a history for linearizability, and finds a short counterexample.
 *
 * A history lists the requests and responses of concurrent clients, with their times. It is linearizable if some order
 * of its operations respects those times, and explains every response by a sequential `Model`. A "part" is a set of
 * operations that shares no key with the rest, and so can be checked alone.
 */

import { explain } from "./explain.ts";
import type { Operation } from "./history.ts";
import type { Model } from "./model.ts";
import { partitionOf } from "./partition.ts";
import { Search, type SearchLimits } from "./search.ts";
import { shrink } from "./shrink.ts";

export interface LinearizabilityReport {
  /** `unknown` if no part is violated, but the search gave up on one. */
  readonly verdict: "linearizable" | "violated" | "unknown";
  readonly operations: number;
  /** How many operations got no response, so that their outcome is unknown. */
  readonly unknown: number;
  readonly parts: number;
  readonly configurations: number;
  /** The counterexample, or the parts that needed too much work; empty for a linearizable history. */
  readonly findings: readonly string[];
}

const defaultLimits: SearchLimits = { maxConfigurations: 1_000_000 };

export function checkLinearizability<State, Call, Answer>(
  model: Model<State, Call, Answer>,
  operations: readonly Operation<Call, Answer>[],
  limits: SearchLimits = defaultLimits,
): LinearizabilityReport {
  const parts = partitionOf(operations, (call) => model.keysOf(call));
  const findings: string[] = [];
  let [violated, gaveUp, configurations] = [0, 0, 0];
  for (const part of parts) {
    const result = new Search(model, part.operations, limits).run();
    configurations += result.configurations;
    const named = `${part.keys.join(" ")} (${part.operations.length} operations)`;
    if (result.verdict === "gave up") {
      gaveUp += 1;
      findings.push(`gave up on ${named} after ${result.configurations} configurations`);
    } else if (result.verdict === "violated") {
      violated += 1;
      const shortest = shrink(model, part.operations, limits);
      findings.push(
        `not linearizable: ${named}, of which ${shortest.length} show it\n${explain(model, shortest, limits)}`,
      );
    }
  }
  return {
    verdict: violated > 0 ? "violated" : gaveUp > 0 ? "unknown" : "linearizable",
    operations: operations.length,
    unknown: operations.filter(({ completion }) => completion === null).length,
    parts: parts.length,
    configurations,
    findings,
  };
}
