/**
 * Logs what a user's state machine may do, but what mostly loses data without an error.
 *
 * Two settings of a state machine work in every simple test, and fail only much later. A table that is missing from
 * `tables` is left out of snapshots and exports. And with a low number in `rules`, older code applies newer commands
 * after a rollback. Both can be intended, so the node starts anyway, and `NodeLifecycle` only has a warning logged.
 */

import { firstGuardedRules } from "../raft/entry.ts";
import { machineTables } from "../sql/definitions.ts";
import { folded } from "../sql/tokens.ts";
import type { Sql, StateMachine } from "../state-machine.ts";
import { BoundedMap } from "../support/bounded-map.ts";
import { log } from "./metrics/log-lines.ts";
import type { MachineSnapshots } from "./snapshot/machine-snapshots.ts";
import type { NodeName } from "./storage/storage.ts";

/** All groups of a class have the same code, and their nodes start often. So an isolate logs each reason once. */
const logged = new BoundedMap<string, true>(100);

/** Checks a state machine that has just started, and again after each turn in which it creates a table. */
export function watchForTraps(first: StateMachine, snapshots: MachineSnapshots, sql: Sql, name: NodeName): void {
  warnOfTraps(first, sql, name);
  const check = (): void => {
    snapshots.onCreation = checkAfterTurn;
    warnOfTraps(snapshots.machine, sql, name);
  };
  const checkAfterTurn = (): void => {
    // Each command of a turn may run `CREATE TABLE IF NOT EXISTS`, and a check reads the whole schema. So one serves them all.
    snapshots.onCreation = null;
    // A turn that throws has ended the instance.
    void Promise.resolve()
      .then(check)
      .catch(() => undefined);
  };
  snapshots.onCreation = checkAfterTurn;
}

function warnOfTraps(machine: Partial<StateMachine>, sql: Sql, { group, node }: NodeName): void {
  const { tables = [], rules = 0, needsRules } = machine;
  const listed = tables.map(folded);
  const reasons = machineTables(sql)
    .filter((table) => !listed.includes(folded(table)))
    .map(
      (table) =>
        `The table ${table} is missing from \`tables\`, so snapshots and exports leave out its rows. If it holds state, list it, as allTables(sql) does for the tables that createStateMachine has created.`,
    );
  if (rules > 0 && rules < firstGuardedRules && needsRules === undefined) {
    reasons.push(
      `With rules = ${rules}, older code applies newer commands after a rollback, so the nodes can get different states. Raise rules to ${firstGuardedRules} or more, where older code stops instead.`,
    );
  }
  for (const reason of reasons.filter((one) => !logged.has(one))) {
    logged.set(reason, true);
    log({ event: "machine_warning", group, node, reason });
  }
}
