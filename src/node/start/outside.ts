/**
 * Asks whether a group was created before `RAFT_JURISDICTION` was set.
 *
 * A name leads to other Durable Objects in each jurisdiction. So a new group visits the objects that its nodes would
 * have without the setting. It calls them by ids that have no names, and they only read their storage. So no name
 * leaves the jurisdiction, and nothing is stored outside.
 */

import { type Env, readMembers } from "../../support/settings/env.ts";
import { withTimeout } from "../../support/time/time.ts";
import { internalOrigin, objectName } from "../protocol/calls.ts";
import { memberRecord } from "../protocol/membership.ts";
import type { CallBudget } from "../transport/call-budget.ts";
import { type Obstacle, silence } from "./start-check.ts";

export const nodeVisitUrl = `${internalOrigin}/visit-node`;

/** What an object's storage has. `traces` are a record of members, or a node whose group is unused or deleted. */
export type Holding = "nothing" | "traces" | "data";

export const holdingStatus = { nothing: 204, traces: 202, data: 409 } as const;
const holdings = Object.keys(holdingStatus) as Holding[];
const visitMs = 3000;

export interface Visitor {
  /** With the Worker's own binding of the class, and the jurisdiction that the platform enforces. */
  readonly env: Env;
  readonly group: string;
  readonly budget: Pick<CallBudget, "run">;
}

/** An object of a replicated class can't start without its name, so it responds with this error. */
export function holdingError(holding: Holding): string {
  return `Its node has ${holding}.`;
}

/** Returns a stub for the object of this name, which does not learn the name. */
export function namelessStub(namespace: DurableObjectNamespace, name: string, hint?: string): DurableObjectStub {
  const id = namespace.idFromString(namespace.idFromName(name).toString());
  return namespace.get(id, hint === undefined ? {} : { locationHint: hint as DurableObjectLocationHint });
}

/** @param remedy how to restore the group, or to accept it as empty */
export async function findOutside(visitor: Visitor, subject: string, remedy: string): Promise<Obstacle | null> {
  const { RAFT_JURISDICTION: jurisdiction } = visitor.env;
  if (jurisdiction === undefined) return null;
  const members = readMembers(visitor.env);
  const asked = [{ id: memberRecord.node, locationHint: members[0]?.locationHint }, ...members];
  const [record, ...nodes] = await Promise.all(asked.map(({ id, locationHint }) => visit(visitor, id, locationHint)));
  // `RAFT_MEMBERS` may have had other ids, which only the record lists.
  const hasOtherNodes = record === "traces" && nodes.every((one) => one === "nothing");
  if (nodes.includes("data") || hasOtherNodes) {
    const message =
      `${subject} has no data in the jurisdiction ${jurisdiction}, but it was created outside, before RAFT_JURISDICTION was set. ` +
      `To reach that data, remove the setting. ${remedy}`;
    return { code: "awaits_restore", message, ambiguous: false, cause: "outside" };
  }
  // A majority has each acknowledged write.
  if (2 * nodes.filter((one) => one !== undefined).length > nodes.length) return null;
  return silence("a new group could not check whether it has data outside its jurisdiction. Retry the request.");
}

/** Returns undefined if the object does not respond. */
async function visit({ env, group, budget }: Visitor, node: string, hint?: string): Promise<Holding | undefined> {
  const ask = (signal: AbortSignal): Promise<Response> =>
    namelessStub(env.RAFT_NODE, objectName(group, node), hint).fetch(nodeVisitUrl, { method: "POST", signal });
  try {
    const { status } = await budget.run("", () => withTimeout(visitMs, ask));
    return holdings.find((one) => holdingStatus[one] === status);
  } catch (error) {
    return holdings.find((one) => String(error).includes(holdingError(one)));
  }
}
