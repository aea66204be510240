/** Logs acts of administration with their author. */

import type { Access } from "../../cluster/access/access.ts";
import { authorOf, logAccess } from "../../cluster/access/log.ts";

/** The resources whose changes are everyday work, or have log lines of their own. A change of any other is logged. */
const unlogged = /^(?:kv|get|txn|batch|leases|locks|elections|tokens)(?:\/|$)|^sessions$/;
/** Parameters that never hold a key. */
const loggedParameters = ["into", "revision", "time", "force", "recreate", "dry_run"];

/** @param rest the path after the group's */
export function isAdministration(method: string, rest: string): boolean {
  return method === "GET" || method === "HEAD" ? rest === "export" : !unlogged.test(rest);
}

/** Failed acts are logged too, because an error may be ambiguous. */
export function logAdministration(request: Request, access: Access | undefined, group: string, status: number): void {
  const { pathname, searchParams } = new URL(request.url);
  const parameters = [...searchParams].filter(([name]) => loggedParameters.includes(name));
  const action = `${request.method} ${pathname}`;
  logAccess({ event: "administered", action, group, ...Object.fromEntries(parameters), status, ...authorOf(access) });
}
