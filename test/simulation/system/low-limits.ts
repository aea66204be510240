/** Nodes whose stores meet their limits with few keys, and that compare the outcome of each command. */

import { KeyValueNode } from "../../../src/store/node.ts";
import { KeyValueMachine, type StoreOptions } from "../../../src/store/machine/machine.ts";
import { decodeResult } from "../../../src/store/model/result-codec.ts";
import { defaultIndexLimits } from "../../../src/store/machine/mvcc/key-index.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import type { Random } from "../core/random.ts";
import { Breach } from "./breach.ts";
import type { Timeline } from "./timeline.ts";

/** Returns the class of all nodes of a run. */
export function nodeWithLowLimits(random: Random, timeline: Timeline): typeof KeyValueNode {
  const rules = {
    maxAnswerBytes: random.pick([3000, 20_000]),
    maxReadKeys: random.pick([2000, 10_000]),
  } satisfies StoreOptions;
  const deletedRows = random.pick([2, 16]);
  /** The first outcome of each entry. A repair of a replica would hide a difference before the end of the run. */
  const outcomes = new Map<string, string>();
  return class extends KeyValueNode {
    protected override createStateMachine(sql: Sql): StateMachine {
      // No outcome may depend on these, so each instance has its own.
      const maxRecentKeys = random.pick([4, 16, 64, 4096]);
      const index = { ...defaultIndexLimits, maxRecentKeys, mergedKeys: random.pick([2, 4]), deletedRows };
      const machine = new KeyValueMachine(sql, { ...rules, index });
      const apply = machine.apply.bind(machine);
      const [group, node] = (this.ctx.id.name ?? "").split("/");
      machine.apply = (commands, finishLater) => {
        const results = apply(commands, finishLater);
        for (const [at, { index: entry }] of commands.entries()) {
          const [name, outcome] = [`entry ${entry} of ${group}`, outcomeOf(results[at])];
          if (outcome === null) continue;
          const first = outcomes.get(name) ?? outcome;
          outcomes.set(name, first);
          if (first === outcome) continue;
          timeline.fail(new Breach("replicas are equal", `${name} is ${outcome} on ${node}, and ${first} elsewhere`));
        }
        return results;
      };
      return machine;
    }
  };
}

/** Null for a long result that is read later. */
function outcomeOf(bytes: Uint8Array | undefined): string | null {
  const result = bytes && decodeResult(bytes);
  if (result === undefined) return null;
  return `${result.status === "refused" ? result.refusal.reason : result.status} at revision ${result.revision}`;
}
