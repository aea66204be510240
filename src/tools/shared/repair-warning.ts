/** Warns raftctl's and the console's users of replacing a node in two steps while the group repairs itself. */

import type { RaftAdmin } from "../../client/administration/admin.ts";

interface ReportedSettings {
  readonly settings?: Readonly<Record<string, unknown>>;
}

/** A change of members must not wait long for its warning. */
const timeoutMs = 3000;

/**
 * Returns the warning. If an operator removes a lost node and then adds it again, the automatic repair may replace it
 * in between, and then both new nodes vote. Returns null if the repair is off. It also does so if the server does not
 * show its settings, which only an admin of all groups may see.
 *
 * @param replacement names the way to replace a node in one step
 */
export async function repairWarning(admin: Pick<RaftAdmin, "request">, replacement: string): Promise<string | null> {
  const report = await admin
    .request("/v1/deployment/report", { timeoutMs })
    .then((response): Promise<ReportedSettings | null> => response.json())
    .catch(() => null);
  if (report?.settings?.["RAFT_REPAIR"] === undefined) return null;
  return `Automatic repair is on, so removing a node and adding it again can leave one voter too many. To replace a node, use ${replacement}.`;
}
