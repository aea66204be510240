/** Replaces a node by a new one, without a moment in which the group has fewer voters. */

import type { Member, NodeState, RaftAdmin } from "../../../client/index.ts";
import {
  changeInSteps,
  type NextChanges,
  nextReplacementChanges,
  type Successor,
  successorIn,
} from "../../shared/node-changes.ts";

export interface Replacement {
  readonly old: string;
  /** A name that the operator has typed. Default: the one that raftctl gives. */
  readonly name?: string | undefined;
  /** Empty for the region of the leader. */
  readonly region: string;
}

/**
 * Suggests a name for a new node, with a number above those of all present nodes. The name includes the region, because
 * a Durable Object never moves: after a failed attempt, the same name would lead to the object in the region of that
 * attempt.
 */
export function nextNodeName(nodes: readonly { readonly id: string }[], region = ""): string {
  const last = Math.max(nodes.length, ...nodes.map(({ id }) => Number(/^n(\d{1,9})\b/.exec(id)?.[1] ?? 0)));
  return region === "" ? `n${last + 1}` : `n${last + 1}-${region}`;
}

/**
 * Returns a warning if the new voter would be in the same region as another voter, so that one outage would stop both.
 */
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

export function successorOf({ old, name, region }: Replacement): Successor {
  const successor = successorIn(old, region === "" ? null : region);
  return { ...successor, id: name ?? successor.id };
}

/** A repeated call continues after the last completed step. */
export async function replaceNode(
  admin: Pick<RaftAdmin, "listMembers" | "request">,
  replacement: Replacement,
  signal: AbortSignal,
  report: (progress: string) => void,
): Promise<void> {
  const { old } = replacement;
  const by = successorOf(replacement);
  const { members } = await admin.listMembers({ signal });
  const [replaced, namesake] = [old, by.id].map((id) => members.find((member) => member.id === id));
  if (replaced === undefined) {
    if (namesake === undefined) throw new Error(`${old} is not a member any more.`);
    return;
  }
  if (namesake === replaced || namesake?.role === "voter") {
    throw new Error(`${by.id} is a member already. Choose a new name.`);
  }
  const next = (present: readonly Member[]): NextChanges => {
    const changes = nextReplacementChanges(present, replaced, by);
    const isLast = changes?.some(({ remove }) => remove === old) ?? true;
    report(isLast ? `${by.id} takes over from ${old}…` : `${by.id} is receiving the data…`);
    return changes;
  };
  // A change in flight is never aborted, because it could take effect after the page has said how far it got.
  const steady: typeof admin = {
    listMembers: (options) => admin.listMembers(options),
    request: (path, options) => admin.request(path, { ...options, signal: undefined }),
  };
  try {
    await changeInSteps(steady, [by.id], next, signal);
  } catch (error) {
    const present = (await admin.listMembers().catch(() => undefined))?.members;
    const [leaving, joining] = [old, by.id].map((id) => present?.find((member) => member.id === id));
    if (signal.aborted && leaving === undefined && joining !== undefined) return;
    if (present === undefined) report(`${by.id} may have joined already.`);
    else if (joining === undefined) report(`${by.id} has not joined.`);
    else report(`${by.id} has joined as a ${joining.role}${leaving ? `, and ${old} is still a member` : ""}.`);
    signal.throwIfAborted();
    throw error;
  }
}
