/** Looks at the group that a restore writes to, without creating it. */

import { hasCode } from "../../../client/base/errors.ts";
import type { UnfinishedRestore } from "../../../client/index.ts";
import { coversGroup, describeRights } from "../rights.ts";
import { Session } from "../session.ts";

export interface Target {
  readonly revision: number;
  /** The number of keys below the prefix. */
  readonly keys: number;
}

const maxSuggestions = 20;

/** A read of its keys would create a group, so this asks the directory. */
export async function standingOf({ admin }: Session, group: string): Promise<"free" | "present" | "deleted"> {
  try {
    await admin.getGroup(group);
    return "present";
  } catch (error) {
    if (hasCode(error, "not_found", "group_not_found")) return "free";
    if (hasCode(error, "group_deleted")) return "deleted";
    throw error;
  }
}

/** Returns the name of a new group for a rehearsal, or else the group's own name. */
export async function suggestTarget(session: Session): Promise<string> {
  const { group, rights } = session;
  if (group === "_system" || (await standingOf(session, group)) === "deleted") return group;
  for (let count = 1; count <= maxSuggestions; count += 1) {
    const name = `${group}-restored${count === 1 ? "" : `-${count}`}`;
    if (coversGroup(rights, name) && (await standingOf(session, name)) === "free") return name;
  }
  return group;
}

/** Returns null if the restore would create the group, or the group serves only once it is restored. */
export async function readTarget(session: Session, group: string, prefix: string): Promise<Target | "deleted" | null> {
  if (/^\w/.test(group) && !coversGroup(session.rights, group)) {
    throw new Error(`${describeRights(session.rights)} Enter the name of such a group.`);
  }
  const standing = await standingOf(session, group);
  if (standing === "deleted") return standing;
  if (standing === "free" && group !== session.group) return null;
  try {
    const { client } = new Session(session.token, group);
    const get = { ...(prefix === "" ? { all: true as const } : { prefix }), countOnly: true };
    const { revision, results } = await client.txn({ success: [{ get }] });
    return { revision, keys: results[0]?.count ?? 0 };
  } catch (error) {
    if (hasCode(error, "group_not_found", "awaits_restore")) return null;
    throw error;
  }
}

export interface Unfinished extends UnfinishedRestore {
  readonly into: string;
}

export async function readUnfinished({ token }: Session, into: string): Promise<Unfinished[]> {
  try {
    const { restores } = await new Session(token, into).admin.listUnfinishedRestores();
    return restores.map((restore) => ({ ...restore, into }));
  } catch (error) {
    if (hasCode(error, "group_not_found", "group_deleted")) return [];
    throw error;
  }
}
