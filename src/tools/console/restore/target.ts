/** Looks at the group that a restore writes to, without creating it. */

import { hasCode } from "../../../client/base/errors.ts";
import { Session } from "../session.ts";

export interface Target {
  readonly revision: number;
  /** The number of keys below the prefix. */
  readonly keys: number;
}

const maxSuggestions = 20;

/** A read of its keys would create a group, so this asks the directory. */
async function standingOf({ admin }: Session, group: string): Promise<"free" | "present" | "deleted"> {
  try {
    await admin.getGroup(group);
    return "present";
  } catch (error) {
    if (hasCode(error, "not_found", "group_not_found")) return "free";
    if (hasCode(error, "group_deleted")) return "deleted";
    throw error;
  }
}

/** The first name for a rehearsal that no group has, or has had. Empty if there is none. */
export async function suggestTarget(session: Session): Promise<string> {
  if (session.group === "_system") return session.group;
  for (let count = 1; count <= maxSuggestions; count += 1) {
    const name = `${session.group}-restored${count === 1 ? "" : `-${count}`}`;
    if ((await standingOf(session, name)) === "free") return name;
  }
  return "";
}

/** Returns null if the restore would create the group. */
export async function readTarget(session: Session, group: string, prefix: string): Promise<Target | null> {
  const standing = await standingOf(session, group);
  if (standing === "deleted") {
    throw new Error(`${group} was deleted. Enter another name, or first create it again with “New group” in Groups.`);
  }
  if (standing === "free" && group !== session.group) return null;
  try {
    return await countKeys(session, group, prefix);
  } catch (error) {
    if (hasCode(error, "group_not_found", "awaits_restore")) return null;
    throw error;
  }
}

/** Creates the group if it is missing. */
export async function countKeys({ token }: Session, group: string, prefix: string): Promise<Target> {
  const { client } = new Session(token, group);
  const get = { ...(prefix === "" ? { all: true as const } : { prefix }), countOnly: true };
  const { revision, results } = await client.txn({ success: [{ get }] });
  return { revision, keys: results[0]?.count ?? 0 };
}
