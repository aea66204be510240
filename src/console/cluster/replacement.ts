/** Replaces a node by a new one, without a moment in which the group has fewer voters. */

import { type Member, type NodeState, type RaftAdmin, RaftError } from "../../client/index.ts";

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

/** A name above all present ones. It includes the region, because an object never moves, even after a failed attempt. */
export function nextNodeName(nodes: readonly { readonly id: string }[], region = ""): string {
  const last = Math.max(nodes.length, ...nodes.map(({ id }) => Number(/^n(\d{1,9})\b/.exec(id)?.[1] ?? 0)));
  return region === "" ? `n${last + 1}` : `n${last + 1}-${region}`;
}

/** Returns a warning if the new voter would fail with the region of another one. */
export function regionWarning(
  nodes: readonly Pick<NodeState, "id" | "member" | "location_hint">[],
  { old, region }: Replacement,
): string | null {
  const voters = nodes.filter(({ member }) => member === "voter");
  const leaving = voters.find(({ id }) => id === old);
  if (leaving === undefined || region === (leaving.location_hint ?? "")) return null;
  const other = region === "" ? "the leader" : voters.find(({ location_hint: hint }) => hint === region)?.id;
  return other === undefined ? null : `The new voter and ${other} would fail with the same region.`;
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
