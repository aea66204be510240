/** Recognizes requests that a busy node still takes. */

import { decodeCommand } from "./command-codec.ts";
import type { CommandBody } from "./model.ts";
import { probe } from "./operations.ts";
import { encodeQuery } from "./query-codec.ts";

/** Longer commands are never urgent, so that looking at one costs little. */
const maxUrgentBytes = 64 * 1024;

/**
 * Whether a command renews or ends leases, or releases a lock or an election. If a busy node refused a renewal, the
 * client would lose what it holds. If it refused a release, the next client would wait longer.
 */
export function isUrgentCommand(command: Uint8Array): boolean {
  if (command.length > maxUrgentBytes) return false;
  const body = decodeCommand(command)?.body;
  return body !== undefined && (["leaseKeepAlive", "leaseRevoke", "waiter"].includes(body.kind) || isRelease(body));
}

/**
 * Whether a query is the `probe`, which only tests whether the group serves reads. A busy group does, so it must not
 * refuse the probe.
 */
export function isUrgentQuery(query: Uint8Array): boolean {
  return query.length === encodedProbe.length && query.every((byte, at) => byte === encodedProbe[at]);
}

const encodedProbe = encodeQuery(probe);

/** Whether a transaction only deletes a key if it was created at a certain revision, as `WaitQueue.leave` does. */
function isRelease(body: CommandBody): boolean {
  if (body.kind !== "txn" || body.compares.length !== 1 || body.failure.length > 0) return false;
  const [compare] = body.compares;
  const [operation, ...others] = body.success;
  const isOneWaiter = compare?.target === "create" && compare.result === "equal" && compare.rangeEnd === null;
  return isOneWaiter && others.length === 0 && operation?.kind === "delete" && operation.rangeEnd === null;
}
