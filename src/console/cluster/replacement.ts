/** Replaces a node by a new one, without a moment in which the group has fewer voters. */

import { type Member, type RaftAdmin, RaftError } from "../../client/index.ts";

export interface Replacement {
  readonly old: string;
  readonly id: string;
  /** Empty for the region of the leader. */
  readonly region: string;
}

type MemberChange = Readonly<Record<string, unknown>>;

const maxLag = 100;
const pollMs = 500;
/** The next reading of the members shows how to continue after these. */
const passing = new Set(["not_caught_up", "change_pending", "joint_change", "transferring"]);
/** With a node missing, one late response of another causes these. They are reported if they go on. */
const momentary = new Set(["quorum_at_risk", "no_leader", "timeout", "unavailable"]);
const maxRetries = 5;

/** A name above all present ones. A lower one may be that of a removed node, which keeps its region. */
export function nextNodeName(nodes: readonly { readonly id: string }[]): string {
  return `n${Math.max(0, ...nodes.map(({ id }) => Number(/^n(\d{1,9})$/.exec(id)?.[1] ?? 0))) + 1}`;
}

/** Returns the changes to make now, none while the new node catches up, and null at the end. */
export function nextMemberChanges(members: readonly Member[], { old, id, region }: Replacement): MemberChange[] | null {
  const [leaving, joining] = [old, id].map((name) => members.find((member) => member.id === name));
  if (leaving === undefined) {
    if (joining === undefined) throw new Error(`${old} is not a member any more.`);
    return null;
  }
  if (joining === undefined) return [{ add: { id, role: "learner", ...(region !== "" && { location_hint: region }) } }];
  if (joining === leaving || joining.role === "voter") throw new Error(`${id} is a member already. Choose a new name.`);
  if (typeof joining.last_contact_ms !== "number" || (joining.lag ?? maxLag) >= maxLag) return [];
  return [...(leaving.role === "voter" ? [{ promote: id }] : []), { remove: old }];
}

/** A repeated call continues after the last completed step. */
export async function replaceNode(
  admin: Pick<RaftAdmin, "listMembers" | "request">,
  replacement: Replacement,
  signal: AbortSignal,
  report: (progress: string) => void,
): Promise<void> {
  const { old, id } = replacement;
  for (let retries = 0; ;) {
    const changes = nextMemberChanges((await admin.listMembers({ signal })).members, replacement);
    if (changes === null) return;
    const isLast = changes.some((change) => "remove" in change);
    report(isLast ? `${id} takes over from ${old}…` : `${id} is receiving the data…`);
    try {
      if (changes.length > 0) {
        await admin.request("cluster/members", { method: "POST", body: JSON.stringify({ changes }), signal });
        if (isLast) return;
      }
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      if (momentary.has(error.code) && retries < maxRetries) retries += 1;
      else if (!passing.has(error.code)) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}
