/**
 * Changes nodes in steps that follow from the present members, so that raftctl and the console continue each other's
 * work.
 *
 * Replacing a node takes several changes of members: add a "successor" as a learner, wait until it has caught up, and
 * then promote it and remove the old node. The command that does this can be interrupted at any point. So no progress
 * is stored. `changeInSteps` polls the members, and a function such as `nextReplacementChanges` derives the next step
 * from them alone.
 */

import type { Member } from "../../client/administration/admin-types.ts";
import type { RaftAdmin } from "../../client/administration/admin.ts";
import { RaftError } from "../../client/base/errors.ts";
import { pause } from "../../client/base/limit.ts";

type NodeChange = Readonly<Record<string, unknown>>;

/** The changes to make now. Empty while a node catches up, and null at the end. */
export type NextChanges = readonly NodeChange[] | null;

export interface Successor {
  readonly id: string;
  readonly region: string | null;
}

/** A new node has caught up when it is fewer than this many log entries behind. */
const maxLag = 100;
const pollMs = 300;
/**
 * How long a new node may be silent before the wait for it fails. Its lag can't decide that, because the lag does not
 * change while a snapshot is sent.
 */
const maxSilenceMs = 60_000;
/** The refusals that are ignored, because the next list of members shows how to continue. */
const passing = new Set([
  "not_caught_up",
  "change_pending",
  "joint_change",
  "transferring",
  "member_exists",
  "unknown_node",
  "role_unchanged",
]);
/**
 * The errors that are retried up to `maxRetries` times. While one node is missing, a single late response from a second
 * node is enough to cause such an error.
 */
const momentary = new Set(["quorum_at_risk", "no_leader", "timeout", "unavailable"]);
const maxRetries = 5;

/** The members are in a state from which no step leads to the goal. */
export class NodeChangeError extends Error {
  readonly reason: "removed" | "taken" | "silent";

  constructor(reason: NodeChangeError["reason"], message: string) {
    super(message);
    this.reason = reason;
  }
}

/**
 * Returns the id of a node's successor without its region: `n2` is followed by `n2.2`, then by `n2.3`. `successorIn`
 * appends the region, because a Durable Object never moves, and so each region needs an id of its own.
 */
function stemAfter(old: string): string {
  const [, base = old, number = "1"] = /^(.+)\.(\d{1,6})(?:-[a-z-]+)?$/.exec(old) ?? [];
  return `${base.slice(0, 48)}.${Number(number) + 1}`;
}

export function successorIn(old: string, region: string | null): Successor {
  return { id: region === null ? stemAfter(old) : `${stemAfter(old)}-${region}`, region };
}

/** The member that an earlier command has added in place of a node. */
export function findSuccessor<Node extends Pick<Member, "id">>(
  members: readonly Node[],
  old: string,
): Node | undefined {
  const stem = stemAfter(old);
  return members.find(({ id }) => id === stem || id.startsWith(`${stem}-`));
}

/**
 * Returns the next step in the replacement of a node by its successor.
 *
 * @param replaced the old node as it was at the start
 */
export function nextReplacementChanges(
  members: readonly Member[],
  replaced: Pick<Member, "id" | "role">,
  { id, region }: Successor,
): NextChanges {
  const old = replaced.id;
  const leaving = members.find((member) => member.id === old);
  const own = members.find((member) => member.id === id);
  const joining = findSuccessor(members, old) ?? own;
  if (leaving === undefined) {
    if (own !== undefined && (own.role === "voter" || replaced.role === "learner")) return null;
    // Another operator or the group's own repair has removed the old node first.
    const rest = joining === undefined ? "" : ` Promote or remove the learner ${joining.id}.`;
    throw new NodeChangeError("removed", `Another change has removed ${old}.${rest}`);
  }
  if (joining === undefined) {
    return [{ add: { id, role: "learner", ...(region !== null && { location_hint: region }) } }];
  }
  if (joining.role === "voter") {
    throw new NodeChangeError("taken", `${joining.id} is already a voter beside ${old}. Remove one of them.`);
  }
  // An interrupted command has named another region.
  if (joining.id !== id) return [{ remove: joining.id }];
  if (typeof joining.last_contact_ms !== "number" || (joining.lag ?? maxLag) >= maxLag) return [];
  return [...(leaving.role === "voter" || leaving.promoting ? [{ promote: id }] : []), { remove: old }];
}

/** Changes the members until `next` returns null. Fails if one of the `awaited` nodes stays silent. */
export async function changeInSteps(
  admin: Pick<RaftAdmin, "listMembers" | "request">,
  awaited: readonly string[],
  next: (members: readonly Member[]) => NextChanges,
  signal?: AbortSignal,
): Promise<void> {
  let retries = 0;
  for (let heardMs = Date.now(); ; await pause(pollMs, signal)) {
    const { members, joint } = await admin.listMembers({ signal });
    const changes = joint ? [] : next(members);
    if (changes === null) return;
    const isSilent = ({ id, last_contact_ms: agoMs }: Member): boolean =>
      awaited.includes(id) && (agoMs ?? maxSilenceMs) >= maxSilenceMs;
    const silent = members.find(isSilent);
    if (silent === undefined) heardMs = Date.now();
    else if (Date.now() - heardMs > maxSilenceMs) {
      throw new NodeChangeError("silent", `${silent.id} does not respond.`);
    }
    if (changes.length === 0) continue;
    // A single voter has no peer to which it could transfer leadership, so it has to remove itself.
    const voters = members.filter(({ role }) => role === "voter");
    const force = voters.length === 1 && changes.some(({ remove }) => remove === voters[0]?.id);
    const request = { method: "POST", body: JSON.stringify({ changes }), query: { force }, signal };
    try {
      await (await admin.request("cluster/members", request)).text();
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      if (momentary.has(error.code) && retries < maxRetries) retries += 1;
      else if (!passing.has(error.code)) throw error;
    }
  }
}
