/** Parses the structured log lines of nodes. */

import type { NodeStatus } from "../protocol/calls.ts";

/** A node's new role. */
export interface RoleChange {
  readonly event: "role";
  readonly group: string;
  readonly node: string;
  readonly role: NodeStatus["role"];
  readonly term: number;
}

/** Returns the role change in a log line; undefined for other lines. */
export function parseRoleChange(line: string): RoleChange | undefined {
  if (!line.startsWith("{")) return undefined;
  try {
    const event = JSON.parse(line) as Partial<RoleChange>;
    return event.event === "role" && typeof event.term === "number" ? (event as RoleChange) : undefined;
  } catch {
    return undefined;
  }
}
