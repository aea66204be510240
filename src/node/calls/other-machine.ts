/**
 * Keeps the commands and queries that the library has encoded from a user's state machine, whose `apply` could throw on
 * them.
 *
 * Suppose that a user binds a state machine of their own as `RAFT_NODE`, and then calls the HTTP API of the key-value
 * store. The store's command would be committed, `apply` would throw on every node, and the group would stop. So the
 * library names the state machine for which it has encoded a call (`internalHeader.machine`), and the node refuses a
 * call that is meant for another one.
 */

import { internalHeader } from "../protocol/calls.ts";
import { machineTables } from "../../support/sql/definitions.ts";
import { isOfStore, keptResultsTable } from "../../support/sql/reserved-names.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { HostedMachine } from "../contract/internal.ts";
import { refusal, type Refused } from "../base/refusals.ts";
import type { Node } from "../node.ts";
import { machinePaths } from "./client-calls.ts";

const notStore = refusal(
  "other_machine",
  "This call needs the key-value store, but RAFT_NODE runs a state machine of your own. Call that with raftGroup(), and back it up with its $admin.exportTo(). To use both, bind KeyValueNode as RAFT_NODE, and your class under another name.",
);
const notClass = refusal(
  "other_machine",
  "This call needs a replicated class, but the binding has the nodes of a state machine. Call your own one with raftGroup(), and back it up with its $admin.exportTo(). For the key-value store, use connect().",
);

const notWrapped = refusal(
  "other_machine",
  "raftGroup().propose() needs a state machine that createStateMachine returns as exactlyOnce(sql, machine). Wrap it, or send plain commands with a ClusterClient.",
);

/** Returns null if the call may reach the node's state machine. */
export function otherMachineRefusal(path: string, headers: Headers, node: Node, sql: Sql): Refused | null {
  const meant = machinePaths.has(path) ? headers.get(internalHeader.machine) : null;
  const machine: Partial<HostedMachine> = node.environment.machine;
  const runsClass = node.environment.kind === "object";
  if (meant === "once") {
    // A program's own wrapper around `exactlyOnce` may pass on only the members that it knows.
    const isWrapped = machine.readsEnvelopes ?? machine.tables?.includes(keptResultsTable) === true;
    return !runsClass && isWrapped ? null : notWrapped;
  }
  if (runsClass) return null;
  if (meant === "class") return notClass;
  if (meant !== "store" && meant !== "restore") return null;
  // Programs wrap the store's machine in many ways, but each of them has its tables.
  return machine.tables?.some(isOfStore) === true || machineTables(sql).some(isOfStore) ? null : notStore;
}
