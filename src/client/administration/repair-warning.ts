/** Warns raftctl's and the console's users of replacing a node in two steps while the group repairs itself. */

import type { RaftAdmin } from "./admin.ts";

interface Report {
  readonly settings?: Readonly<Record<string, unknown>>;
}

/** A change of members must not wait long for its warning. */
const timeoutMs = 3000;

/**
 * The repair may replace a lost node before the operator has added it again, and then both vote. Null if the repair is off, and
 * if the server does not tell: only an admin of all groups may see the settings.
 *
 * @param replacement names the way to replace a node in one step
 */
export async function repairWarning(admin: Pick<RaftAdmin, "request">, replacement: string): Promise<string | null> {
  const report = await admin
    .request("/v1/deployment/report", { timeoutMs })
    .then((response): Promise<Report | null> => response.json())
    .catch(() => null);
  if (report?.settings?.["RAFT_REPAIR"] === undefined) return null;
  return `Automatic repair is on, so removing a node and adding it again can leave one voter too many. To replace a node, use ${replacement}.`;
}
