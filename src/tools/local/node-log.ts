/** Parses the structured log lines of nodes. */

import type { NodeStatus } from "../../node/protocol/calls.ts";

export interface RoleChange {
  readonly event: "role";
  readonly group: string;
  readonly node: string;
  readonly role: NodeStatus["role"];
  readonly term: number;
}

export function parseRoleChange(line: string): RoleChange | undefined {
  if (!line.startsWith("{")) return undefined;
  try {
    const event = JSON.parse(line) as Partial<RoleChange>;
    return event.event === "role" && typeof event.term === "number" ? (event as RoleChange) : undefined;
  } catch {
    return undefined;
  }
}
