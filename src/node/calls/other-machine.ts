/** Keeps the commands and queries of the store and of replicated classes from a user's state machine, whose `apply` could throw on them. */

import { internalHeader } from "../../protocol/calls.ts";
import { machineTables } from "../../sql/definitions.ts";
import type { Sql, StateMachine } from "../../state-machine.ts";
import { refusal, type Refused } from "../base/refusals.ts";
import type { Node } from "../node.ts";
import { machinePaths } from "./client-calls.ts";

const notStore = refusal(
  "other_machine",
  "This call needs the key-value store, but RAFT_NODE runs a state machine of your own. Call that with raftGroup(), and back it up with its $admin.exportTo(). The store needs a Worker of its own.",
);
const notClass = refusal(
  "other_machine",
  "This call needs a replicated class, but the binding has the nodes of a state machine. Call your own one with raftGroup(), and back it up with its $admin.exportTo(). For the key-value store, use connect().",
);

/** For a node that runs no replicated class. Returns null if the call may reach its state machine. */
export function otherMachineRefusal(path: string, headers: Headers, node: Node, sql: Sql): Refused | null {
  const meant = machinePaths.has(path) ? headers.get(internalHeader.machine) : null;
  if (meant === "class") return notClass;
  if (meant !== "store") return null;
  // Programs wrap the store's machine in many ways, but each of them has its tables.
  const machine: Partial<StateMachine> = node.environment.machine;
  return machine.tables?.some(isOfStore) === true || machineTables(sql).some(isOfStore) ? null : notStore;
}

const isOfStore = (table: string): boolean => table.includes("kv_meta");
